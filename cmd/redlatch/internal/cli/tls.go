package cli

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net/url"
	"os"
)

// tlsFiles names the files for servers with a private certificate authority, or that ask for a client
// certificate.
type tlsFiles struct{ caCert, cert, key string }

// overrideFrom returns f with the files that u names, and removes those parameters from u.
func (f tlsFiles) overrideFrom(u *url.URL) tlsFiles {
	query := u.Query()
	for parameter, file := range map[string]*string{"cacert": &f.caCert, "cert": &f.cert, "key": &f.key} {
		*file = cmp.Or(query.Get(parameter), *file)
		query.Del(parameter)
	}
	u.RawQuery = query.Encode()
	return f
}

// addTo loads the files into config, which is nil if the URL does not ask for TLS.
func (f tlsFiles) addTo(config *tls.Config) error {
	switch {
	case f == tlsFiles{}:
		return nil
	case config == nil:
		return errors.New("certificates were given, but the URL does not start with rediss")
	case (f.cert == "") != (f.key == ""):
		return errors.New("a client certificate needs both cert and key")
	}

	if f.caCert != "" {
		pem, err := os.ReadFile(f.caCert)
		if err != nil {
			return err
		}
		config.RootCAs = x509.NewCertPool()
		if !config.RootCAs.AppendCertsFromPEM(pem) {
			return fmt.Errorf("%s contains no PEM certificate", f.caCert)
		}
	}
	if f.cert != "" {
		certificate, err := tls.LoadX509KeyPair(f.cert, f.key)
		if err != nil {
			return fmt.Errorf("cannot load the client certificate: %w", err)
		}
		config.Certificates = []tls.Certificate{certificate}
	}
	return nil
}

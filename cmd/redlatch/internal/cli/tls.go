package cli

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"net"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/redis/go-redis/v9"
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

// check returns an error if the files do not fit each other or the URL.
func (f tlsFiles) check(u *url.URL) error {
	isTrue := func(value string) bool { return value == "true" || value == "1" } // as in go-redis

	switch {
	case f != tlsFiles{} && u.Scheme != "rediss":
		return errors.New("certificates were given, but the URL does not start with rediss")
	case f.caCert != "" && slices.ContainsFunc(u.Query()["skip_verify"], isTrue):
		return errors.New("cacert was given, but skip_verify in the URL accepts any certificate; remove one of them")
	case (f.cert == "") != (f.key == ""):
		return errors.New("a client certificate needs both cert and key")
	default:
		return nil
	}
}

// certificates has the last good contents of a node's tlsFiles. It is safe for concurrent use.
type certificates struct {
	files  tlsFiles
	reader *fileReader
	report func(reloaded tlsFiles, err error) // gets the outcome of each reload, and must not block

	authorities atomic.Pointer[authorities]     // nil for those of the system
	client      atomic.Pointer[tls.Certificate] // nil for none
}

// authorities is a parsed bundle, with the text of its file.
type authorities struct {
	text string
	pool *x509.CertPool
}

// dialer returns a Dialer for go-redis. Certificates can be renewed while a job runs, so it loads them for each
// connection. config is nil if the URL does not ask for TLS.
func (c *certificates) dialer(
	config *tls.Config, timeout time.Duration,
) func(ctx context.Context, network, addr string) (net.Conn, error) {
	return func(ctx context.Context, network, addr string) (net.Conn, error) {
		// If a file is half written or its disk hangs, the last good contents must have the time to connect.
		c.reload(ctx, timeout/3)

		current := config.Clone()
		if trusted := c.authorities.Load(); trusted != nil {
			current.RootCAs = trusted.pool
		}
		if client := c.client.Load(); client != nil {
			current.Certificates = []tls.Certificate{*client}
		}
		return redis.NewDialer(&redis.Options{DialTimeout: timeout, TLSConfig: current})(ctx, network, addr)
	}
}

// load reads the files for the first time.
func (c *certificates) load(ctx context.Context) error {
	return cmp.Or(c.loadAuthorities(ctx), c.loadClient(ctx))
}

// reload reads the files again. A mistake in the authorities does not hold back a new client certificate, or the
// reverse.
func (c *certificates) reload(ctx context.Context, timeout time.Duration) {
	loadCtx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	authoritiesErr, clientErr := c.loadAuthorities(loadCtx), c.loadClient(loadCtx)

	if ctx.Err() == nil { // a dial that was abandoned says nothing about the files
		c.report(tlsFiles{caCert: c.files.caCert}, authoritiesErr)
		c.report(tlsFiles{cert: c.files.cert, key: c.files.key}, clientErr)
	}
}

// reportReload warns if files could not be reloaded, unless the previous try, for any node, has failed in the same way.
func (a *app) reportReload(files tlsFiles, err error) {
	if err == nil {
		a.reloadFailures.Delete(files)
		return
	}

	if previous, _ := a.reloadFailures.Swap(files, err.Error()); previous != err.Error() {
		go a.warnf("%v; connecting with the last good certificates", err) // a write can block, as on a full pipe
	}
}

func (c *certificates) loadAuthorities(ctx context.Context) error {
	if c.files.caCert == "" {
		return nil
	}
	text, err := c.reader.read(ctx, c.files.caCert)
	if err != nil {
		return err
	}
	if last := c.authorities.Load(); last != nil && last.text == text {
		return nil // parsing a large bundle again would take much of a short timeout
	}
	bundle, err := checkPEM(c.files.caCert, text)
	if err != nil {
		return err
	}

	pool := x509.NewCertPool()
	if !pool.AppendCertsFromPEM(bundle) {
		return fmt.Errorf("%s contains no PEM certificate", c.files.caCert)
	}
	c.authorities.Store(&authorities{text, pool})
	return nil
}

func (c *certificates) loadClient(ctx context.Context) error {
	if c.files.cert == "" {
		return nil
	}
	cert, certErr := c.readPEM(ctx, c.files.cert)
	key, keyErr := c.readPEM(ctx, c.files.key)
	if err := cmp.Or(certErr, keyErr); err != nil {
		return fmt.Errorf("cannot load the client certificate: %w", err)
	}

	pair, err := tls.X509KeyPair(cert, key)
	switch {
	case err != nil && encryptedKey.Match(key):
		return fmt.Errorf("the key in %s is encrypted; decrypt it, for example with openssl pkey", c.files.key)
	case err != nil:
		return fmt.Errorf("cannot load the client certificate from %s and %s: %w", c.files.cert, c.files.key, err)
	}
	c.client.Store(&pair)
	return nil
}

var (
	pemEnd       = regexp.MustCompile(`-----END [A-Z0-9 ]+-----`)
	encryptedKey = regexp.MustCompile(`BEGIN ENCRYPTED PRIVATE KEY|Proc-Type: 4,ENCRYPTED`) // PKCS #8, or RFC 1421
)

func (c *certificates) readPEM(ctx context.Context, path string) ([]byte, error) {
	text, err := c.reader.read(ctx, path)
	if err != nil {
		return nil, err
	}
	return checkPEM(path, text)
}

// checkPEM returns the text of a PEM file, unless package pem would skip one of its blocks.
func checkPEM(path, text string) ([]byte, error) {
	content := pemEnd.ReplaceAll([]byte(text), []byte("$0\n")) // a part of a bundle may lack its final newline

	blocks := 0
	for block, rest := pem.Decode(content); block != nil; block, rest = pem.Decode(rest) {
		blocks++
	}
	if blocks < countBeginLines(string(content)) {
		return nil, fmt.Errorf("%s has a PEM block that is cut short, indented or otherwise damaged", path)
	}
	return content, nil
}

// countBeginLines returns how many lines look as if they begin a PEM block, not counting comments.
func countBeginLines(text string) (count int) {
	for line := range strings.Lines(text) {
		if before, _, found := strings.Cut(line, "-----BEGIN "); found && !strings.Contains(before, "#") {
			count++
		}
	}
	return count
}

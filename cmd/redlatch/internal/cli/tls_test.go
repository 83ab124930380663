package cli

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"net"
	"os"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redlatch/redlatch/internal/testkit/want"
)

// An identity is a self-signed certificate for 127.0.0.1 and its key, in PEM.
type identity struct{ cert, key string }

func newIdentity(t *testing.T) identity {
	public, private, err := ed25519.GenerateKey(nil)
	want.NoError(t, err)
	template := &x509.Certificate{NotAfter: time.Now().Add(time.Hour), IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1)}}
	cert, err := x509.CreateCertificate(rand.Reader, template, template, public, private)
	want.NoError(t, err)
	key, err := x509.MarshalPKCS8PrivateKey(private)
	want.NoError(t, err)
	return identity{encodePEM("CERTIFICATE", cert), encodePEM("PRIVATE KEY", key)}
}

func encodePEM(kind string, content []byte) string {
	return string(pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: content}))
}

func writeFiles(t *testing.T, authorities string, client identity) {
	for name, content := range map[string]string{"ca": authorities, "cert": client.cert, "key": client.key} {
		want.NoError(t, os.WriteFile(name, []byte(content), 0o600))
	}
}

func TestEachConnectionUsesTheLatestGoodCertificates(t *testing.T) {
	for _, format := range []string{"rediss://ADDR?", "rediss+sentinel://ADDR?master_name=a&", "rediss+cluster://ADDR?"} {
		t.Chdir(t.TempDir())
		old, renewed := newIdentity(t), newIdentity(t)
		writeFiles(t, old.cert, old)

		listener, err := net.Listen("tcp", "127.0.0.1:0")
		want.NoError(t, err)
		defer listener.Close()
		var handshake atomic.Pointer[func(net.Conn)]
		go func() {
			for conn, err := listener.Accept(); err == nil; conn, err = listener.Accept() {
				(*handshake.Load())(conn)
				conn.Close()
			}
		}()
		url := strings.Replace(format, "ADDR", listener.Addr().String(), 1) + "cacert=ca&cert=cert&key=key"
		n := openTestNode(t, url, time.Minute)

		// The server presents one certificate, and accepts only one.
		connects := func(server, client identity) bool {
			pair, err := tls.X509KeyPair([]byte(server.cert), []byte(server.key))
			want.NoError(t, err)
			config := &tls.Config{Certificates: []tls.Certificate{pair}, ClientCAs: x509.NewCertPool()}
			config.ClientAuth = tls.RequireAndVerifyClientCert
			config.ClientCAs.AppendCertsFromPEM([]byte(client.cert))

			var succeeded atomic.Bool
			handshake.Store(new(func(conn net.Conn) {
				succeeded.CompareAndSwap(false, tls.Server(conn, config).Handshake() == nil)
			}))
			n.client.Ping(t.Context())
			return succeeded.Load()
		}

		want.Equal(t, url+" before the renewal", connects(old, old) && !connects(old, renewed), true)
		writeFiles(t, "", renewed)
		want.Equal(t, url+" with a new client certificate", connects(old, renewed), true)
		writeFiles(t, renewed.cert, identity{old.cert, renewed.key})
		want.Equal(t, url+" with a new authority", connects(renewed, renewed), true)
		t.Chdir(t.TempDir())
		want.Equal(t, url+" without the files", connects(renewed, renewed), true)
	}
}

func loadFiles(t *testing.T, authorities string, client identity) (*certificates, error) {
	t.Chdir(t.TempDir())
	writeFiles(t, authorities, client)
	c := &certificates{files: tlsFiles{"ca", "cert", "key"}, reader: new(fileReader)}
	return c, c.load(t.Context())
}

func TestUntidyPEMReadsLikeACleanFile(t *testing.T) {
	a, b := newIdentity(t), newIdentity(t)
	clean, err := loadFiles(t, a.cert+b.cert, a)
	want.NoError(t, err)

	for name, save := range map[string]func(string) string{
		"byte order mark":  func(s string) string { return byteOrderMark + strings.ReplaceAll(s, "\n", "\r\n") },
		"no final newline": strings.TrimSpace,
		"both":             func(s string) string { return byteOrderMark + strings.TrimSpace(s) },
		"comments":         func(s string) string { return "# -----BEGIN of a part\n" + strings.TrimSpace(s) },
	} {
		both := save(a.cert) + save(a.key)
		c, err := loadFiles(t, save(a.cert)+save(b.cert), identity{both, both})
		want.NoError(t, err)
		want.Equal(t, name+": same authorities", c.authorities.Load().pool.Equal(clean.authorities.Load().pool), true)
		want.Equal(t, name+": certificate", c.client.Load().Certificate, clean.client.Load().Certificate)
	}
}

func TestMistakeInPEMIsNamed(t *testing.T) {
	a := newIdentity(t)
	_, err := loadFiles(t, a.cert+a.cert[:100], a)
	want.ErrorContains(t, err, "ca has a PEM block that is cut short")

	legacy := strings.Replace(encodePEM("RSA PRIVATE KEY", []byte("x")), "\n", "\nProc-Type: 4,ENCRYPTED\n\n", 1)
	for _, key := range []string{encodePEM("ENCRYPTED PRIVATE KEY", []byte("x")), legacy} {
		_, err = loadFiles(t, a.cert, identity{a.cert, key})
		want.ErrorContains(t, err, "the key in key is encrypted")
	}
}

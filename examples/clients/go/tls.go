package sidelog

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path/filepath"
)

// TLSFiles names the PEM files of a client. The client reads them for each new connection, so renewed
// certificates need no restart.
type TLSFiles struct {
	Dir        string // has ca.pem, client.pem and client-key.pem, or ca.crt, tls.crt and tls.key
	CA         string // overrides the CA in Dir; without either, the system's roots are trusted
	Cert, Key  string // override the client certificate in Dir
	ServerName string // the name that the server's certificate must cover; "" means the host
}

// LoadTLS reads a directory with the files that TLSFiles.Dir describes, once. Set Client.TLSFiles instead to
// pick up renewed certificates.
func LoadTLS(folder string) (*tls.Config, error) { return (&TLSFiles{Dir: folder}).load(nil) }

func (f *TLSFiles) find(names ...string) string {
	for _, name := range names {
		path := filepath.Join(f.Dir, name)
		if _, err := os.Stat(path); f.Dir != "" && !errors.Is(err, fs.ErrNotExist) {
			return path
		}
	}
	return ""
}

// load returns a copy of base, which may be nil, with the current contents of the files.
func (f *TLSFiles) load(base *tls.Config) (*tls.Config, error) {
	config := cmp.Or(base.Clone(), &tls.Config{MinVersion: tls.VersionTLS12})
	config.ServerName = cmp.Or(config.ServerName, f.ServerName)
	ca, cert := cmp.Or(f.CA, f.find("ca.pem", "ca.crt")), cmp.Or(f.Cert, f.find("client.pem", "tls.crt"))
	if f.Dir != "" && ca == "" && cert == "" {
		return nil, fmt.Errorf("%s has no ca.pem, ca.crt, client.pem or tls.crt: %w", f.Dir, fs.ErrNotExist)
	}
	if cert != "" {
		pair, err := tls.LoadX509KeyPair(cert, cmp.Or(f.Key, f.find("client-key.pem", "tls.key")))
		if err != nil {
			return nil, fmt.Errorf("cannot load the certificate %s with its key: %w", cert, err)
		}
		config.Certificates = []tls.Certificate{pair}
	}
	if ca == "" {
		return config, nil
	}
	pem, err := os.ReadFile(ca)
	if err != nil {
		return nil, err
	}
	config.RootCAs = x509.NewCertPool()
	if !config.RootCAs.AppendCertsFromPEM(pem) {
		return nil, fmt.Errorf("there is no certificate in %s", ca)
	}
	return config, nil
}

// tlsConfig returns the configuration for one new connection, or nil for plaintext.
func (c *Client) tlsConfig(address string) (config *tls.Config, err error) {
	if c.TLSFiles != nil && c.TLS != nil && c.TLS != c.envTLS {
		c.warnIgnored("TLSFiles", "TLS is set")
	}
	switch {
	case c.TLSFiles != nil && c.TLS == c.envTLS:
		if config, err = c.TLSFiles.load(c.TLS); err != nil {
			return nil, err
		}
	case c.TLS != nil:
		config = c.TLS.Clone()
	case c.hasHTTPSAddress():
		config = &tls.Config{MinVersion: tls.VersionTLS12}
	default:
		return nil, nil
	}
	host, _, _ := net.SplitHostPort(address)
	config.ServerName, config.NextProtos = cmp.Or(config.ServerName, host, "localhost"), []string{"sidelog/1"}
	return config, nil
}

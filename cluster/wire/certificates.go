package wire

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"log/slog"
	"os"
	"sync"
	"time"
)

// CertificateFiles holds the paths of PEM files from an organization's PKI. Where a path is empty, a certificate
// derived from the cluster secret is used. A running cluster can migrate node by node: first all nodes present
// certificates (Cert, Key), then all require them (CA).
type CertificateFiles struct {
	Cert, Key string // certificate and key presented to peers that require PKI certificates
	CA        string // CA that must have signed the peers' certificates
}

// certificates reloads the PKI files for every new connection, so that renewed certificates take effect automatically.
// New connections are rare, so this is cheap.
type certificates struct {
	files  CertificateFiles
	logger *slog.Logger

	mu    sync.Mutex
	shown *tls.Certificate // the last certificate that loaded successfully; mu guards it and roots
	roots *x509.CertPool
}

// openCertificates loads the PKI files and fails if they are invalid.
func openCertificates(files CertificateFiles, logger *slog.Logger) (*certificates, error) {
	c := &certificates{files: files, logger: logger}
	if err := c.readLocked(); err != nil {
		return nil, err
	}
	c.warnLocked()
	return c, nil
}

// load returns the certificate to present and the CA to require. A nil result selects the one derived from the cluster
// secret. If a file is invalid, for example while it is being rewritten, load returns the previous value.
func (c *certificates) load() (*tls.Certificate, *x509.CertPool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if err := c.readLocked(); err != nil {
		c.logger.Warn("could not reload the node certificates", "error", err)
	}
	c.warnLocked()
	return c.shown, c.roots
}

// warnLocked logs a warning if this node's certificate has expired. Existing connections keep working, so the cluster
// may not be partitioned until long after the expiry.
func (c *certificates) warnLocked() {
	if c.shown != nil && time.Now().After(c.shown.Leaf.NotAfter) {
		c.logger.Warn("the certificate for other nodes has expired: those with -node-ca refuse this node",
			"file", c.files.Cert, "until", c.shown.Leaf.NotAfter, "hint", "replace the -node-cert and -node-key files; the node reloads them automatically")
	}
}

func (c *certificates) readLocked() error {
	if c.files.Cert != "" {
		pair, err := tls.LoadX509KeyPair(c.files.Cert, c.files.Key)
		if err != nil {
			return fmt.Errorf("-node-cert and -node-key: %w", err)
		}
		c.shown = &pair
	}
	if c.files.CA == "" {
		return nil
	}
	pem, err := os.ReadFile(c.files.CA)
	if err != nil {
		return fmt.Errorf("-node-ca: %w", err)
	}
	roots := x509.NewCertPool()
	if !roots.AppendCertsFromPEM(pem) {
		return fmt.Errorf("-node-ca: %s holds no certificate", c.files.CA)
	}
	c.roots = roots
	return nil
}

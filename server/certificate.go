package server

import (
	"cmp"
	"crypto/tls"
	"fmt"
	"log/slog"
	"net/url"
	"os"
	"slices"
	"sync"
	"time"
)

// certificateRetry is the minimum time between attempts to load files that have not changed.
const certificateRetry = time.Second

// certificate is the TLS certificate presented to clients. Every TLS handshake checks its files and reloads them if
// they have changed.
type certificate struct {
	files  []string // paths of the certificate chain and of the key, which may be equal
	logger *slog.Logger

	mu      sync.Mutex
	seen    []os.FileInfo    // guarded by mu; state of the files when they were last read; nil = missing
	retryAt time.Time        // guarded by mu; when to read unchanged files again; zero if the last load succeeded
	valid   *tls.Certificate // guarded by mu; the last certificate that loaded successfully
}

// secureHTTP returns the TLS configuration of the HTTP port, nil without TLS.
func secureHTTP(c *Config, logger *slog.Logger) (*tls.Config, error) {
	switch {
	case c.TLSCert == "" && c.TLSKey == "":
		return nil, nil
	case c.TLSCert == "":
		return nil, &usageError{fmt.Errorf("%s: needs -tls-cert, too", c.from("tls-key"))}
	case socketPath(c.HTTP) != "":
		return nil, &usageError{fmt.Errorf("%s: can't be used with -http %s, a socket of this machine: leave it out", c.from("tls-cert"), c.HTTP)}
	}
	cert := &certificate{files: []string{c.TLSCert, cmp.Or(c.TLSKey, c.TLSCert)}, logger: logger}
	if err := cert.readLocked(); err != nil { // no lock is needed, because cert is not shared yet
		return nil, &fileError{fmt.Errorf("%s: %w", c.from("tls-cert"), err)}
	}
	cert.warnLocked()
	u, err := url.Parse(c.HTTPURL())
	if err == nil && u.Scheme == "https" && cert.valid.Leaf.VerifyHostname(u.Hostname()) != nil {
		logger.Warn("the certificate does not have the advertised address, so clients will refuse it",
			"address", c.HTTPURL(), "hint", "get a certificate for "+u.Hostname()+", or set another address with -advertise-http")
	}
	return &tls.Config{GetCertificate: cert.get}, nil
}

// get implements tls.Config.GetCertificate. If the changed files are invalid, perhaps because only one has been
// replaced so far, it returns the previous certificate. A failed load is retried, because its cause may be one that
// sameFile does not notice, such as the mode of a file.
func (c *certificate) get(*tls.ClientHelloInfo) (*tls.Certificate, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	defer c.warnLocked()
	hasChanged := !slices.EqualFunc(c.stat(), c.seen, sameFile)
	isRetryDue := !c.retryAt.IsZero() && !time.Now().Before(c.retryAt)
	if !hasChanged && !isRetryDue {
		return c.valid, nil
	}
	if err := c.readLocked(); err != nil { // the cause may differ from the last one, and the logger limits repeats
		c.logger.Warn("the new certificate can't be used; the previous one stays in use", "error", err)
		return c.valid, nil
	}
	c.logger.Info("certificate renewed", "until", c.valid.Leaf.NotAfter)
	return c.valid, nil
}

// readLocked loads the files. After an error, the previous certificate stays in use.
func (c *certificate) readLocked() error {
	c.seen = c.stat() // before reading, so that a change meanwhile is noticed next time
	pair, err := tls.LoadX509KeyPair(c.files[0], c.files[1])
	if err != nil {
		c.retryAt = time.Now().Add(certificateRetry)
		return fmt.Errorf("%s with the key in %s: %w", c.files[0], c.files[1], err)
	}
	c.retryAt = time.Time{}
	c.valid = &pair
	return nil
}

// warnLocked logs a warning if the certificate has expired.
func (c *certificate) warnLocked() {
	until := c.valid.Leaf.NotAfter
	if time.Now().After(until) {
		c.logger.Warn("the certificate has expired: clients will refuse it", "file", c.files[0], "until", until)
	}
}

func (c *certificate) stat() []os.FileInfo {
	found := make([]os.FileInfo, len(c.files))
	for i, name := range c.files {
		found[i], _ = os.Stat(name) // ignore the error, which loading the file reports
	}
	return found
}

func sameFile(a, b os.FileInfo) bool {
	if a == nil || b == nil {
		return a == nil && b == nil
	}
	return os.SameFile(a, b) && a.Size() == b.Size() && a.ModTime().Equal(b.ModTime())
}

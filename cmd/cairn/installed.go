package main

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"time"
)

// useInstalledNode points t at the node that a folder from 'cairn cluster prepare' installed on this machine. It leaves
// t.nodes empty if there is none, or if the user cannot read its settings.
func (a *app) useInstalledNode(t *target) error {
	file := cmp.Or(a.settings, serviceSettings)
	ca, caErr := os.ReadFile(filepath.Join(filepath.Dir(file), "ca.crt"))
	text, err := os.ReadFile(file)
	switch err := errors.Join(caErr, err); {
	case errors.Is(err, fs.ErrNotExist):
		return nil
	case errors.Is(err, fs.ErrPermission):
		t.needsSudo = true
		return nil
	case err != nil:
		return err
	}
	settings := readSettings(text)
	listen, certificate := settings["CAIRN_HTTP"], settings["CAIRN_TLS_CERT"]
	if listen == "" || certificate == "" {
		return nil
	}
	host, port, err := net.SplitHostPort(listen)
	if err != nil {
		return fmt.Errorf("CAIRN_HTTP in %s: %w", file, err)
	}
	pair, err := tls.LoadX509KeyPair(certificate, cmp.Or(settings["CAIRN_TLS_KEY"], certificate))
	if err != nil {
		return fmt.Errorf("load %s: %w", certificate, err)
	}
	if t.ca == nil {
		t.ca = ca
	}
	address := listen
	// If the machine resolves its own name to loopback, as Debian does, the node listens on an address that its
	// certificate lacks.
	if pair.Leaf.VerifyHostname(host) != nil && len(pair.Leaf.DNSNames) > 0 {
		address = net.JoinHostPort(pair.Leaf.DNSNames[0], port)
		t.redirects = map[string]string{address: listen}
		t.transport = t.redirectingTransport()
	}
	t.nodes, t.secretFile = []string{"https://" + address}, settings["CAIRN_SECRET_FILE"]
	fmt.Fprintf(a.stderr, "cairn: using this machine's node at %s, from %s\n", printable(listen), file)
	return nil
}

// dialAddress returns the host and port to dial in order to reach address.
func (t *target) dialAddress(address string) string { return cmp.Or(t.redirects[address], address) }

// redirectingTransport returns a transport that applies t.redirects, and verifies certificates for the original address.
func (t *target) redirectingTransport() http.RoundTripper {
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(t.ca) // with an invalid CA, every connection fails verification
	dialer := &net.Dialer{Timeout: 2 * time.Second}
	return &http.Transport{
		TLSClientConfig:   &tls.Config{RootCAs: roots},
		ForceAttemptHTTP2: true,
		DialContext: func(ctx context.Context, network, address string) (net.Conn, error) {
			return dialer.DialContext(ctx, network, t.dialAddress(address))
		},
	}
}

package cli

import (
	"bufio"
	"bytes"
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
	"strings"
	"time"

	"cairn/cmd/cairn/words"
)

// useInstalledNode points t at the node that a folder from 'cairn cluster prepare' installed on this machine. It leaves
// t.Nodes empty if there is none, or if the user cannot read its settings.
func (a *App) useInstalledNode(t *Target) error {
	file := cmp.Or(a.SettingsFile, ServiceSettings)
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
	settings := ReadSettings(text)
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
	if t.CA == nil {
		t.CA = ca
	}
	address := listen
	// If the machine resolves its own name to loopback, as Debian does, the node listens on an address that its
	// certificate lacks.
	if pair.Leaf.VerifyHostname(host) != nil && len(pair.Leaf.DNSNames) > 0 {
		address = net.JoinHostPort(pair.Leaf.DNSNames[0], port)
		t.Redirect(address, listen)
	}
	t.Nodes, t.secretFile = []string{"https://" + address}, settings["CAIRN_SECRET_FILE"]
	fmt.Fprintf(a.Stderr, "cairn: using this machine's node at %s, from %s\n", words.Printable(listen), file)
	return nil
}

// DialAddress returns the host and port to dial in order to reach address.
func (t *Target) DialAddress(address string) string { return cmp.Or(t.redirects[address], address) }

// Redirect makes clients dial actual in place of address. They still verify certificates for address, against t.CA.
func (t *Target) Redirect(address, actual string) {
	t.redirects = map[string]string{address: actual}
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(t.CA) // with an invalid CA, every connection fails verification
	dialer := &net.Dialer{Timeout: 2 * time.Second}
	t.transport = &http.Transport{
		TLSClientConfig:   &tls.Config{RootCAs: roots},
		ForceAttemptHTTP2: true,
		DialContext: func(ctx context.Context, network, address string) (net.Conn, error) {
			return dialer.DialContext(ctx, network, t.DialAddress(address))
		},
	}
}

// These paths are used by the packaged systemd unit (deploy/packaging/systemd).
const (
	ServiceSettings = "/etc/cairn/node.env"
	ServiceData     = "/var/lib/cairn"
)

// ReadSettings parses a systemd environment file. It does not support multi-line values.
func ReadSettings(b []byte) map[string]string {
	settings := map[string]string{}
	for lines := bufio.NewScanner(bytes.NewReader(b)); lines.Scan(); {
		line := strings.TrimSpace(lines.Text())
		name, value, ok := strings.Cut(line, "=")
		if !ok || strings.HasPrefix(line, "#") || strings.HasPrefix(line, ";") {
			continue
		}
		value = strings.TrimSpace(value)
		if n := len(value); n > 1 && value[0] == value[n-1] && strings.ContainsRune(`"'`, rune(value[0])) {
			value = value[1 : n-1]
		}
		settings[strings.TrimSpace(name)] = value
	}
	return settings
}

package cli

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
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

// localNode holds the settings of the node on this machine or in this container.
type localNode struct {
	file string                       // the service's settings file, or "" if the settings come from the environment
	get  func(variable string) string // returns a setting
}

// localNode reads the service's settings file if that configures a node, and otherwise the environment, which a command
// in a container shares with the node. If the file is unreadable, it returns the environment and the error.
func (a *App) localNode() (localNode, error) {
	file := cmp.Or(a.SettingsFile, ServiceSettings)
	text, err := os.ReadFile(file)
	if settings := ReadSettings(text); len(settings) > 0 {
		return localNode{file, func(variable string) string { return settings[variable] }}, err
	}
	if errors.Is(err, fs.ErrNotExist) {
		err = nil
	}
	return localNode{get: os.Getenv}, err
}

// defaultData is the data directory of a node without settings.
const defaultData = "./data"

// LocalData returns the data directory for an offline command without --data. A directory that cairn-node would open
// from this shell takes precedence over the service's.
func (a *App) LocalData() (string, error) {
	if dir := os.Getenv("CAIRN_DATA"); dir != "" {
		return dir, nil
	}
	if _, err := os.Stat(defaultData); err == nil {
		return defaultData, nil
	}
	node, err := a.localNode()
	if err != nil && !errors.Is(err, fs.ErrPermission) { // a user who cannot read the settings cannot open the service's data either
		return "", fmt.Errorf("find this machine's node: %w; name its directory with --data", err)
	}
	if node.file == "" {
		return defaultData, nil
	}
	return cmp.Or(node.get("CAIRN_DATA"), ServiceData), nil
}

// useLocalNode points t at the local node. It leaves t.Nodes empty if no settings differ from the default address.
func (a *App) useLocalNode(t *Target) error {
	node, err := a.localNode()
	if errors.Is(err, fs.ErrPermission) {
		// The package always installs the settings file, but only a prepared machine has a CA.
		_, err := os.Stat(caBeside(cmp.Or(a.SettingsFile, ServiceSettings)))
		t.needsSudo = !errors.Is(err, fs.ErrNotExist)
	} else if err != nil {
		return err
	}
	usesTLS := node.get("CAIRN_TLS_CERT") != ""
	if node.get("CAIRN_HTTP") == "" && !usesTLS {
		return nil
	}
	listen, err := node.address()
	if err != nil {
		return err
	}
	t.Nodes = []string{listen}
	if usesTLS {
		if err := node.secure(t, listen); err != nil {
			return err
		}
	}
	if node.file != "" {
		fmt.Fprintf(a.Stderr, "cairn: using this machine's node at %s, from %s\n", words.Printable(listen), node.file)
	}
	return nil
}

// address returns the address at which a local program reaches the node.
func (n localNode) address() (string, error) {
	listen := cmp.Or(n.get("CAIRN_HTTP"), "127.0.0.1:7070")
	if strings.HasPrefix(listen, "unix:") {
		return listen, nil
	}
	host, port, err := net.SplitHostPort(listen)
	if err != nil {
		return "", fmt.Errorf("CAIRN_HTTP in %s: %w", cmp.Or(n.file, "the environment"), err)
	}
	if host == "" || net.ParseIP(host).IsUnspecified() {
		host = "127.0.0.1"
	}
	return net.JoinHostPort(host, port), nil
}

// secure makes t reach the node at listen over HTTPS, and lets administrative commands use the node's cluster secret.
func (n localNode) secure(t *Target, listen string) error {
	certificate := n.get("CAIRN_TLS_CERT")
	pair, err := tls.LoadX509KeyPair(certificate, cmp.Or(n.get("CAIRN_TLS_KEY"), certificate))
	if err != nil {
		return fmt.Errorf("load %s: %w", certificate, err)
	}
	if t.CA == nil {
		t.CA, err = os.ReadFile(caBeside(cmp.Or(n.file, certificate)))
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		// Many issuers supply no ca.crt, so the node's own chain is trusted too.
		t.CA = append(t.CA, '\n')
		for _, der := range pair.Certificate {
			t.CA = append(t.CA, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})...)
		}
	}
	host, _, err := net.SplitHostPort(listen)
	if err != nil {
		return err
	}
	advertised := n.get("CAIRN_ADVERTISE")
	name := certifiedName(pair.Leaf, host, advertised)
	if name != host {
		// If the certificate lacks the advertised name, it names a service, and the other members present that name too.
		namesService := advertised != "" && name != advertised && name != "localhost" && n.get("CAIRN_ADVERTISE_HTTP") == ""
		t.Certify(CertifiedNode{Listen: listen, Name: name, Shared: namesService})
	}
	t.Nodes = []string{"https://" + listen} // on loopback, a node rejects a Host that only its certificate has
	t.secretFile = n.get("CAIRN_SECRET_FILE")
	return nil
}

func caBeside(file string) string { return filepath.Join(filepath.Dir(file), "ca.crt") }

// certifiedName returns a name of the node that its certificate covers. Certificates often lack the listen address.
func certifiedName(c *x509.Certificate, listenHost, advertised string) string {
	names := append([]string{listenHost, advertised, "localhost"}, c.DNSNames...)
	for _, ip := range c.IPAddresses {
		names = append(names, ip.String())
	}
	for _, name := range names {
		name = strings.Replace(name, "*", "local-node", 1)
		if c.VerifyHostname(name) == nil {
			return name
		}
	}
	return listenHost
}

// CertifiedNode describes a local node whose certificate does not cover its listen address.
type CertifiedNode struct {
	Listen string // host and port
	Name   string // a host name that the certificate covers
	Shared bool   // the certificates of all members must cover Name
}

// Route returns the host and port to dial in order to reach address, and the name that the certificate there must cover.
func (t *Target) Route(address string) (dial, serverName string) {
	host, _, _ := net.SplitHostPort(address) // dialing reports a malformed address
	_, port, _ := net.SplitHostPort(t.local.Listen)
	switch {
	case address == t.local.Listen, address == net.JoinHostPort(t.local.Name, port):
		return t.local.Listen, t.local.Name
	case t.local.Shared:
		return address, t.local.Name
	}
	return address, host
}

// Certify makes clients connect as Route says for the local node. They verify certificates against t.CA.
func (t *Target) Certify(local CertifiedNode) {
	t.local = local
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(t.CA) // with an invalid CA, every connection fails verification
	t.transport = &http.Transport{
		ForceAttemptHTTP2: true,
		DialTLSContext: func(ctx context.Context, network, address string) (net.Conn, error) {
			dial, name := t.Route(address)
			dialer := tls.Dialer{
				NetDialer: &net.Dialer{Timeout: 5 * time.Second}, // includes the TLS handshake
				Config:    &tls.Config{RootCAs: roots, ServerName: name, NextProtos: []string{"h2", "http/1.1"}},
			}
			return dialer.DialContext(ctx, network, dial)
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

package wire

import (
	"bytes"
	"context"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"io"
	"log/slog"
	"math/big"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"cairn/cluster/clustertest"
)

// echo serves calls that return their request.
func echo(n *tcpNetwork) {
	handlers := Server{}
	handlers.Handle("echo", func(_ context.Context, body []byte) ([]byte, error) { return body, nil })
	n.Serve(handlers.Serve)
}

const marker = "an event that nobody else may read"

func callEcho(n *tcpNetwork, addr string) error {
	got, err := (&Client{n}).Call(context.Background(), addr, "echo", []byte(marker))
	if err == nil && string(got) != marker {
		err = errors.New("another answer: " + string(got))
	}
	return err
}

// The dialer uses plaintext only for a peer that it knows to run an older release, never because TLS failed. Without a cluster
// secret, nothing is encrypted.
func TestEncryption(t *testing.T) {
	always, never := func(string) bool { return true }, func(string) bool { return false }
	for _, tt := range []struct {
		name             string
		dialer, acceptor func(string) bool // Plain
		secret           string            // secret of both sides
		want             string            // part of the error; "" = the connection is accepted
		open             bool              // the traffic is not encrypted
	}{
		{"both new", nil, nil, "the secret", "", false},
		{"both new, others old", never, always, "the secret", "", false},
		{"the dialer is old", always, always, "the secret", "", true},
		{"old ones are not let in any more", always, never, "the secret", "your Cairn release is too old", false},
		{"without a secret", nil, nil, "", "", true},
	} {
		t.Run(tt.name, func(t *testing.T) {
			build := func(plain func(string) bool) *tcpNetwork {
				return newTestNetwork(t, func(o *Options) { o.Keys, o.Plain = keysOf(t, tt.secret), plain })
			}
			server, client := build(tt.acceptor), build(tt.dialer)
			echo(server)
			tap := clustertest.NewTap(t, addrOf(server))
			err := callEcho(client, tap.Addr)
			if (err == nil) != (tt.want == "") || err != nil && !strings.Contains(err.Error(), tt.want) {
				t.Errorf("%v, want %q", err, tt.want)
			}
			if got := tap.Heard(); bytes.Contains(got, []byte(marker)) != tt.open || len(got) == 0 {
				t.Errorf("can be read on the way: %v", !tt.open)
			}
		})
	}
}

// A node that expects encryption sends neither its request nor a plaintext hello to a peer that does not support TLS.
func TestEncryption_NoFallback(t *testing.T) {
	old, client := newTestNetwork(t, func(o *Options) { o.Keys = nil }), newTestNetwork(t, nil)
	echo(old)
	tap := clustertest.NewTap(t, addrOf(old))
	for range 3 {
		var unsent *NotSentError
		if err := callEcho(client, tap.Addr); !errors.Is(err, ErrPlain) || !errors.As(err, &unsent) {
			t.Errorf("%v, want %v", err, ErrPlain)
		}
	}
	if got := tap.Heard(); bytes.Contains(got, []byte(helloMagic)) || len(got) == 0 {
		t.Error("it made an unencrypted handshake")
	}
}

// A plaintext connection is closed soon after the node learns that the peer supports TLS.
func TestEncryption_ClosesPlaintextConnections(t *testing.T) {
	var known atomic.Bool
	plain := func(string) bool { return !known.Load() }
	server, client := newTestNetwork(t, func(o *Options) { o.Plain = plain }), newTestNetwork(t, func(o *Options) { o.Plain = plain })
	echo(server)
	tap := clustertest.NewTap(t, addrOf(server))
	open := func(want bool) {
		t.Helper()
		before := len(tap.Heard())
		if err := callEcho(client, tap.Addr); err != nil {
			t.Error(err)
		}
		if got := tap.Heard()[before:]; bytes.Contains(got, []byte(marker)) != want {
			t.Errorf("in the open: %v", !want)
		}
	}
	raw, err := client.Dial(t.Context(), tap.Addr, "me") // stays in use during the test
	if err != nil {
		t.Fatal(err)
	}
	now := time.Now()
	client.endPlain(now)
	open(true)
	known.Store(true)
	client.endPlain(now)
	open(false)
	client.endPlain(now.Add(plainGrace - 1))
	if err := raw.SetDeadline(time.Time{}); err != nil {
		t.Errorf("ended too early: %v", err)
	}
	client.endPlain(now.Add(plainGrace))
	if err := raw.SetDeadline(time.Time{}); err == nil {
		t.Error("a connection stays in the open")
	}
}

// During a change of the secret, nodes with the old one and nodes with the new one can talk to each
// other. Afterwards the old secret is refused, and connections that were opened with it are closed.
func TestEncryption_ChangeOfTheSecret(t *testing.T) {
	server, client := newTestNetwork(t, nil), newTestNetwork(t, nil)
	echo(server)
	late := newTestNetwork(t, nil) // does not learn of the change
	talk := func(when string) {
		t.Helper()
		if err := callEcho(client, addrOf(server)); err != nil {
			t.Errorf("%s: %v", when, err)
		}
	}
	talk("before")
	if err := callEcho(late, addrOf(server)); err != nil {
		t.Error(err)
	}
	for _, n := range []*tcpNetwork{server, client} {
		if _, err := n.opts.Keys.Learn([]byte("the next secret")); err != nil {
			t.Fatal(err)
		}
		talk("one knows the next")
	}
	for _, n := range []*tcpNetwork{client, server} {
		if err := n.opts.Keys.Use(); err != nil {
			t.Fatal(err)
		}
		talk("one uses the next")
	}
	for _, n := range []*tcpNetwork{server, client} {
		if err := n.opts.Keys.Retire(); err != nil {
			t.Fatal(err)
		}
		talk("one has forgotten the old one")
	}
	err := callEcho(late, addrOf(server))
	if errors.Is(err, io.EOF) { // it was sent before the node knew that the connection was closed
		err = callEcho(late, addrOf(server))
	}
	if err == nil || !strings.Contains(err.Error(), "another cluster secret") {
		t.Errorf("with the old secret, over a connection that was open: %v", err)
	}
}

// pki is an operator's own CA.
type pki struct {
	t   *testing.T
	dir string
	key ed25519.PrivateKey
	ca  *x509.Certificate
}

func newPKI(t *testing.T) *pki {
	t.Helper()
	_, key, err := ed25519.GenerateKey(rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	p := &pki{t: t, dir: t.TempDir(), key: key}
	p.ca = p.sign("ca", &x509.Certificate{Subject: pkix.Name{CommonName: "ca"}, IsCA: true, BasicConstraintsValid: true, NotAfter: time.Now().Add(time.Hour)}, key)
	return p
}

// sign writes a certificate and its key to files.
func (p *pki) sign(name string, c *x509.Certificate, key ed25519.PrivateKey) *x509.Certificate {
	p.t.Helper()
	c.SerialNumber = big.NewInt(1)
	parent := p.ca
	if parent == nil {
		parent = c
	}
	der, err := x509.CreateCertificate(rand.Reader, c, parent, key.Public(), p.key)
	if err != nil {
		p.t.Fatal(err)
	}
	pkcs8, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		p.t.Fatal(err)
	}
	for file, block := range map[string]*pem.Block{name + ".crt": {Type: "CERTIFICATE", Bytes: der}, name + ".key": {Type: "PRIVATE KEY", Bytes: pkcs8}} {
		if err := os.WriteFile(filepath.Join(p.dir, file), pem.EncodeToMemory(block), 0o600); err != nil {
			p.t.Fatal(err)
		}
	}
	made, err := x509.ParseCertificate(der)
	if err != nil {
		p.t.Fatal(err)
	}
	return made
}

// issue writes a server certificate that expires after ends, in the form that most PKIs use.
func (p *pki) issue(name string, ends time.Duration) {
	p.t.Helper()
	_, key, err := ed25519.GenerateKey(rand.Reader)
	if err != nil {
		p.t.Fatal(err)
	}
	p.sign(name, &x509.Certificate{
		Subject: pkix.Name{CommonName: name}, DNSNames: []string{"elsewhere.example"}, ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth},
		NotBefore: time.Now().Add(-2 * time.Hour), NotAfter: time.Now().Add(ends),
	}, key)
}

// files returns a node's certificate settings. name selects its certificate, if any, and demand makes it require certificates
// from peers.
func (p *pki) files(name string, demand bool) (f CertificateFiles) {
	if name != "" {
		f.Cert, f.Key = filepath.Join(p.dir, name+".crt"), filepath.Join(p.dir, name+".key")
	}
	if demand {
		f.CA = filepath.Join(p.dir, "ca.crt")
	}
	return f
}

// A running cluster can adopt a PKI one node at a time: nodes first present certificates, and then require them. A connection
// then needs both the secret and a certificate.
func TestCertificates(t *testing.T) {
	ours, theirs := newPKI(t), newPKI(t)
	ours.issue("node", time.Hour)
	ours.issue("old", -time.Hour)
	theirs.issue("node", time.Hour)
	none, shows, demands := CertificateFiles{}, ours.files("node", false), ours.files("node", true)
	for _, tt := range []struct {
		name string
		a, b CertificateFiles
		want string // part of the error, whichever side dials; "" = the connection is accepted
	}{
		{"one shows", none, shows, ""},
		{"all show", shows, shows, ""},
		{"one demands", shows, demands, ""},
		{"all demand", demands, demands, ""},
		{"the secret alone", none, demands, "certificate"},
		{"another CA", theirs.files("node", false), demands, "certificate"},
		{"it has ended", ours.files("old", false), demands, "certificate"},
	} {
		a := newTestNetwork(t, func(o *Options) { o.Certificates = tt.a })
		b := newTestNetwork(t, func(o *Options) { o.Certificates = tt.b })
		echo(a)
		echo(b)
		for way, err := range map[string]error{"there": callEcho(a, addrOf(b)), "back": callEcho(b, addrOf(a))} {
			if (err == nil) != (tt.want == "") || err != nil && !strings.Contains(err.Error(), tt.want) {
				t.Errorf("%s, %s: %v, want %q", tt.name, way, err, tt.want)
			}
		}
	}
	server := newTestNetwork(t, func(o *Options) { o.Certificates = demands })
	echo(server)
	stranger := newTestNetwork(t, func(o *Options) { o.Certificates, o.Keys = demands, keysOf(t, "another secret") })
	if err := callEcho(stranger, addrOf(server)); err == nil || !strings.Contains(err.Error(), "another cluster secret") {
		t.Errorf("a certificate alone: %v", err)
	}
}

// A renewed certificate is used from the next connection on. A half-written file changes nothing.
func TestCertificates_Renewed(t *testing.T) {
	p := newPKI(t)
	p.issue("node", time.Hour)
	p.issue("other", -time.Hour)
	said, err := os.Create(filepath.Join(t.TempDir(), "log"))
	if err != nil {
		t.Fatal(err)
	}
	defer said.Close()
	logger := slog.New(slog.NewTextHandler(said, nil))
	server := newTestNetwork(t, func(o *Options) { o.Certificates, o.Logger = p.files("node", true), logger })
	client := newTestNetwork(t, func(o *Options) { o.Certificates, o.Logger = p.files("other", true), logger })
	echo(server)
	echo(client)
	if callEcho(client, addrOf(server)) == nil || callEcho(server, addrOf(client)) == nil {
		t.Error("it had ended")
	}
	lines, err := os.ReadFile(said.Name())
	for _, want := range []string{"the certificate for other nodes has expired", "-node-ca does not allow its certificate (x509: certificate has expired"} {
		if !strings.Contains(string(lines), want) { // reporting only an unreachable peer would hide the cause
			t.Errorf("nobody says %q: %s %v", want, lines, err)
		}
	}
	p.issue("other", time.Hour)
	if err := callEcho(client, addrOf(server)); err != nil {
		t.Errorf("renewed: %v", err)
	}
	if err := os.WriteFile(filepath.Join(p.dir, "other.crt"), []byte("-----BEGIN"), 0o600); err != nil {
		t.Fatal(err)
	}
	client.client.renew()
	if err := callEcho(client, addrOf(server)); err != nil {
		t.Errorf("half written: %v", err)
	}
	if _, err := OpenTCP(client.opts); err == nil || !strings.Contains(err.Error(), "-node-cert") {
		t.Errorf("started with it: %v", err)
	}
}

// If another server listens at the address, it does not answer requests either.
func TestDial_Requests(t *testing.T) {
	server := newTestNetwork(t, func(o *Options) {
		o.Requests = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { _, _ = io.WriteString(w, r.URL.Path) })
	})
	echo(server)
	client := newTestNetwork(t, nil)
	for _, meant := range []string{"me", "x"} {
		c := http.Client{Transport: &http.Transport{DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
			return client.Dial(ctx, addrOf(server), meant)
		}}}
		resp, err := c.Get("http://me/a/file")
		if meant == "x" {
			if err == nil || !strings.Contains(err.Error(), "it is node me") {
				t.Errorf("asked another node: %v", err)
			}
			continue
		}
		if err != nil {
			t.Fatal(err)
		}
		if body, err := io.ReadAll(resp.Body); err != nil || string(body) != "/a/file" {
			t.Errorf("got %q, %v", body, err)
		}
		_ = resp.Body.Close()
		c.CloseIdleConnections()
	}
}

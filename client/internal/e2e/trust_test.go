package e2e

import (
	"bytes"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"fmt"
	"math/big"
	"net"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"cairn/client"
	"cairn/client/internal/clienttest"
	"cairn/client/internal/testhook"
	"cairn/event"
	"cairn/httpapi"
	"cairn/httpapi/memserver"
	"cairn/internal/testutil/socketdir"
)

// guardedNode is a node that requires tokens. It records all requests.
type guardedNode struct {
	*memserver.Server
	token   string
	mu      sync.Mutex
	asked   []string // under mu; requests with the token, as METHOD PATH PROTOCOL
	refused []string // under mu; requests without it
}

func newGuardedNode(t *testing.T) *guardedNode {
	n := &guardedNode{Server: memserver.Open(t, func(o *httpapi.Options) { o.Auth = true })}
	operator, err := n.Operator()
	if err != nil {
		t.Fatal(err)
	}
	n.token = operator.Token(time.Now())
	return n
}

func (n *guardedNode) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	n.mu.Lock()
	line := r.Method + " " + r.URL.Path + " " + r.Proto
	if r.Header.Get("Authorization") == "Bearer "+n.token {
		n.asked = append(n.asked, line)
	} else {
		n.refused = append(n.refused, line)
	}
	n.mu.Unlock()
	n.Server.ServeHTTP(w, r)
}

func (n *guardedNode) log() (asked, refused []string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	return slices.Clone(n.asked), slices.Clone(n.refused)
}

// certificate returns a self-signed certificate for names that expires at until.
func certificate(t *testing.T, until time.Time, names ...string) (tls.Certificate, []byte) {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	template := &x509.Certificate{SerialNumber: big.NewInt(1), NotBefore: until.Add(-time.Hour), NotAfter: until, IsCA: true, BasicConstraintsValid: true}
	for _, name := range names {
		if ip := net.ParseIP(name); ip != nil {
			template.IPAddresses = append(template.IPAddresses, ip)
		} else {
			template.DNSNames = append(template.DNSNames, name)
		}
	}
	der, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	if err != nil {
		t.Fatal(err)
	}
	return tls.Certificate{Certificate: [][]byte{der}, PrivateKey: key}, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})
}

func serveTLS(t *testing.T, handler http.Handler, shown tls.Certificate) string {
	t.Helper()
	s := httptest.NewUnstartedServer(handler)
	s.EnableHTTP2 = true
	s.TLS = &tls.Config{Certificates: []tls.Certificate{shown}}
	s.StartTLS()
	t.Cleanup(func() {
		s.CloseClientConnections()
		s.Close()
	})
	return s.URL
}

// askAll makes a client send a request of every kind.
func askAll(t *testing.T, c *client.Client, node string) {
	t.Helper()
	ctx := clienttest.Context(t)
	if _, err := c.Discover(ctx); err != nil {
		t.Fatal(err)
	}
	if _, err := c.Append(ctx, "a", []event.Event{{Type: "T", ID: "first"}}); err != nil {
		t.Fatal(err)
	}
	for out, err := range c.AppendStream(ctx, clienttest.Numbered(3), client.PipelineOptions{}) {
		if err != nil || out.Err != nil {
			t.Fatal(err, out.Err)
		}
	}
	for e, err := range c.Follow(ctx, client.FollowOptions{}) {
		if err != nil || e.Position != 1 {
			t.Fatal(e, err)
		}
		break
	}
	files, err := c.Files(node)
	if err != nil {
		t.Fatal(err)
	}
	if l, err := files.Log(ctx); err != nil || l.Position != 5 {
		t.Fatal(l, err)
	}
}

// Every request has the token, over TLS with a private authority as well as over a socket. Event
// streams and pipelines use HTTP/2.
func TestClient_TokenAndAuthority(t *testing.T) {
	shown, ca := certificate(t, time.Now().Add(time.Hour), "127.0.0.1")
	for _, kind := range []string{"tls", "socket"} {
		t.Run(kind, func(t *testing.T) {
			n := newGuardedNode(t)
			change := func(c *client.Config) { c.Token = n.token }
			node := ""
			if kind == "tls" {
				node = serveTLS(t, n, shown)
				change = func(c *client.Config) { c.Token, c.CA = n.token, ca }
			} else {
				node = serveSocket(t, n)
			}
			askAll(t, newClient(t, change, node), node)
			asked, refused := n.log()
			if len(refused) > 0 || !slices.Contains(asked, "POST /v1/append HTTP/2.0") || len(asked) != 6 {
				t.Errorf("with the token: %q, without: %q", asked, refused)
			}
		})
	}
}

func serveSocket(t *testing.T, handler http.Handler) string {
	t.Helper()
	path := filepath.Join(socketdir.New(t), "a b:1.sock")
	l, err := net.Listen("unix", path)
	if err != nil {
		t.Fatal(err)
	}
	s := &http.Server{Handler: handler, Protocols: new(http.Protocols)}
	s.Protocols.SetHTTP1(true)
	s.Protocols.SetUnencryptedHTTP2(true)
	served := make(chan error, 1)
	go func() { served <- s.Serve(l) }()
	t.Cleanup(func() {
		_ = s.Close()
		<-served
	})
	return "unix:" + path
}

// If only the CA has expired, renewing the node's certificate does not help, so the error names the CA.
func TestClient_ExpiredCA(t *testing.T) {
	shown, _ := certificate(t, time.Now().Add(time.Hour), "127.0.0.1")
	key := shown.PrivateKey.(*ecdsa.PrivateKey)
	leaf, err := x509.ParseCertificate(shown.Certificate[0])
	if err != nil {
		t.Fatal(err)
	}
	authority := &x509.Certificate{
		SerialNumber: big.NewInt(2), Subject: pkix.Name{CommonName: "Old Root"},
		NotAfter: time.Date(2001, 2, 3, 0, 0, 0, 0, time.UTC), IsCA: true, BasicConstraintsValid: true,
	}
	ca, err := x509.CreateCertificate(rand.Reader, authority, authority, key.Public(), key)
	if err != nil {
		t.Fatal(err)
	}
	shown.Certificate[0], err = x509.CreateCertificate(rand.Reader, leaf, authority, key.Public(), key)
	if err != nil {
		t.Fatal(err)
	}

	c := newClient(t, func(c *client.Config) {
		c.CA = pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: ca})
		c.RetryFor = -1
	}, serveTLS(t, newNode(t), shown))
	_, err = c.Cluster(clienttest.Context(t))
	want := `whose CA "CN=Old Root" expired at 2001-02-03`
	if !client.IsUntrusted(err) || !strings.Contains(err.Error(), want) {
		t.Errorf("error = %v, want a rejected certificate %s", err, want)
	}
}

// The error says what is wrong with a certificate or an address, and what to do about it.
func TestClient_Untrusted(t *testing.T) {
	hour := time.Hour
	for _, tt := range []struct {
		name  string
		until time.Time
		names []string
		trust bool
		want  string
	}{
		{"authority", time.Now().Add(hour), []string{"127.0.0.1"}, false, "authority that is not trusted here; name that authority with --ca FILE"},
		{"name", time.Now().Add(hour), []string{"node.example", "10.0.0.1"}, true, "for node.example, 10.0.0.1, not for 127.0.0.1; use one of its names"},
		{"expired", time.Now().Add(-hour), []string{"127.0.0.1"}, true, "that expired at "},
		{"not yet", time.Now().Add(3 * hour), []string{"127.0.0.1"}, true, "is the clock of this machine right?"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			shown, ca := certificate(t, tt.until, tt.names...)
			if !tt.trust {
				_, ca = certificate(t, tt.until, tt.names...)
			}
			c := newClient(t, func(c *client.Config) { c.CA, c.RetryFor = ca, -1 }, serveTLS(t, newNode(t), shown))
			_, err := c.Cluster(clienttest.Context(t))
			if err == nil || !client.IsUntrusted(err) || !strings.Contains(err.Error(), tt.want) {
				t.Errorf("got %v", err)
			}
		})
	}
	t.Run("no TLS", func(t *testing.T) {
		c := newClient(t, func(c *client.Config) { c.RetryFor = -1 }, strings.Replace(newNode(t).URL, "http:", "https:", 1))
		if _, err := c.Cluster(clienttest.Context(t)); !client.IsUntrusted(err) || !strings.Contains(err.Error(), "does not speak HTTPS; write http://") {
			t.Errorf("got %v", err)
		}
	})
	t.Run("TLS alone", func(t *testing.T) {
		shown, _ := certificate(t, time.Now().Add(hour), "127.0.0.1")
		node := strings.Replace(serveTLS(t, newNode(t), shown), "https:", "http:", 1)
		_, err := newClient(t, func(c *client.Config) { c.RetryFor = -1 }, node).Append(clienttest.Context(t), "a", []event.Event{{Type: "T"}})
		if !client.IsUntrusted(err) || !client.IsUnavailable(err) || !strings.Contains(err.Error(), "speaks HTTPS; write https://") {
			t.Errorf("got %v", err)
		}
		// During a rolling certificate change, clients use the remaining nodes.
		if _, err := newClient(t, nil, node, newNode(t).URL).Append(clienttest.Context(t), "a", []event.Event{{Type: "T"}}); err != nil {
			t.Error(err)
		}
	})
	if _, err := client.New(client.Config{Nodes: []string{"a"}, Token: "secret\nfile"}); err == nil || strings.Contains(err.Error(), "secret") {
		t.Errorf("a token with two lines: %v", err)
	}
	if _, err := client.New(client.Config{Nodes: []string{"a"}, CA: []byte("ca.crt")}); err == nil || !strings.Contains(err.Error(), "has no certificate") {
		t.Errorf("a file name instead of a certificate: %v", err)
	}
	if _, err := client.New(client.Config{Nodes: []string{"a"}, CA: bytes.Clone([]byte{}), Transport: http.DefaultTransport}); err == nil {
		t.Error("Config.CA was accepted together with Transport")
	}
}

// If all configured nodes use TLS, the client sends nothing, and above all no token, to a node without
// TLS that the cluster names.
func TestClient_NeverDowngradesFromTLS(t *testing.T) {
	shown, ca := certificate(t, time.Now().Add(time.Hour), "127.0.0.1")
	open, secure := newNode(t), newGuardedNode(t)
	secure.Replace("GET /v1/cluster", func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprintf(w, `{"log":%q,"leader":"n1","members":[{"id":"n1","http":%q,"alive":true,"role":"leader"},{"id":"n2","http":"unix:/run/other.sock","alive":true}]}`, memserver.LogID, open.URL)
	})
	node := serveTLS(t, secure, shown)
	c := newClient(t, func(c *client.Config) { c.Token, c.CA, c.Fixed = secure.token, ca, false }, node)
	askAll(t, c, node)
	if asked := open.Requests(""); len(asked) > 0 {
		t.Errorf("requests without TLS: %q", asked)
	}
	if all := testhook.Of(c).Nodes(); !slices.Equal(all, []string{node}) {
		t.Errorf("it knows %q", all)
	}
}

package server

import (
	"crypto/tls"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"

	"cairn/internal/testutil/socketdir"
	"cairn/internal/testutil/testnode"
)

// The health check connects as the node's settings specify, and reports why a node is not ready.
func TestCheck(t *testing.T) {
	ready := true
	handler := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if !ready || r.URL.Path != "/readyz" || r.Host != "localhost" { // the only host name that is always accepted on loopback
			w.WriteHeader(http.StatusServiceUnavailable)
			_, _ = io.WriteString(w, `{"detail":"it has no leader"}`)
		}
	})
	plain, secure, socket := httptest.NewServer(handler), httptest.NewTLSServer(handler), httptest.NewUnstartedServer(handler)
	path := filepath.Join(socketdir.New(t), "http.sock")
	l, err := net.Listen("unix", path)
	if err != nil {
		t.Fatal(err)
	}
	if err := socket.Listener.Close(); err != nil {
		t.Fatal(err)
	}
	socket.Listener = l
	socket.Start()
	_, port, err := net.SplitHostPort(plain.Listener.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	for name, c := range map[string]Config{
		"address": {HTTP: plain.Listener.Addr().String()}, "every address": {HTTP: "0.0.0.0:" + port},
		"TLS": {HTTP: secure.Listener.Addr().String(), TLSCert: "node.crt"}, "socket": {HTTP: "unix:" + path},
	} {
		ready = true
		if err := check(t.Context(), &c); err != nil {
			t.Errorf("%s: %v", name, err)
		}
		ready = false
		if err := check(t.Context(), &c); err == nil || !strings.Contains(err.Error(), "it has no leader") {
			t.Errorf("%s, not ready: %v", name, err)
		}
	}
	if err := check(t.Context(), &Config{HTTP: testnode.FreeAddress(t)}); err == nil || !strings.Contains(err.Error(), "no node responds") {
		t.Errorf("nobody there: %v", err)
	}
	for _, s := range []*httptest.Server{plain, secure, socket} {
		s.Close()
	}
	cmd, err := parseCommand([]string{"-check", "-http", "127.0.0.1:9001"}, environment())
	if err != nil || !cmd.check || cmd.config.HTTP != "127.0.0.1:9001" {
		t.Errorf("-check and another flag: %+v, %v", cmd, err)
	}
}

// The health check fails for a ready node whose client or peer certificate has expired.
func TestCheck_ExpiredCertificate(t *testing.T) {
	var crt, key []byte
	synctest.Test(t, func(t *testing.T) { crt, key = pair(t, 1) }) // virtual time starts in the year 2000
	expired, err := tls.X509KeyPair(crt, key)
	if err != nil {
		t.Fatal(err)
	}
	ready := http.HandlerFunc(func(http.ResponseWriter, *http.Request) {})
	plain, secure := httptest.NewServer(ready), httptest.NewUnstartedServer(ready)
	secure.TLS = &tls.Config{Certificates: []tls.Certificate{expired}}
	secure.StartTLS()
	defer plain.Close()
	defer secure.Close()

	forClients, forNodes := Config{HTTP: secure.Listener.Addr().String(), TLSCert: "node.crt"}, Config{HTTP: plain.Listener.Addr().String()}
	file := put(t, filepath.Join(t.TempDir(), "pem"), append(crt, key...))
	forNodes.Cluster.Certificates.Cert, forNodes.Cluster.Certificates.Key = file, file
	for flag, c := range map[string]*Config{"-tls-cert": &forClients, "-node-cert": &forNodes} {
		if err := check(t.Context(), c); err == nil || !strings.Contains(err.Error(), "has expired at 2000-01-01") || !strings.Contains(err.Error(), flag) {
			t.Errorf("%s: %v", flag, err)
		}
	}
	crt, key = pair(t, 2)
	put(t, file, append(crt, key...))
	if err := check(t.Context(), &forNodes); err != nil {
		t.Errorf("renewed: %v", err)
	}
}

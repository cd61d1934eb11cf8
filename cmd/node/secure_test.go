package main

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"cairn/internal/testutil/eventually"
	"cairn/internal/testutil/socketdir"
)

// A node can serve and advertise HTTPS. It can also serve on a Unix socket, even one left behind by a killed process.
func TestProcess_TLSAndUnixSocket(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 1)
	p := c.nodes[0]
	dir := t.TempDir()
	for _, args := range [][]string{{"cert", "ca", "--dir", dir}, {"cert", "node", "127.0.0.1", "--dir", dir}} {
		if out, ok := p.cairn(args...); !ok {
			t.Fatal(out)
		}
	}
	authority, err := os.ReadFile(filepath.Join(dir, "ca.crt"))
	must(t, err)
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(authority)
	path := filepath.Join(socketdir.New(t), "s")
	transport := &http.Transport{TLSClientConfig: &tls.Config{RootCAs: roots}}
	local := &http.Transport{DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "unix", path)
	}}
	defer transport.CloseIdleConnections()
	defer local.CloseIdleConnections()

	p.start("-tls-cert", filepath.Join(dir, "127.0.0.1.crt"), "-tls-key", filepath.Join(dir, "127.0.0.1.key"))
	waitAnswer(t, p, transport, "https://"+p.http+"/v1/cluster", `"http":"https://`+p.http+`"`)
	waitAnswer(t, p, transport, "https://"+p.http+"/metrics", "\ncairn_certificate_expiry_timestamp_seconds 1")
	p.kill()
	for range 2 {
		p.start("-http", "unix:"+path)
		waitAnswer(t, p, local, "http://localhost/v1/cluster", `"http":"unix:`+path+`"`)
		p.kill()
	}
}

// waitAnswer polls url until the response contains want.
func waitAnswer(t *testing.T, p *process, transport *http.Transport, url, want string) {
	t.Helper()
	last := ""
	eventually.TrueOr(t, func() bool {
		resp, err := (&http.Client{Transport: transport}).Get(url)
		if err != nil {
			last = err.Error()
			return false
		}
		defer resp.Body.Close()
		b, err := io.ReadAll(resp.Body)
		last = string(b)
		return err == nil && strings.Contains(last, want)
	}, func() string { return p.name + " says " + last + "\n" + tail(p.out()) })
}

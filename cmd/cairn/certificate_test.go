package main

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"cairn/cmd/cairn/cli"
)

// try runs a command and returns its exit code and output.
func try(t *testing.T, args ...string) (code int, out, errs string) {
	t.Helper()
	var stdout, stderr bytes.Buffer
	code = cli.Report(run(t.Context(), args, strings.NewReader("token-of-stdin\n"), &stdout, &stderr), &stderr)
	return code, stdout.String(), withoutStalls(stderr.String())
}

func must(t *testing.T, args ...string) string {
	t.Helper()
	code, out, errs := try(t, args...)
	if code != 0 {
		t.Fatalf("%q: exit %d, %s", args, code, errs)
	}
	return out
}

func mode(t *testing.T, path string) os.FileMode {
	t.Helper()
	info, err := os.Stat(path)
	if err != nil {
		t.Fatal(err)
	}
	return info.Mode().Perm()
}

// The ca and node commands create certificates that are valid for every given name, and overwrite nothing.
func TestCert(t *testing.T) {
	t.Parallel()
	dir := filepath.Join(t.TempDir())
	in := func(name string) string { return filepath.Join(dir, name) }
	if code, _, errs := try(t, "cert", "node", "a", "--dir", dir); code != cli.ExitError || !strings.Contains(errs, "make one with 'cairn cert ca'") {
		t.Errorf("without an authority: exit %d, %s", code, errs)
	}
	if out := must(t, "cert", "ca", "--dir", dir, "-o", "text"); !strings.Contains(out, "cairn cert node ") {
		t.Errorf("no next line in %s", out)
	}
	out := must(t, "cert", "node", "bücher.example", "10.0.0.1", "cairn_node-1", "*.pods.example", "--dir", dir, "-o", "text")
	for _, next := range []string{"cairn-node -http ", " -tls-cert ", "cairn cluster status --node https://", "--cacert "} {
		if !strings.Contains(out, next) {
			t.Errorf("no %q in %s", next, out)
		}
	}
	if mode(t, in("ca.key")) != 0o600 || mode(t, in("xn--bcher-kva.example.key")) != 0o600 || mode(t, in("ca.crt")) != 0o644 {
		t.Error("the files have other rights than they should")
	}
	ca, err := os.ReadFile(in("ca.crt"))
	if err != nil {
		t.Fatal(err)
	}
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM(ca)
	load := func() tls.Certificate {
		pair, err := tls.LoadX509KeyPair(in("xn--bcher-kva.example.crt"), in("xn--bcher-kva.example.key"))
		if err != nil {
			t.Fatal(err)
		}
		return pair
	}
	first := load()
	for _, name := range []string{"xn--bcher-kva.example", "10.0.0.1", "cairn_node-1", "x.pods.example", "localhost", "127.0.0.1", "::1"} {
		if _, err := first.Leaf.Verify(x509.VerifyOptions{Roots: roots, DNSName: name}); err != nil {
			t.Errorf("%s: %v", name, err)
		}
	}
	if days := time.Until(first.Leaf.NotAfter).Hours() / 24; days > 825 {
		t.Errorf("it holds for %.0f days, which Apple's systems refuse", days)
	}
	for _, again := range [][]string{{"cert", "ca"}, {"cert", "node", "bücher.example"}} {
		if code, _, errs := try(t, append(again, "--dir", dir)...); code != cli.ExitError || !strings.Contains(errs, "exists already") {
			t.Errorf("%q again: exit %d, %s", again, code, errs)
		}
	}
	if out := must(t, "cert", "node", "bücher.example", "--dir", dir, "--renew", "-o", "text"); !strings.Contains(out, "the node reloads them without a restart") || strings.Contains(out, "start the node") {
		t.Errorf("it was renewed, and the next step is %s", out)
	}
	if second := load(); second.Leaf.Equal(first.Leaf) {
		t.Error("it was not renewed")
	}
	for _, name := range []string{"https://a", "10.0.0.1:7070", "a:7070", "a b", "a,b", "", "*", "a/../b"} {
		if code, _, errs := try(t, "cert", "node", name, "--dir", dir); code != cli.ExitUsage || !strings.Contains(errs, "without scheme and port") {
			t.Errorf("%q: exit %d, %s", name, code, errs)
		}
	}
}

// The CLI connects with the CA from 'cairn cert', and with a token that does not appear in the process list. Without the CA,
// it fails immediately.
func TestRun_HTTPS(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	must(t, "cert", "ca", "--dir", dir)
	must(t, "cert", "node", "localhost", "--dir", dir)
	pair, err := tls.LoadX509KeyPair(filepath.Join(dir, "localhost.crt"), filepath.Join(dir, "localhost.key"))
	if err != nil {
		t.Fatal(err)
	}
	var asked string
	s := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		asked = r.Header.Get("Authorization")
		if asked == "" {
			fail(w, http.StatusUnauthorized, "unauthenticated", "this cluster asks who calls", "")
			return
		}
		fmt.Fprint(w, `{"log":"log-1","leader":"n","members":[]}`)
	}))
	s.TLS = &tls.Config{Certificates: []tls.Certificate{pair}}
	s.StartTLS()
	defer s.Close()
	ca := filepath.Join(dir, "ca.crt")
	if out := must(t, "cluster", "status", "--node", s.URL, "--ca", ca, "--token-file", "-"); !strings.Contains(out, "log-1") || asked != "Bearer token-of-stdin" {
		t.Errorf("got %s as %q", out, asked)
	}
	for _, tt := range []struct{ node, ca, want string }{
		{s.URL, ca, "asks who calls; pass your token with --token-file, CAIRN_TOKEN or a context"},
		{s.URL, "", "authority that is not trusted here; name that authority with --ca FILE"},
		{s.URL + ",unix:" + filepath.Join(dir, "nobody"), "", "authority that is not trusted here"},
		{strings.Replace(s.URL, "https:", "http:", 1), "", "speaks HTTPS; write https://"},
		{s.URL, filepath.Join(dir, "ca.key"), "contains no certificate; use a file like ca.crt"},
		{s.URL, filepath.Join(dir, "none.crt"), "no such file"},
	} {
		args := []string{"cluster", "status", "--node", tt.node, "--timeout", "10m"} // the command must fail long before this timeout
		if tt.ca != "" {
			args = append(args, "--ca", tt.ca)
		}
		if code, _, errs := try(t, args...); code != cli.ExitError || !strings.Contains(errs, tt.want) || strings.Count(errs, "\n") != 1 {
			t.Errorf("%q: exit %d, %s", args, code, errs)
		}
	}
}

package monitoring

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/common/model"
	"github.com/prometheus/prometheus/model/labels"
	"github.com/prometheus/prometheus/promql/parser"

	"cairn/internal/testutil/testbin"
	"cairn/internal/testutil/testnode"
)

// runningNode is a real single-node cluster. It serves HTTPS, because some metrics are exported only then.
type runningNode struct {
	t    *testing.T
	url  string
	http *http.Client
}

func startNode(t *testing.T) *runningNode {
	t.Helper()
	// Reuse the certificate of package httptest for the node, and the client that trusts it.
	trusted := httptest.NewTLSServer(nil)
	t.Cleanup(trusted.Close)
	certificate := filepath.Join(t.TempDir(), "node.pem")
	if err := os.WriteFile(certificate, encode(t, &trusted.TLS.Certificates[0]), 0o600); err != nil {
		t.Fatal(err)
	}
	t.Setenv("CAIRN_TLS_CERT", certificate)
	secret := filepath.Join(t.TempDir(), "secret")
	if err := os.WriteFile(secret, []byte("a secret for this test alone"), 0o600); err != nil {
		t.Fatal(err)
	}
	t.Setenv("CAIRN_SECRET_FILE", secret)
	n := &runningNode{t, testnode.Start(t), trusted.Client()}

	// Some metrics are exported only if a token has an expiry time.
	program := filepath.Join(t.TempDir(), "cairn")
	if err := testbin.Cairn(program); err != nil {
		t.Fatal(err)
	}
	create := exec.CommandContext(t.Context(), program, "token", "create", "shop", "--read", "a-*", "--expires", "90d", "--node", n.url, "--ca", certificate, "--secret-file", secret)
	if out, err := create.CombinedOutput(); err != nil {
		t.Fatalf("create a token: %v\n%s", err, out)
	}
	return n
}

func encode(t *testing.T, c *tls.Certificate) []byte {
	t.Helper()
	key, err := x509.MarshalPKCS8PrivateKey(c.PrivateKey)
	if err != nil {
		t.Fatal(err)
	}
	file := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: c.Certificate[0]})
	return append(file, pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: key})...)
}

// await polls until done returns true, for at most a minute.
func (n *runningNode) await(what string, done func() bool) {
	n.t.Helper()
	for deadline := time.Now().Add(time.Minute); !done(); time.Sleep(20 * time.Millisecond) {
		if time.Now().After(deadline) {
			n.t.Fatalf("waited a minute until %s", what)
		}
	}
}

// try sends a request; the status is 0 when there is no answer.
func (n *runningNode) try(method, path, body string) (status int, answer string) {
	req, err := http.NewRequestWithContext(n.t.Context(), method, n.url+path, strings.NewReader(body))
	if err != nil {
		n.t.Fatal(err)
	}
	req.Header.Set("Content-Type", "application/json")
	resp, err := n.http.Do(req)
	if err != nil {
		return 0, err.Error()
	}
	defer resp.Body.Close()
	b, err := io.ReadAll(resp.Body)
	if err != nil {
		return 0, err.Error()
	}
	return resp.StatusCode, string(b)
}

func (n *runningNode) must(method, path, body string) string {
	n.t.Helper()
	status, answer := n.try(method, path, body)
	if status/100 != 2 {
		n.t.Fatalf("%s %s: %d %s", method, path, status, answer)
	}
	return answer
}

// series holds the label sets of the series in /metrics, by metric name.
type series map[string][]labels.Labels

func (n *runningNode) series() series {
	n.t.Helper()
	all := series{}
	promql := parser.NewParser(parser.Options{})
	for line := range strings.Lines(n.must(http.MethodGet, "/metrics", "")) {
		if strings.HasPrefix(line, "#") {
			continue
		}
		one, err := promql.ParseMetric(line[:strings.LastIndex(line, " ")])
		if err != nil {
			n.t.Fatalf("%s: %v", line, err)
		}
		all[one.Get(model.MetricNameLabel)] = append(all[one.Get(model.MetricNameLabel)], one)
	}
	return all
}

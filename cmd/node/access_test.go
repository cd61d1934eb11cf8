package main

import (
	"crypto/rand"
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"cairn/client"
	"cairn/fsm/access"
	"cairn/internal/testutil/eventually"
	"cairn/internal/testutil/sample"
)

// asOperator sends a request with an operator token, which is derived from the cluster secret.
func (p *process) asOperator(o *access.Operator, method, path, body string) answer {
	p.t.Helper()
	return p.with(o.Token(time.Now()), method, path, body)
}

// with calls a node with a token.
func (p *process) with(token, method, path, body string) answer {
	p.t.Helper()
	return p.insist(method, path, body, "Authorization", "Bearer "+token, "Content-Type", "application/json", "Idempotency-Key", rand.Text())
}

// Starting one node with -auth enables authentication on all nodes, including those that join or restart without the flag.
// Requests between nodes keep working.
func TestProcess_Auth(t *testing.T) {
	sample.Long(t)
	t.Parallel()
	secret := filepath.Join(t.TempDir(), "secret")
	if err := os.WriteFile(secret, []byte("a secret for tests alone"), 0o600); err != nil {
		t.Fatal(err)
	}
	operator, err := access.NewOperator([]byte("a secret for tests alone"))
	if err != nil {
		t.Fatal(err)
	}
	c := newCluster(t, 3, append([]string{"-secret-file", secret}, small...)...)
	c.nodes[0].start("-auth")
	c.nodes[1].start()
	c.nodes[2].start()
	c.ready()
	asks := func(p *process) {
		t.Helper()
		eventually.TrueOr(t, func() bool { a, err := p.get("/v1/events"); return err == nil && a.status == http.StatusUnauthorized },
			func() string { return p.name + " asks nobody for a token" })
	}
	for _, p := range c.nodes {
		asks(p)
	}

	var made struct{ Token string }
	a := c.nodes[1].asOperator(operator, "POST", "/v1/tokens", `{"name":"billing","append":["invoice-*"],"projections":["sums"]}`)
	if err := json.Unmarshal(a.body, &made); err != nil || a.status != http.StatusCreated {
		t.Fatalf("create a token: %s, %v", a, err)
	}
	definition := `{"match":{"category":"invoice"},"init":{"n":0},"when":{"T":"{'n': state.n + 1, 'size': size(event.data)}"},"guards":{"T":[{"rule":"state.n < 1000"}]}}`
	if a := c.nodes[2].asOperator(operator, "PUT", "/v1/projections/sums", definition); a.status >= 300 {
		t.Fatalf("define a projection: %s", a)
	}
	event := `{"type":"T","data":"` + strings.Repeat("x", 8<<10) + `"}`
	for i := range 200 {
		if a := c.nodes[i%3].with(made.Token, "POST", "/v1/streams/invoice-1/events", event); a.status >= 300 {
			t.Fatalf("append: %s", a)
		}
	}
	// Any token can read the last position, which subscribers need as a starting point.
	reader, err := client.New(client.Config{Nodes: []string{c.nodes[0].http}, Token: made.Token})
	must(t, err)
	defer reader.Close()
	if position, _, err := reader.Position(t.Context()); err != nil || position < 200 {
		t.Errorf("the last position is %d, %v", position, err)
	}
	eventually.True(t, "the projection does not go live", func() bool {
		return strings.Contains(c.nodes[0].with(made.Token, "GET", "/v1/projections/sums", "").String(), `"state":"live"`)
	})

	// Registering a schema makes the nodes rebuild the projection, which they must be able to do without a token.
	const schema = `{"schema":{"type":"string"},"upcast":"data + 'y'","examples":[{"old":"x","new":"xy"}]}`
	if a := c.nodes[2].asOperator(operator, "PUT", "/v1/types/T/schemas/1", schema); a.status >= 300 {
		t.Fatalf("register a schema: %s", a)
	}
	eventually.True(t, "the schema does not come into force", func() bool {
		types := c.nodes[0].asOperator(operator, "GET", "/v1/types", "").String()
		return strings.Contains(types, `"newest":1`) && !strings.Contains(types, "pending")
	})
	for stream, requested := range map[string]int{"$projections": 1, "$types": 2} { // staging a schema takes two events
		a := c.nodes[0].asOperator(operator, "GET", "/v1/streams/"+stream+"/events", "")
		if events := strings.Count(a.String(), `"position":`); events <= requested || strings.Count(a.String(), `"by":"operator"`) != requested {
			t.Errorf("%s: the operator asked for %d of these events, the nodes appended the others: %s", stream, requested, a)
		}
	}

	// The backup permission alone is enough to make a backup.
	a = c.nodes[0].asOperator(operator, "POST", "/v1/tokens", `{"name":"nightly","backup":true}`)
	nightly := made
	if err := json.Unmarshal(a.body, &nightly); err != nil || a.status != http.StatusCreated {
		t.Fatalf("create a token: %s, %v", a, err)
	}
	if out, ok := c.nodes[0].cairn("backup", filepath.Join(t.TempDir(), "backup"), "--token", nightly.Token); !ok || strings.Contains(out, "could record") {
		t.Errorf("backup: %s", out)
	}

	late := c.add()
	late.start()
	late.waitReady()
	asks(late)
	if a := late.asOperator(operator, "GET", "/v1/streams/invoice-1/events/200", ""); !strings.Contains(a.String(), `"by":"billing"`) {
		t.Errorf("the last event, at a node that joined later: %.200s", a)
	}
	late.waitLine("open to clients that have a token")

	c.nodes[0].stop()
	c.nodes[0].start() // without -auth
	c.ready()
	asks(c.nodes[0])
	for i, p := range c.nodes[:3] { // followers forward the request to the leader
		if a := p.asOperator(operator, "PUT", "/v1/cluster/size", fmt.Sprintf(`{"size":%d}`, 5-i)); a.status != http.StatusNoContent {
			t.Fatalf("resize: %s", a)
		}
	}
	if a := c.nodes[0].asOperator(operator, "GET", "/v1/streams/$members/events", ""); strings.Count(a.String(), `"by":"operator"`) != 3 {
		t.Errorf("who has changed the size: %s", a)
	}
	if a := c.nodes[0].asOperator(operator, "DELETE", "/v1/tokens/billing", ""); a.status != http.StatusNoContent {
		t.Fatalf("revoke: %s", a)
	}
	for _, p := range c.nodes[:3] {
		if a := p.with(made.Token, "POST", "/v1/streams/invoice-1/events", event); a.problem() != "unauthenticated" {
			t.Errorf("%s takes a revoked token: %s", p.name, a)
		}
	}
}

package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"cairn/client"
	"cairn/client/process"
	"cairn/event"
	"cairn/internal/testutil/eventually"
	"cairn/server/node/nodetest"
)

// addressBook is a workflow whose step stores the address of its tenant, and which then waits.
func addressBook(name, key, begins string) process.Definition {
	return process.Definition{Name: name, Key: key, Begins: begins, Hears: []string{"Done"}, Run: func(p *process.Process) error {
		_, err := process.Do(p, "Addressed", func(context.Context, *process.Step) (string, error) {
			tenant, _, _ := strings.Cut(strings.TrimPrefix(p.Begun.Tags[0], key+":"), ".")
			return "SECRET-" + tenant + "-address", nil
		})
		if err == nil {
			p.WaitFor(time.Hour, "Done")
		}
		return err
	}}
}

// startTenants gives acme and globex each a waiting workflow, a cancelled one, one whose stream is deleted, one that an
// event of a shared stream has started, and one whose definition is deleted.
func startTenants(n *processNode) {
	t := n.t
	n.succeeds(t, `{"schema":{"type":"object","required":["amount"]}}`, "schema", "put", "Paid", "1", "-f", "-")
	n.succeeds(t, `{"name":"addresses","match":{"types":["Addressed"]},"key":"event.tags[0]","when":{"*":"{'address': event.data}"}}`, "projection", "apply", "-f", "-")
	n.work(addressBook("job", "job", "Opened"))
	stopRetired := n.work(addressBook("retired", "visit", "Visited"))
	for _, tenant := range []string{"acme", "globex"} {
		n.says("append "+tenant+".till --type Paid --data", `{"amount":1,"by":"SECRET-`+tenant+`-payer"}`)
		for id, stream := range map[string]string{".1": tenant + ".job-1", ".2": tenant + ".job-2", ".3": tenant + ".job-3", ".4": "inbox"} {
			n.add(stream, "Opened", "job:"+tenant+id)
			n.soon("workflow list job", "job:"+tenant+id, "waits for Done")
		}
		n.says("workflow cancel job job:"+tenant+".2 --reason", "SECRET-"+tenant+"-reason")
		n.soon("read job-"+tenant+".2", "job.Ended")
		n.says("delete job-" + tenant + ".3 --yes")
		n.add(tenant+".visit-1", "Visited", "visit:"+tenant+".1")
		n.soon("workflow list retired", "visit:"+tenant+".1", "waits for Done")
	}
	stopRetired()
	if err := n.client.DeleteGroup(t.Context(), "retired"); err != nil {
		t.Fatal(err)
	}
}

func TestOffboard_NoByteIsLeft(t *testing.T) {
	t.Parallel()
	node := nodetest.Start(t, "n1", nodetest.OnFiles)
	eventually.True(t, "a leader", func() bool { return node.Cluster().Ready() == nil })
	c, err := client.New(client.Config{Nodes: []string{node.URL()}, Fixed: true})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.Close() })
	n := &processNode{testNode: &testNode{url: node.URL()}, t: t, client: c}
	startTenants(n)

	plan := n.says("offboard acme. --dry-run")
	n.expect(plan, "5 streams and 4 workflow streams will be deleted")
	n.expect(plan, "cairn erase --tag job:acme.4 --dry-run")
	out, _ := n.succeeds(t, "", "offboard", "acme.", "--reason", "r", "--yes")
	var done struct{ Erasure client.Erasure }
	if err := json.Unmarshal([]byte(out), &done); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	node.AwaitGone(done.Erasure.ID, 1)
	nodetest.ExpectNowhere(t, node.Options.Dir, "SECRET-acme")

	n.expect(n.says("erase --tag job:acme.4 --dry-run"), "1 event with") // the event in the shared stream
	n.expectNo(n.says("streams"), "acme.")
	n.expectNo(n.says("timer list"), "acme.")
	n.expect(n.says("read job"), "SECRET-globex-reason")
	if got := strings.Count(n.says("projection rows addresses"), "SECRET-globex-address"); got != 5 {
		t.Errorf("globex has %d addresses, want 5", got)
	}

	for _, tag := range []string{"job:acme.1", "job:acme.2", "job:acme.3", "job:acme.4"} {
		n.add("acme.job-1", "Opened", tag)
		n.soon("workflow list job", tag, "waits for Done")
	}
}

func TestExport_TenantPlanFails(t *testing.T) {
	t.Parallel()
	for _, test := range []struct {
		status     int
		code       string
		isExpected bool
	}{
		{http.StatusBadRequest, "invalid-request", true},
		{http.StatusForbidden, "forbidden", true},
		{http.StatusRequestEntityTooLarge, "too-large", true},
		{http.StatusUnauthorized, "unauthenticated", false},
	} {
		n := newTestNode(t)
		n.Add(event.Event{Stream: "acme.order-1", Type: "Placed"})
		n.Replace("POST /v1/erasures", func(w http.ResponseWriter, _ *http.Request) { fail(w, test.status, test.code, "refused", "") })
		code, _, errs := n.run(t, "", "export", "--tenant", "acme.", "--timeout", "3s")
		if (code == 0) != test.isExpected || strings.Contains(errs, "omits any workflows") != test.isExpected {
			t.Errorf("%s: got exit %d and %q, want a warning only for an expected refusal", test.code, code, errs)
		}
	}
}

// A rate limit is temporary, so the export retries until it is interrupted, and never continues without the plan.
func TestExport_TenantPlanRateLimited(t *testing.T) {
	t.Parallel()
	n := newTestNode(t)
	n.Add(event.Event{Stream: "acme.order-1", Type: "Placed"})
	ctx, interrupt := context.WithCancel(t.Context())
	defer interrupt()
	var attempts atomic.Int32
	n.Replace("POST /v1/erasures", func(w http.ResponseWriter, _ *http.Request) {
		if attempts.Add(1) == 2 {
			interrupt()
		}
		fail(w, http.StatusTooManyRequests, "rate-limited", "refused", "")
	})

	var errs bytes.Buffer
	err := run(ctx, []string{"export", "--tenant", "acme.", "--node", n.url}, strings.NewReader(""), io.Discard, &errs)
	if err == nil || attempts.Load() != 2 || strings.Contains(errs.String(), "omits any workflows") {
		t.Errorf("got %v and %q after %d attempts, want an error and no warning after 2", err, &errs, attempts.Load())
	}
}

// newRekeyedWorkflow returns a node whose workflow "job" has had three keys. Under each key, acme and globex have a cancelled
// workflow. The history of acme's second one is deleted.
func newRekeyedWorkflow(t *testing.T) *processNode {
	n := newProcessNode(t)
	for i, key := range []string{"visit", "task", "job"} {
		if i > 0 {
			if err := n.client.DeleteGroup(t.Context(), "job"); err != nil {
				t.Fatal(err)
			}
		}
		n.says("workflow define job --begins Opened --key " + key)
		for _, tenant := range []string{"acme", "globex"} {
			id := fmt.Sprintf("%s.%d", tenant, i+1)
			tags := []string{key + ":" + id}
			n.Add(event.Event{Stream: "job-" + id, Type: "job.Begun", Tags: tags, Data: []byte(`{"state":"SECRET-` + id + `"}`)})
			n.Add(event.Event{Stream: "job", Type: "job.Woken", Tags: tags, Data: []byte(`{"cancel":"SECRET-` + id + `"}`)})
			n.Add(event.Event{Stream: "job-" + id, Type: "job.Ended", Tags: tags, Data: []byte(`{}`)})
		}
	}
	n.says("delete job-acme.2 --yes")
	return n
}

func TestExport_TenantEarlierKeys(t *testing.T) {
	t.Parallel()
	n := newRekeyedWorkflow(t)
	check := func(caller string) {
		t.Helper()
		exported, _ := n.succeeds(t, "", "export", "--tenant", "acme.")
		if wakes := strings.Count(exported, `"job.Woken"`); wakes != 3 || strings.Contains(exported, "globex") {
			t.Errorf("%s: got %d wake-ups, want only the 3 of acme:\n%s", caller, wakes, exported)
		}
	}
	check("admin")

	n.Replace("GET /v1/streams/{stream}/events", func(w http.ResponseWriter, _ *http.Request) {
		fail(w, http.StatusForbidden, "forbidden", "refused", "")
	})
	check("token that may not read system streams")
}

func TestOffboard_EarlierKeys(t *testing.T) {
	t.Parallel()
	n := newRekeyedWorkflow(t)
	n.says("offboard acme. --reason r --yes")
	exported := n.says("export")
	n.expectNo(exported, "SECRET-acme")
	if got := strings.Count(exported, "SECRET-globex"); got != 6 {
		t.Errorf("globex has %d payloads, want 6", got)
	}
}

// A command repeats the tags of its workflow's start event, which may name another tenant under an earlier key.
func TestOffboard_SparesCommandsOfOthers(t *testing.T) {
	t.Parallel()
	n := newRekeyedWorkflow(t)
	n.Add(event.Event{
		Stream: "job", Type: "job.Woken", Tags: []string{"visit:acme.1", "job:globex.4", "told-by:person"},
		Data: []byte(`{"cancel":"SECRET-globex.4"}`), Meta: []byte(`{"told":{"to":"cancel","process":"job:globex.4"}}`),
	})
	for tenant, want := range map[string]bool{"acme.": false, "globex.": true} {
		exported, _ := n.succeeds(t, "", "export", "--tenant", tenant)
		if got := strings.Contains(exported, "SECRET-globex.4"); got != want {
			t.Errorf("the export of %s has globex's command: %t, want %t", tenant, got, want)
		}
	}

	n.says("offboard acme. --reason r --yes")
	exported := n.says("export")
	n.expectNo(exported, "SECRET-acme")
	if got := strings.Count(exported, "SECRET-globex"); got != 7 {
		t.Errorf("globex has %d payloads, want 7", got)
	}
}

// An erasure removes the record of a command's workflow, but not its tags.
func TestExport_TenantOmitsErasedCommandsOfOthers(t *testing.T) {
	t.Parallel()
	n := newRekeyedWorkflow(t)
	n.Add(event.Event{
		Stream: "job", Type: "job.Woken", Tags: []string{"visit:acme.1", "job:globex.4", "told-by:person"},
		Data: []byte(`{"cancel":"why"}`), Meta: []byte(`{"told":{"to":"cancel","process":"job:globex.4"}}`),
	})
	n.says("offboard globex. --reason r --yes")
	exported, _ := n.succeeds(t, "", "export", "--tenant", "acme.")
	n.expectNo(exported, "globex")
}

// An instance keeps its stream when its definition gets another key, so it also keeps its commands.
func TestOffboard_CommandUnderEarlierKey(t *testing.T) {
	t.Parallel()
	n := newRekeyedWorkflow(t)
	n.Add(event.Event{Stream: "acme.visit-7", Type: "Opened", Tags: []string{"visit:7", "job:7"}, Data: []byte(`{}`)})
	n.Add(event.Event{
		Stream: "job", Type: "job.Woken", Tags: []string{"visit:7", "job:7", "told-by:person"},
		Data: []byte(`{"cancel":"SECRET-7"}`), Meta: []byte(`{"told":{"to":"cancel","process":"visit:7"}}`),
	})
	if exported, _ := n.succeeds(t, "", "export", "--tenant", "acme."); !strings.Contains(exported, "SECRET-7") {
		t.Errorf("the export lacks the command:\n%s", exported)
	}
	n.says("offboard acme. --reason r --yes")
	n.expectNo(n.says("export"), "SECRET-7")
}

// An import copies no definitions and no deleted histories, so only its wake-ups show that a workflow has existed.
func TestOffboard_ImportedWakeups(t *testing.T) {
	t.Parallel()
	source := newRekeyedWorkflow(t)
	for owner, partner := range map[string]string{"acme": "globex", "globex": "acme"} { // commands repeat the tags of the start event
		source.Add(event.Event{
			Stream: "job", Type: "job.Woken", Tags: []string{"partner:" + partner + ".1", "case:" + owner + ".4", "told-by:person"},
			Data: []byte(`{"cancel":"SECRET-` + owner + `.4"}`), Meta: []byte(`{"told":{"to":"cancel","process":"case:` + owner + `.4"}}`),
		})
	}
	exported := source.says("export")
	n := newProcessNode(t)
	for i := range 100 { // these precede the workflow's tags in the index, with and without a key
		n.Add(event.Event{Stream: "globex.other", Type: "Noted", Tags: []string{fmt.Sprint("a", i), fmt.Sprint("b:", i), fmt.Sprintf("c%d:", i)}})
	}
	n.succeeds(t, exported, "import", "-")
	if got := strings.Count(n.says("export"), "SECRET-acme.2"); got != 1 {
		t.Fatalf("the import has %d payloads of the deleted workflow, want only that of its wake-up", got)
	}

	n.says("offboard acme. --reason r --yes")
	exported = n.says("export")
	n.expectNo(exported, "SECRET-acme")
	if got := strings.Count(exported, "SECRET-globex"); got != 7 {
		t.Errorf("globex has %d payloads, want 7", got)
	}
}

// An export asks neither for the wake-ups of other tenants nor for the counts of expiry rules.
func TestExport_TenantSkipsOthers(t *testing.T) {
	t.Parallel()
	n := newProcessNode(t)
	n.add("job-acme.1", "job.Begun", "visit:acme.1")
	for _, tag := range []string{"job:globex.1", "job:acme.2", "visit:acme.1", "job:globex.2", "task:acme.3", "task:globex.3"} {
		n.add("job", "job.Woken", tag)
	}
	for _, rule := range []string{"acme.b --after 9d", "acme.a --after 9d", "acme.c --after 9d", "acme.b --after 2d"} {
		n.says("expire " + rule + " --yes")
	}
	if err := n.client.EndExpiry(t.Context(), "acme.c"); err != nil {
		t.Fatal(err)
	}

	target, err := url.Parse(n.url)
	if err != nil {
		t.Fatal(err)
	}
	proxy := httputil.NewSingleHostReverseProxy(target)
	proxy.Transport = &http.Transport{DisableKeepAlives: true}
	proxy.ModifyResponse = func(r *http.Response) error {
		body, err := io.ReadAll(r.Body)
		isCounted := r.Request.URL.Path == "/v1/expiry" && strings.Count(string(body), `"more":true`) != 2
		if isCounted || bytes.Contains(body, []byte("job:globex.2")) {
			t.Errorf("%s returned %s, want only what concerns acme", r.Request.URL, body)
		}
		err = errors.Join(err, r.Body.Close())
		r.Body = io.NopCloser(bytes.NewReader(body))
		return err
	}
	front := httptest.NewServer(proxy)
	defer front.Close()

	code, exported, notes := runAt(t, front.URL, "", "export", "--tenant", "acme.")
	if wakes := strings.Count(exported, `"job.Woken"`); code != 0 || wakes != 3 {
		t.Errorf("got exit %d and %d wake-ups, want 0 and 3:\n%s%s", code, wakes, exported, notes)
	}
	n.expect(notes, "cairn expire acme.a --after 9d")
	n.expect(notes, "cairn expire acme.b --after 2d")
	n.expectNo(notes, "acme.c")

	n.Replace("GET /v1/expiry", func(w http.ResponseWriter, r *http.Request) { // a node of release 0.8
		if r.URL.Query().Has("brief") {
			fail(w, http.StatusBadRequest, "invalid-request", "unknown parameter", "")
			return
		}
		_, _ = io.WriteString(w, `{"rules":[{"category":"acme.old","after":"1d","streams":0}],"held":false,"space":[]}`)
	})
	n.expect(n.says("export --tenant acme."), "cairn expire acme.old --after 1d")
}

func TestExport_Tenant(t *testing.T) {
	t.Parallel()
	n := newProcessNode(t)
	startTenants(n)
	n.add("globex.x-acme.1", "globex.x.Begun", "job:globex.9") // imitates a workflow of acme
	for _, name := range []string{"$x", ".", "..", "absent", "*"} {
		n.add("globex.y", name+".Begun", "job:globex.9")
		n.add("globex.y", name+".Woken", "job:globex.9")
	}
	n.succeeds(t, paidInCents, "schema", "put", "Paid", "2", "-f", "-")
	for _, category := range []string{"acme.session", "globex.session"} {
		if _, err := n.client.Expire(t.Context(), category, "30d"); err != nil {
			t.Fatal(err)
		}
	}
	n.expect(n.says("offboard acme. --dry-run"), "4 workflow streams")

	exported, notes := n.succeeds(t, "", "export", "--tenant", "acme.")
	n.expect(notes, "cairn expire acme.session --after 30d")
	n.expectNo(notes, "globex")
	for part, want := range map[string]int{"globex": 0, "SECRET-acme-payer": 1, "SECRET-acme-address": 4, `"cancel":"SECRET-acme-reason"`: 1, "schema-registered": 2} {
		if got := strings.Count(exported, part); got != want {
			t.Errorf("the export has %q %d times, want %d:\n%s", part, got, want, exported)
		}
	}
	data := filepath.Join(t.TempDir(), "data")
	n.succeeds(t, exported, "import", "--data", data)
	copied := n.ok(t, "", "export", "--full", "--data", data)
	if got, want := len(applicationEvents(t, copied)), len(applicationEvents(t, exported)); got != want {
		t.Errorf("the copy has %d events, want %d", got, want)
	}
	for _, source := range [][]string{nil, {"--data", data}} {
		prefixed := n.ok(t, "", append([]string{"export", "--full", "--prefix", "acme.till"}, source...)...)
		if got := strings.Count(prefixed, "\n"); got != 3 {
			t.Errorf("export %q has %d lines, want one event and two schemas:\n%s", source, got, prefixed)
		}
	}

	operator, err := n.cluster.Operator()
	if err != nil {
		t.Fatal(err)
	}
	admin := writeFile(t, "admin", operator.Token(time.Now()))
	create := func(args ...string) string {
		out, _ := n.succeeds(t, "", append([]string{"token", "create", "--token-file", admin}, args...)...)
		return writeFile(t, "token", out)
	}
	own, ordinary := create("acme", "--tenant", "acme."), create("reader", "--read", "acme.*")
	required, err := event.SystemCommand(event.StreamAccess, event.TypeAuthRequired, event.AuthRequired{})
	if err != nil {
		t.Fatal(err)
	}
	if o, err := n.ProposeSystem(t.Context(), required); err != nil || !o.OK() {
		t.Fatalf("require authentication: %+v, %v", o, err)
	}
	out, warnings := n.succeeds(t, "", "export", "--tenant", "acme.", "--token-file", own)
	n.expect(warnings, "omits the tenant's workflows")
	n.succeeds(t, out, "import", "--data", filepath.Join(t.TempDir(), "data"))
	_, warnings = n.succeeds(t, "", "export", "--full", "--prefix", "acme.", "--token-file", ordinary)
	n.expect(warnings, "omits the schemas")

	for _, args := range []string{"--tenant acme", "--tenant acme. --follow", "--tenant acme. --prefix a", "--tenant acme. a"} {
		if code, _, errs := n.run(t, "", strings.Fields("export "+args)...); code != 2 {
			t.Errorf("export %s: got exit %d, %s, want 2", args, code, errs)
		}
	}
}

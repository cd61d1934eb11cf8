package main

import (
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync"
	"testing"

	"cairn/cmd/cairn/events"
	"cairn/httpapi/memserver"
)

const fakeErasure = `{"id":"e-1","position":7,"time":"2026-01-02T03:04:05Z","events":2,"reason":"r","by":"b","caller":"officer","tag":"x:1","gone":false,
 "nodes":[{"node":"node-1","hidden":true,"projections":true,"released":true,"segments":true,"gone":true,
           "archive":{"place":"/b/log-2","gone":true,"earlier":[{"place":"/b/log-1","gone":false,"reason":"no right","common":1005,"last":1009}]}},
          {"node":"node-2","hidden":false,"projections":false,"released":false,"segments":false,"gone":false,"error":"it is away"}]}`

// newErasures returns a node that reports an unreachable peer, and a pointer to its last erasure request.
func newErasures(t *testing.T) (f *testNode, asked *string) {
	f, asked = newTestNode(t), new(string)
	f.Replace("POST /v1/erasures", func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Query().Get("dry_run") == "true" {
			fmt.Fprint(w, `{"events":2,"erased":1,"first":3,"last":9,"bytes":1234,"streams":1,"projections":["names"],"groups":["mailer"],"identifying":["ann@mail.test"],
 "changed":{"projection":"stock","key":"tea","before":{"left":3},"after":{"left":5}},
 "mixed":["order-1"],"related":["agent-7"],"stops":[{"projection":"orders","guarding":true,"key":"order-2","position":5,"reason":"no total"}]}`)
			return
		}
		body, _ := io.ReadAll(r.Body)
		*asked = string(body)
		w.WriteHeader(http.StatusAccepted)
		fmt.Fprint(w, fakeErasure)
	})
	f.Replace("GET /v1/erasures", func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, `{"erasures":[`+fakeErasure+`]}`) })
	f.Replace("GET /v1/erasures/{id}", func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, fakeErasure) })
	return f, asked
}

func TestErase(t *testing.T) {
	t.Parallel()
	f, asked := newErasures(t)
	out := f.ok(t, "", "erase", "--tag", "x:1", "--dry-run", "-o", "text")
	for _, want := range []string{"2 events", "positions 3 to 9", "1 event is erased already", "names", "ann@mail.test", "which stay: order-1", "stay as they are: agent-7",
		"will no longer reflect these events", "not handled all of these events: mailer", `tea of stock: now {"left":3}, afterwards {"left":5}`,
		"order-2 of orders, at position 5: no total; no further event is accepted"} {
		if !strings.Contains(out, want) {
			t.Errorf("a dry run says %q, not %q", out, want)
		}
	}
	if *asked != "" {
		t.Fatalf("a dry run erased %s", *asked)
	}
	if code, _, errs := f.run(t, "", "erase", "--tag", "x:1", "--reason", "r"); code != 1 || !strings.Contains(errs, "--yes") || *asked != "" {
		t.Errorf("without a terminal and --yes: %d %s, erased %s", code, errs, *asked)
	}
	if code, _, errs := f.run(t, "", "erase", "3", "9", "--reason", "r", "--by", "me", "--yes"); code != 0 || *asked != `{"positions":[3,9],"reason":"r","by":"me"}` {
		t.Errorf("%d %s, erased %s", code, errs, *asked)
	}
	if code, _, errs := f.run(t, "", "erase", "3", "--tag", "x:1", "--stream", "s", "--reason", "r", "--by", "me", "--yes"); code != 0 || !strings.Contains(errs, "in any stream") ||
		*asked != `{"positions":[3],"stream":"s","tag":"x:1","reason":"r","by":"me"}` {
		t.Errorf("all at once: %d %s, erased %s", code, errs, *asked)
	}
	if code, _, errs := f.run(t, "", "erase", "--tag", "x:1", "--tag", "x:2", "--stream", "s", "--stream", "t", "--reason", "r", "--by", "me", "--yes"); code != 0 ||
		!strings.Contains(errs, "all events of stream s, and all events of stream t, and all events with tag x:1 in any stream, and all events with tag x:2") ||
		*asked != `{"streams":["s","t"],"tags":["x:1","x:2"],"reason":"r","by":"me"}` {
		t.Errorf("two of each: %d %s, erased %s", code, errs, *asked)
	}
	n := newTestNode(t)
	n.ok(t, importLines(1, 3), "import")
	if code, _, errs := n.run(t, "", "erase", "2@before", "--reason", "r", "--yes"); code != 1 || !strings.HasSuffix(errs, "; nothing was erased\n") || strings.Contains(errs, "--from-start") {
		t.Errorf("a position of another log: %d %s", code, errs)
	}
	for _, args := range [][]string{{"2@a", "3@b", "--reason", "r"}, {"--tag", "x"}, {"--reason", "r"}, {"0", "--reason", "r"}, {"7", "--list", "--reason", "r"}, {"--status", "e-1", "--list"}} {
		if code, _, errs := f.run(t, "", append([]string{"erase"}, args...)...); code != 2 {
			t.Errorf("%v: %d %s", args, code, errs)
		}
	}
}

// watched is a writer that closes seen when text is written.
type watched struct {
	text string
	seen chan struct{}
	once sync.Once
}

func (s *watched) Write(b []byte) (int, error) {
	if strings.Contains(string(b), s.text) {
		s.once.Do(func() { close(s.seen) })
	}
	return len(b), nil
}

// If an erasure takes longer than --timeout, the command keeps waiting and reports its outcome.
func TestErase_OutlastsTimeout(t *testing.T) {
	f := newTestNode(t)
	says := &watched{text: "still waiting for the outcome", seen: make(chan struct{})}
	asked := 0
	f.Replace("POST /v1/erasures", func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Query().Get("dry_run") == "true" {
			fmt.Fprint(w, `{"events":2,"erased":0,"bytes":1,"streams":1}`)
			return
		}
		asked++
		select {
		case <-says.seen:
			w.WriteHeader(http.StatusAccepted)
			fmt.Fprint(w, fakeErasure)
		case <-r.Context().Done():
		}
	})
	var out strings.Builder
	args := []string{"erase", "--tag", "x:1", "--reason", "r", "--yes", "--timeout", "1s", "--node", f.URL, "-o", "text"}
	if err := run(t.Context(), args, strings.NewReader(""), &out, says); err != nil || asked != 1 || !strings.Contains(out.String(), "erased the data of 2 events") {
		t.Errorf("asked %d times: %v, %s", asked, err, out.String())
	}
}

// Without a leader, an erasure cannot progress, so the command fails after --timeout with the reason.
func TestErase_NoLeader(t *testing.T) {
	f := newTestNode(t)
	f.Replace("POST /v1/erasures", func(_ http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(io.Discard, r.Body)
		<-r.Context().Done()
	})
	f.Replace("GET /v1/cluster", func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprint(w, `{"node":"node-1","leader":"","members":[]}`)
	})
	var out, says strings.Builder
	args := []string{"erase", "--tag", "x:1", "--reason", "r", "--yes", "--timeout", "300ms", "--node", f.URL, "-o", "text"}
	if err := run(t.Context(), args, strings.NewReader(""), &out, &says); err == nil || !strings.Contains(err.Error(), "no leader") {
		t.Errorf("%v, %s", err, says.String())
	}
}

func TestErase_StatusAndCertificate(t *testing.T) {
	t.Parallel()
	f, _ := newErasures(t)
	if out := f.ok(t, "", "erase", "--status", "e-1", "-o", "text"); !strings.Contains(out, "gone from all files") || !strings.Contains(out, "it is away") {
		t.Errorf("status: %s", out)
	}
	if out := f.ok(t, "", "erase", "--list", "-o", "text"); !strings.Contains(out, "e-1") {
		t.Errorf("list: %s", out)
	}
	out := f.ok(t, "", "erase", "--certificate", "e-1")
	for _, want := range append([]string{"NOT COMPLETE", "e-1", "2026-01-02T03:04:05Z", "tag x:1", "officer", "archive /b/log-2: gone from all files",
		"archive /b/log-1, of another log: not yet: no right; not searched: events after position 1,005"}, events.NotCovered...) {
		if !strings.Contains(out, want) {
			t.Errorf("the statement lacks %q:\n%s", want, out)
		}
	}
}

// An erased event is imported as erased, so the stream keeps its versions and its compensation is accepted. An event that is
// erased at the destination is a duplicate, even if an older export still has its data.
func TestImport_Erased(t *testing.T) {
	t.Parallel()
	from, to := newTestNode(t), newTestNode(t)
	old := importLines(1, 1) + `{"type":"Paid","stream":"s","id":"a","tags":["x"],"data":{"amount":1}}` + "\n" +
		`{"type":"Refunded","stream":"s","id":"b","compensates":"a","data":{"amount":1}}` + "\n"
	for _, f := range []*testNode{from, to} {
		f.ok(t, `{"name":"sums","match":{"category":"s"},"when":{"Paid":"{'sum': event.data.amount}"},"guards":{"Paid":[{"rule":"event.data.amount > 0","message":"m"}]}}`,
			"projection", "apply", "-f", "-")
	}
	from.ok(t, old, "import")
	from.erase(t, "--tag", "x")
	exported := from.ok(t, "", "export")
	// Release 0.2 ignored the data and metadata of such a line.
	exported = strings.Replace(exported, `"data":null,"erased":true`, `"data":{"amount":1},"meta":{"by":"someone"},"erased":true`, 1)
	for _, want := range []string{`"appended":3,"duplicate":0`, `"appended":0,"duplicate":3`} {
		if code, out, errs := to.run(t, exported, "import"); code != 0 || !strings.Contains(out, want) {
			t.Fatalf("exit %d, %s%s", code, out, errs)
		}
	}
	moved := to.ok(t, "", "read", "s", "-o", "json")
	for _, want := range []string{`"version":1,`, `"id":"a"`, `"tags":["x"]`, `"data":null,"erased":true`, `"version":2,`, `"compensates":"a"`} {
		if !strings.Contains(moved, want) {
			t.Errorf("%s lacks %s", moved, want)
		}
	}
	if code, out, errs := to.run(t, old, "import"); code != 0 || !strings.Contains(out, `"appended":0,"duplicate":3`) {
		t.Errorf("an older export: exit %d, %s%s", code, out, errs)
	}
	other := strings.Replace(exported, `"type":"Paid"`, `"type":"Sold"`, 1)
	if code, _, errs := to.run(t, other, "import"); code != 1 || !strings.Contains(errs, "id") {
		t.Errorf("another event with the id of an erased one: exit %d, %s", code, errs)
	}
}

func TestErased_CommandsContinue(t *testing.T) {
	t.Parallel()
	f := newTestNode(t)
	f.ok(t, `{"name":"accounts","match":{"category":"account"},"when":{"Opened":"{'n': event.data.n}"}}`, "projection", "apply", "-f", "-")
	f.ok(t, `{"type":"Opened","stream":"account-1","id":"1","data":{"n":1}}`+"\n"+`{"type":"Opened","stream":"account-1","id":"2","data":{"n":2}}`, "import")
	f.erase(t, f.position("1"))
	for args, want := range map[string]string{
		"diff account-1 --from v1":                       `"changes":[{"path":"/n","new":2}]`,
		"diff account-1 --projection accounts --from v1": `"changes":[{"path":"/n","new":2}]`,
		"diff account-1 --from v1 --to v1":               `"changes":[]`,
	} {
		if got := f.ok(t, "", strings.Fields(args)...); !strings.Contains(got, want) {
			t.Errorf("%s: %s", args, got)
		}
	}
	if code, _, errs := f.run(t, "", "diff", "account-1", "--from", "v9"); code != 1 {
		t.Errorf("a version that does not exist: exit %d, %s", code, errs)
	}
	f.ok(t, `{"schema":{"type":"object"}}`, "schema", "put", "Opened", "1", "-f", "-")
	if code, out, errs := f.run(t, "", "schema", "check", "-o", "text"); code != 0 || !strings.Contains(out, "checked 1 event:") {
		t.Errorf("schema check: exit %d, %s%s", code, out, errs)
	}
}

func (n *testNode) erase(t *testing.T, what ...string) {
	t.Helper()
	if code, _, errs := n.run(t, "", append([]string{"erase", "--reason", "r", "--yes"}, what...)...); code != 0 {
		t.Fatalf("erase %s: exit %d, %s", what, code, errs)
	}
}

// position returns the position of the event with an id.
func (n *testNode) position(id string) string {
	for _, e := range n.events() {
		if e.ID == id {
			return fmt.Sprint(e.Position)
		}
	}
	return ""
}

// A position of the log before a restore is accepted if it is the same event in both.
func TestReceipt_PositionOfAncestorLog(t *testing.T) {
	t.Parallel()
	f := newTestNode(t)
	f.ok(t, importLines(1, 3), "import")
	f.Replace("GET /v1/cluster", func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprintf(w, `{"log":%q,"ancestors":[{"log":"before","position":3}],"leader":"node-1","members":[{"id":"node-1","http":%q,"role":"leader","alive":true}]}`, memserver.LogID, f.url)
	})
	for at, want := range map[string]int{"3": 0, "3@before": 0, "4@before": 1, "4@" + memserver.LogID: 0, "3@other": 1} {
		if code, out, errs := f.run(t, "", "receipt", at); code != want || (out == "") != (want != 0) {
			t.Errorf("receipt %s: exit %d, %s%s", at, code, out, errs)
		}
	}
}

// The result lists the remaining data, and --whole-streams leaves none.
func TestErase_WholeStreams(t *testing.T) {
	t.Parallel()
	n := newTestNode(t)
	n.ok(t, "", "append", "user-7", "--type", "Registered", "--tag", "user:7", "--data", "{}")
	n.ok(t, "", "append", "user-7", "--type", "Moved", "--data", `{"street":"Storgata"}`)
	erase := []string{"erase", "--tag", "user:7", "--reason", "r", "--yes", "-o", "text"}
	if code, out, errs := n.run(t, "", erase...); code != 0 || !strings.Contains(out, "which stay: user-7\n  --whole-streams") {
		t.Errorf("by the tag: %d %s %s", code, out, errs)
	}
	if code, out, errs := n.run(t, "", append(erase, "--whole-streams")...); code != 0 || strings.Contains(out, "stay") {
		t.Errorf("whole streams: %d %s %s", code, out, errs)
	}
	if out := n.ok(t, "", "read", "user-7"); strings.Contains(out, "Storgata") {
		t.Errorf("the street stays: %s", out)
	}
}

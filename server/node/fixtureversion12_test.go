package node_test

import (
	"bytes"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"slices"
	"strings"
	"testing"

	"cairn/client/api"
	"cairn/event"
	"cairn/internal/testutil/eventually"
	"cairn/server/node"
	"cairn/server/node/nodetest"
)

// version12InFixture stores the formats of cluster version 12 under names with a prefix: history, a release with an edition,
// conversions that edit their data, an answer key, and the command that starts a workflow.
func version12InFixture(t *testing.T, n *node.Node, prefix string) {
	t.Helper()
	f := fixtureAPI{t, n}
	named := strings.NewReplacer("@", prefix).Replace
	do := func(method, path, body string) { f.do(method, named(path), named(body)) }
	crates := func(version int, field string) string {
		return fmt.Sprintf(`{"kind":"projection","name":"@crates","definition":{"edition":2027,"schemas":{"@weighed":%d},
			"match":{"category":"@crate"},"key":"event.type","init":{"sum":0,"past":0},"guards":{"*":[{"rule":"state.sum >= 0"}]},
			"when":{"*":"{'sum': state.sum + event.data.%s, 'past': state.past + (event.history ? 1 : 0), 'by': event.data.by}"}}}`, version, field)
	}

	do("POST", "/v1/releases", `{"edition":2027,"steps":[{"kind":"schema","name":"@weighed","number":1,"definition":{"schema":{}}},`+crates(1, "kg")+`]}`)
	do("PUT", "/v1/groups/@news", `{"match":{"category":"@crate"}}`)
	do("PUT", "/v1/groups/@past", `{"match":{"category":"@crate"},"history":true}`)
	do("POST", "/v1/streams/@crate-1/events", `{"type":"@weighed","tags":["crate:1"],"data":{"kg":2,"by":"ann"},"history":true}`)
	do("POST", "/v1/streams/@crate-1/events", `{"type":"@weighed","data":{"kg":3,"by":"bo"}}`)
	do("POST", "/v1/streams/@label-1/events", `{"type":"labelled","data":"secret","history":true}`)
	eraseInFixture(t, n, named("@label-1"))
	do("PUT", "/v1/processes/@ship", `{"key":"crate","begins":"@weighed"}`)
	do("POST", "/v1/processes/@ship/start", `{"process":"crate:1"}`)
	do("POST", "/v1/releases", `{"edition":2027,"accept":["@crates"],"steps":[{"kind":"schema","name":"@weighed","number":2,"definition":{
		"schema":{},"renamed":"@measured","upcast":"data.with({'g': data.kg * 1000}).without('kg')","downcast":"data.with({'kg': data.g / 1000}).without('g')",
		"examples":[{"old":{"kg":1},"new":{"g":1000}}]}},`+crates(2, "g")+`]}`)
	f.wantAnswer(prefix, named("@answer-1"), http.StatusCreated, "")
	f.wantAnswer(prefix, named("@answer-2"), http.StatusConflict, api.CodeIDReused)
}

// reduceInFixture truncates a stream, for which the log retains the fields of the stream's row and of a total. It then deletes
// the stream, after which the leader keeps only the field of the total.
func reduceInFixture(t *testing.T, n *node.Node) {
	t.Helper()
	f := fixtureAPI{t, n}
	f.do("POST", "/v1/releases", `{"steps":[
		{"kind":"projection","name":"callers","definition":{"match":{"category":"call"},"when":{"CallEnded":"{'caller': event.data.caller}"}}},
		{"kind":"projection","name":"minutes","definition":{"match":{"category":"call"},"key":"'all'","init":{"n":0},
			"when":{"CallEnded":"{'n': state.n + event.data.minutes}"}}}]}`)
	eventually.True(t, "the projections to be live", func() bool {
		live, _ := n.Machine().Catalog().Find("minutes")
		return live != nil
	})
	f.do("POST", "/v1/streams/call-1/events", `{"type":"CallEnded","data":{"minutes":12,"caller":"ann"}}`)
	f.do("POST", "/v1/streams/call-1/events", `{"type":"CallRated","data":{}}`)
	lastErasure := n.Machine().Erasures().NewestPosition()
	_, beforeTruncation := n.Machine().Applied()

	f.do("DELETE", "/v1/streams/call-1?before=2", "")
	eventually.True(t, "the truncation's wipe permit", func() bool {
		v := n.Machine().View(0)
		defer v.Close()
		return v.Deletions.LastPermitPosition() > beforeTruncation
	})
	f.do("DELETE", "/v1/streams/call-1", "")
	eventually.True(t, "the erasure of the larger extract", func() bool {
		position := n.Machine().Erasures().NewestPosition()
		return position > lastErasure && n.Machine().Storage().WipedPosition() >= position
	})
}

// The rows of a fixture do not depend on these two fields, so opening it does not show that they still decode.
func TestFixture_ReductionDecodes(t *testing.T) {
	golden, err := os.ReadFile("testdata/fixture-25.ndjson")
	if err != nil {
		t.Fatal(err)
	}
	decode := func(position int, data any) {
		t.Helper()
		for line := range bytes.Lines(golden) {
			if !bytes.HasPrefix(line, fmt.Appendf(nil, `{"position":%d,`, position)) {
				continue
			}
			if err := json.Unmarshal(line, &struct{ Data any }{data}); err != nil {
				t.Fatal(err)
			}
		}
	}
	var extraction event.EventsExtracted
	decode(326, &extraction)
	if extraction.Through != 325 {
		t.Errorf("the extracts suffice through position %d, want 325", extraction.Through)
	}
	var erasure event.PayloadsErased
	decode(327, &erasure)
	if !slices.Equal(erasure.Reduced, []uint64{319}) {
		t.Errorf("the erasure has reduced the extracts of %v, want [319]", erasure.Reduced)
	}
}

// wantAnswer appends to a stream on a fresh read, with a key, and checks the status and a part of the response.
func (f fixtureAPI) wantAnswer(key, stream string, status int, text string) {
	f.t.Helper()
	var page struct{ Basis string }
	nodetest.Ask(f.t, f.n, "GET", "/v1/streams/account-3/events", "", &page)
	body := fmt.Sprintf(`{"events":[{"stream":%q,"type":"answered"}],"conditions":[{"stream":"account-3","basis":%q}]}`, stream, page.Basis)
	r := httptest.NewRequestWithContext(f.t.Context(), "POST", "http://localhost/v1/append", strings.NewReader(body))
	r.Header.Set("Content-Type", "application/json")
	r.Header.Set("Cairn-Answer-Key", key)
	w := httptest.NewRecorder()
	f.n.Parts().Server.ServeHTTP(w, r)
	if w.Code != status || !strings.Contains(w.Body.String(), text) {
		f.t.Errorf("answer in %s: got %d %s, want %d with %q", stream, w.Code, w.Body, status, text)
	}
}

// wantVersion12 checks what version12InFixture has stored, if the fixture has it.
func wantVersion12(t *testing.T, n *node.Node, golden []byte) {
	t.Helper()
	if !bytes.Contains(golden, []byte(`"edition":2027`)) {
		return
	}
	f := fixtureAPI{t, n}
	for _, prefix := range []string{"early_", "late_"} {
		for path, want := range map[string]string{
			"/v1/projections/@crates/rows/@measured": `{"by":"bo","past":1,"sum":5000}`,
			"/v1/streams/@label-1/events":            `"history":true`,
			"/v1/groups/@news":                       `"waiting":1,`,
			"/v1/groups/@past":                       `"waiting":2,`,
			"/v1/groups/@ship":                       `"waiting":1,`,
		} {
			path = strings.ReplaceAll(path, "@", prefix)
			if got := f.send("GET", path, "", "").Body.String(); !strings.Contains(got, want) {
				t.Errorf("GET %s = %s, want %s", path, got, want)
			}
		}
		f.wantAnswer(prefix, prefix+"answer-2", http.StatusConflict, api.CodeIDReused)
	}
}

package httpapi_test

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"cairn/client/api"
	"cairn/cluster"
	"cairn/event"
	"cairn/httpapi"
	"cairn/httpapi/apitest"
)

// restored returns a log of 61 events that was restored from position 30 of "father", which was restored from position 12 of "grandfather".
func restored() *apitest.Node {
	store := apitest.Filled(60)
	store.Parents = []event.Ancestor{{Log: "grandfather", Position: 12}, {Log: "father", Position: 30}}
	return store
}

const inFather = "Cairn-Log: father"

// asking is a request that contains a position or version.
type asking struct {
	method, path, body string
	headers            []string
}

func ask(ts *apitest.Server, a asking, headers ...string) apitest.Answer {
	ts.T.Helper()
	return ts.Do(a.method, a.path, a.body, append(append([]string{apitest.IsJSON}, a.headers...), headers...)...)
}

// placed returns a request for each way to specify a position, or a version of stream a-1, whose sixth event is at position 28.
func placed(position, version int) map[string]asking {
	p, v := fmt.Sprint(position), fmt.Sprint(version)
	get := func(path string, headers ...string) asking { return asking{"GET", path, "", headers} }
	conditions := func(list string) string {
		return `{"events":[{"stream":"new","type":"T"}],"conditions":[{"stream":"none","exists":false},` + list + `]}`
	}
	return map[string]asking{
		"after":              get("/v1/events?after=" + p),
		"before":             get("/v1/events?order=desc&before=" + p),
		"at_position":        get("/v1/events?at_position=" + p),
		"min_position":       get("/v1/events/1?min_position=" + p),
		"position":           get("/v1/events/" + p),
		"streams":            get("/v1/streams?at_position=" + p),
		"version":            get("/v1/streams/a-1/events/" + v),
		"from":               get(fmt.Sprint("/v1/streams/a-1/events?from=", version+1)),
		"from, desc":         get("/v1/streams/a-1/events?order=desc&from=" + v),
		"HEAD":               {"HEAD", "/v1/streams/a-1?min_position=" + p, "", nil},
		"query":              {"POST", "/v1/query", `{"query":{"items":[]},"after":` + p + `}`, nil},
		"query, next":        {"POST", "/v1/query?after=" + p, `{"query":{"items":[]},"after":61}`, nil},
		"row, version":       get("/v1/projections/counts/rows/a-1?at_version=" + v),
		"row, position":      get("/v1/projections/counts/rows/a-1?at_position=" + p),
		"rows":               get("/v1/projections/counts/rows?at_position=" + p),
		"history":            get("/v1/projections/counts/rows/a-1/history?after=" + p),
		"state, version":     get("/v1/streams/a-1/state?at_version=" + v),
		"state, position":    get("/v1/streams/a-1/state?at_position=" + p),
		"projections":        get("/v1/projections?min_position=" + p),
		"segments":           get("/v1/segments?min_position=" + p),
		"If-Match":           {"POST", "/v1/streams/a-1/events", `{"type":"T"}`, []string{`If-Match: "` + v + `"`}},
		"erasure":            {"POST", "/v1/erasures?dry_run=true", `{"positions":[2,` + p + `]}`, nil},
		"condition, version": {"POST", "/v1/append", conditions(`{"stream":"a-1","version":` + v + `}`), nil},
		"condition, after":   {"POST", "/v1/append", conditions(`{"query":{"items":[{"types":["None"]}]},"after":` + p + `}`), nil},
	}
}

// A restore starts a new log that shares a prefix with the old one. Every request accepts an old position within that prefix, and
// rejects a later one with the last common position.
func TestPositions_FromAncestorLog(t *testing.T) {
	ts := apitest.ServeProjections(t)
	ts.Store.Set(func() { ts.Store.Parents = restored().Parents })
	const changed = `"type":"urn:cairn:error:log-changed"`
	own := placed(30, 6)
	for name, a := range own {
		// A version condition may still fail, because the stream has grown since.
		if got := ask(ts, a, inFather); strings.Contains(got.Body, changed) || got.Status >= 300 && !strings.Contains(got.Body, `"expected":6,"actual":12`) {
			t.Errorf("%s at the parting: %d %s", name, got.Status, got.Body)
		}
	}
	for name, a := range placed(31, 7) {
		got := ask(ts, a, inFather)
		if a.method != "HEAD" && !strings.Contains(got.Body, changed) || got.Status != http.StatusConflict {
			t.Errorf("%s behind the parting: %d %s", name, got.Status, got.Body)
		}
		if a.method != "HEAD" && !strings.Contains(got.Body, `"log":"`+apitest.LogID+`","common_position":30`) {
			t.Errorf("%s behind the parting: %s", name, got.Body)
		}
		if got := ask(ts, own[name], "Cairn-Log: foreign"); got.Status != http.StatusConflict || strings.Contains(got.Body, "common_position") {
			t.Errorf("%s of a foreign log: %d %s", name, got.Status, got.Body)
		}
	}
}

func TestPositions_WithLogSuffix(t *testing.T) {
	store := restored()
	ts := apitest.Serve(t, store)
	for _, c := range []struct {
		path   string
		status int
		part   string
	}{
		{"/v1/events?after=30@father&limit=1", 200, `"position":31`},
		{"/v1/events?after=31@father", 409, `position 31 belongs to log father; this is log ` + apitest.LogID + `, which shares its events only up to position 30`},
		{"/v1/events?after=12@grandfather&limit=1", 200, `"position":13`},
		{"/v1/events?after=13@grandfather", 409, `"common_position":12`},
		{"/v1/events/30@father", 200, `"position":30`},
		{"/v1/events/31%40father", 409, `"common_position":30`},
		{"/v1/events/31@" + apitest.LogID, 200, `"position":31`},
		{"/v1/events?after=31@" + apitest.LogID + "&min_position=13@grandfather", 409, `"common_position":12`},
		// If one position in a request has a log ID, the request's other positions refer to that log too.
		{"/v1/events?after=40&min_position=40&at_position=50@" + apitest.LogID, 200, `"head":50`},
		{"/v1/events?after=31&at_position=50@" + apitest.LogID, 200, `"head":50`},
		{"/v1/streams/a-1/events?from=8&at_position=50@" + apitest.LogID, 200, `"version":10`},
	} {
		ts.Get(c.path, inFather).Check(t, c.status, c.part)
	}
	ts.Get("/v1/events?after=30@father").Check(t, 200, `"head":61`)
	query := func(after string) apitest.Answer {
		return ts.Post("/v1/query", `{"query":{},"limit":1,"after":`+after+`}`)
	}
	query(`"30@father"`).Check(t, 200, `"position":31`)
	query(`"31@father"`).Check(t, 409, `"common_position":30`)
	query(`"31"`).Check(t, 400, "after")
	erase := func(positions string) apitest.Answer {
		return ts.Post("/v1/erasures", `{"reason":"r","positions":[`+positions+`]}`, inFather)
	}
	erase(`31`).Check(t, 409, `"common_position":30`)
	erase(`2,"31@father","40@`+apitest.LogID+`"`).Check(t, 409, `"common_position":30`)
	if n := len(ts.Store.Machine.Erasures().Positions()); n != 0 {
		t.Errorf("%d events were erased", n)
	}
	erase(`2,"30@father","31@`+apitest.LogID+`"`).Check(t, 202, `"events":3`)
	ts.Get("/v1/events", "Cairn-Log: ").Check(t, 400, "Cairn-Log")
	ts.Get("/v1/events", inFather, "Cairn-Log: "+apitest.LogID).Check(t, 400, "Cairn-Log")
}

// A client of an unrelated log cannot write, but learns the ID of this log.
func TestPositions_FromUnrelatedLog(t *testing.T) {
	store := restored()
	ts := apitest.Serve(t, store)
	before := store.Count()
	for _, a := range []asking{
		{"POST", "/v1/streams/a-1/events", `{"type":"T"}`, []string{apitest.IsJSON}},
		{"POST", "/v1/append", apitest.One("a"), []string{apitest.IsJSON}},
		{"POST", "/v1/append", apitest.One("a"), []string{apitest.IsLines}},
		{"DELETE", "/v1/cluster/members/node-2", "", nil},
		{"GET", "/v1/types", "", nil},
	} {
		ts.Do(a.method, a.path, a.body, append(a.headers, "Cairn-Log: son")...).Check(t, 409, "log-changed", `"log":"`+apitest.LogID+`"`, "the request belongs to log son")
	}
	if store.Count() != before || len(store.Removed) > 0 {
		t.Errorf("%d events, removed %v", store.Count(), store.Removed)
	}
	ts.Get("/v1/cluster", "Cairn-Log: son").Check(t, 200, `"log":"`+apitest.LogID+`"`, `"ancestors":[{"log":"grandfather","position":12},{"log":"father","position":30}]`)
	ts.Get("/readyz", "Cairn-Log: son").Check(t, 200)
}

func TestPositions_CheckedPerLine(t *testing.T) {
	ts := apitest.Serve(t, restored())
	line := func(version int) string {
		return fmt.Sprintf(`{"events":[{"stream":"new","type":"T"}],"conditions":[{"stream":"a-1","version":%d}]}`, version) + "\n"
	}
	lines := strings.Split(ts.Do("POST", "/v1/append?on_error=continue", line(6)+line(7)+line(12)+apitest.One("new"), apitest.IsLines, inFather).Body, "\n")
	for i, want := range []string{"condition-failed", `"common_position":30`, `"common_position":30`, `"status":201`} {
		if !strings.Contains(lines[i], want) {
			t.Errorf("line %d lacks %s: %s", i, want, lines[i])
		}
	}
}

// A position beyond the end of the cluster's log gets a different response than one that this node has merely not applied yet.
func TestPositions_BeyondTheEnd(t *testing.T) {
	store := restored()
	ts := apitest.Serve(t, store)
	const beyond = `"type":"urn:cairn:error:beyond-end"`
	after := `{"events":[{"stream":"new","type":"T"}],"conditions":[{"query":{"items":[{"types":["None"]}]},"after":%d}]}`
	for _, path := range []string{"/v1/events?after=62", "/v1/events?at_position=62", "/v1/streams?at_position=62", "/v1/streams/b/events?at_position=62",
		"/v1/streams/b/state?at_position=62"} {
		ts.Get(path).Check(t, 409, beyond, `"last_position":61`)
	}
	ts.Post("/v1/query", `{"query":{"items":[]},"after":62}`).Check(t, 409, beyond)
	ts.Post("/v1/append", fmt.Sprintf(after, 62)).Check(t, 409, beyond)
	ts.Get("/v1/events?after=61").Check(t, 200, `"events":[]`)
	ts.Get("/v1/events?after=62&consistency=local").Check(t, 200, `"events":[]`)
	ts.Get("/v1/events?at_position=62&consistency=local&timeout=10ms").Check(t, 503, "timeout", "could not answer within 10ms: it is busy")
	ts.Get("/v1/events?after=62&min_position=62&timeout=10ms").Check(t, 503, "timeout", "min_position 62 does not exist yet")
	ts.Get("/v1/streams/b/events?from=99").Check(t, 200, `"events":[]`)

	store.SetLimit(50) // the node is merely lagging
	time.AfterFunc(20*time.Millisecond, func() { store.SetLimit(0) })
	ts.Get("/v1/events?after=60").Check(t, 200, `"head":61`)
	store.SetLimit(50)
	ts.Post("/v1/append", fmt.Sprintf(after, 60)).Check(t, 201) // the append succeeds although the node still lags
	store.Set(func() { store.Indexed = cluster.ErrNoLeader })
	ts.Get("/v1/events?after=60").Check(t, 503, "no-leader")
}

func TestFollow_FromAncestorLog(t *testing.T) {
	ts := apitest.Serve(t, restored())
	// The subscription continues transparently in the restored log.
	for _, headers := range [][]string{{"Last-Event-ID: 30@father"}, {"Last-Event-ID: 30", inFather}} {
		if got, at := ts.Follow(ts.HTTP1, "/v1/events?after=99@foreign", append(headers, apitest.AsEventStream)...).History(); len(got) != 31 || got[0] != 31 || at != 61 {
			t.Errorf("%v: got %v up to %d", headers, got, at)
		}
	}
	ts.Get("/v1/events", apitest.AsEventStream, "Last-Event-ID: 31@father").Check(t, 409, "log-changed", `"common_position":30`)
	ts.Get("/v1/streams/a-1/events?from=8", apitest.AsEventStream, inFather).CheckProblem(t, 409, api.CodeLogChanged, "version 7", `"common_position":30`)
}

// A subscriber that is ahead of the log gets an error, whether or not it specifies a log ID.
func TestFollow_BeyondTheEnd(t *testing.T) {
	store := apitest.Filled(9)
	ts := apitest.Serve(t, store, func(o *httpapi.Options) { o.Heartbeat = 10 * time.Millisecond })
	ts.Get("/v1/events", apitest.AsEventStream, "Last-Event-ID: 12@"+apitest.LogID).Check(t, 409, "beyond-end", `"last_position":10`)
	ts.Get("/v1/events", apitest.AsEventStream, "Last-Event-ID: 12").Check(t, 409, "beyond-end", `"last_position":10`)
	ts.Get("/v1/events?follow=true&after=11").Check(t, 409, "beyond-end", `"last_position":10`)
	// Without a leader the subscription waits. It is closed as soon as a leader confirms the end of the log.
	store.Set(func() { store.Indexed = cluster.ErrNoLeader })
	f := ts.Follow(ts.HTTP1, "/v1/events", apitest.AsEventStream, "Last-Event-ID: 15@"+apitest.LogID)
	if m := f.Message(); m != "heartbeat|15@"+apitest.LogID+"|" {
		t.Errorf("got %s", m)
	}
	store.Set(func() { store.Indexed = nil })
	told := ""
	for f.Lines.Scan() {
		if text := f.Lines.Text(); strings.HasPrefix(text, "data: ") {
			told += text
		}
	}
	if !strings.HasPrefix(told, `data: {"type":"urn:cairn:error:beyond-end"`) || f.Lines.Err() == nil {
		t.Errorf("it was told %s, and %v", told, f.Lines.Err())
	}
}

// A condition can specify the log in which its position or version was read.
func TestConditions_WithLogID(t *testing.T) {
	ts := apitest.Serve(t, restored())
	for _, c := range []struct {
		condition string
		status    int
		part      string
	}{
		{`{"query":{"items":[{"types":["None"]}]},"after":"30@father"}`, 201, ""},
		{`{"query":{"items":[{"types":["None"]}]},"after":"31@father"}`, 409, `"common_position":30`},
		{`{"query":{"items":[{"types":["None"]}]},"after":"31@foreign"}`, 409, "log-changed"},
		{`{"query":{"items":[{"types":["None"]}]},"after":"999@` + apitest.LogID + `"}`, 409, "beyond-end"},
		{`{"stream":"a-1","version":"7@father"}`, 409, `"common_position":30`},
		{`{"query":{},"after":"30"}`, 400, "123@<log id>"}, {`{"query":{},"after":"030@x"}`, 400, "123@<log id>"}, {`{"query":{},"after":"@x"}`, 400, "123@<log id>"},
	} {
		ts.Post("/v1/append", `{"events":[{"stream":"new","type":"T"}],"conditions":[`+c.condition+`]}`).Check(t, c.status, c.part)
	}
}

// An EventSource stops reconnecting at any status other than 200, whereas Go clients rely on the status.
func TestFollow_RejectedEventSource(t *testing.T) {
	store := restored()
	ts := apitest.Serve(t, store)
	problem := func(a apitest.Answer, retry, part string) {
		t.Helper()
		a.Check(t, 200, part)
		a.CheckHeader(t, "Content-Type", "text/event-stream", "Cairn-Log", apitest.Reads{Machine: store.Machine, Node: store}.LogID())
		if lines := strings.Split(a.Body, "\n"); len(lines) != 5 || lines[0] != "retry: "+retry || lines[1] != "event: problem" ||
			!strings.HasPrefix(lines[2], `data: {"type":"urn:cairn:error:`) || lines[3]+lines[4] != "" {
			t.Errorf("got %q", a.Body)
		}
	}
	behind := "Last-Event-ID: 31@father"
	problem(ts.Get("/v1/events", apitest.AsEventStream, behind, apitest.AsBrowser), "10000", `"status":409,"detail":"position 31 belongs to log father`)
	problem(ts.Get("/v1/events", apitest.AsEventStream, behind, "Cache-Control: no-cache"), "10000", `"common_position":30`)
	problem(ts.Get("/v1/streams/a-1/events?limit=1", apitest.AsEventStream, apitest.AsBrowser), "10000", "invalid-request")
	ts.Get("/v1/events", apitest.AsEventStream, behind).Check(t, 409, "log-changed")
	ts.Get("/v1/events?follow=true", "Last-Event-ID: 31@father", apitest.AsBrowser).Check(t, 409, "log-changed")
	ts.Get("/v1/nothing", apitest.AsEventStream, apitest.AsBrowser).Check(t, 404)
	ts.Get("/v1/events", apitest.AsEventStream, apitest.AsBrowser, "Host: evil.example").Check(t, 403, "forbidden")
	store.Set(func() { store.Unborn = true })
	problem(ts.Get("/v1/events?timeout=10ms", apitest.AsEventStream, apitest.AsBrowser), "1000", "timeout")
}

// A response may lack events that arrive after the server has read its state, so its position must be taken before that read.
func TestPosition_TakenBeforeStateIsRead(t *testing.T) {
	ts := apitest.Serve(t, apitest.Filled(9))
	erasure := ts.Post("/v1/erasures", `{"tag":"mod:1","reason":"r"}`).Header.Get("Location")
	ts.Store.Set(func() { ts.Store.Busy = true })
	for path, body := range map[string]string{"/v1/cluster": "", erasure: "", "/v1/erasures?dry_run=true": `{"tag":"mod:2"}`} {
		before, method := ts.Store.Last(), "GET"
		if body != "" {
			method = "POST"
		}
		a := ts.Do(method, path, body, apitest.IsJSON)
		if a.CheckHeader(t, "Cairn-Position", fmt.Sprint(before)); ts.Store.Last() == before || a.Status != 200 {
			t.Errorf("%s: %d %s; nothing came meanwhile", path, a.Status, a.Body)
		}
	}
}

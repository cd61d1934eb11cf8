package appends_test

import (
	"context"
	"errors"
	"strings"
	"testing"

	"cairn/client/api"
	"cairn/cluster"
	"cairn/event"
	"cairn/fsm/index"
	"cairn/httpapi"
	"cairn/httpapi/apitest"
)

func TestAppend_Response(t *testing.T) {
	ts := apitest.Serve(t, apitest.NewNode())
	a := ts.Post("/v1/streams/a%2Fb/events", `[{"type":"T","data":{"n" : 1}},{"type":"T"}]`)
	a.Check(t, 201)
	want := `{"first_position":2,"last_position":3,"version":2,"versions":{"a/b":2},"time":"2027-01-15T08:00:00.000000000Z","duplicate":false}` + "\n"
	if a.Body != want {
		t.Errorf("got  %s\nwant %s", a.Body, want)
	}
	a.CheckHeader(t, "ETag", `"2"`, "Location", "/v1/streams/a%2Fb/events/1", "Cairn-Position", "3", "Cairn-Log", apitest.LogID,
		"Cairn-Node", "node-1", "Cairn-Leader", "http://leader:7070", "Content-Type", "application/json")
	ts.Get(a.Header.Get("Location")).Check(t, 200, `"stream":"a/b"`, `"version":1`, `"data":{"n":1}`)

	a = ts.Post("/v1/append", `{"events":[{"stream":"a","type":"T"},{"stream":"b","type":"T"}]}`)
	a.Check(t, 201, `"versions":{"a":1,"b":1}`)
	if strings.Contains(a.Body, `"version":`) {
		t.Errorf("an append to two streams has no one version: %s", a.Body)
	}
	a.CheckHeader(t, "ETag", "", "Location", "/v1/events/4")
	ts.Post("/v1/streams/c/events", `{"type":"T"}`, "If-None-Match: *").Check(t, 201)
	ts.Do("POST", "/v1/streams/c/events", "{\"type\":\"T\"}\n\n{\"type\":\"U\"}\r\n", "Content-Type: application/x-ndjson").Check(t, 201, `"version":3`)
	// Encodings that Windows tools often produce.
	ts.Post("/v1/streams/c/events", "\ufeff{\"type\":\"T\"}\r\n").Check(t, 400, "byte order mark")
	ts.Post("/v1/append", "\xff\xfe{\x00").Check(t, 400, "is UTF-16")
}

func TestAppend_RetryByKey(t *testing.T) {
	ts := apitest.Serve(t, apitest.NewNode())
	body := `[{"type":"T","data":1},{"type":"T","id":"mine"},{"type":"T","data":3}]`
	first := ts.Post("/v1/streams/a/events", body, "Idempotency-Key: k", "If-None-Match: *")
	first.Check(t, 201, `"duplicate":false`)
	again := ts.Post("/v1/streams/a/events", body, "Idempotency-Key: k", "If-None-Match: *")
	again.Check(t, 200, strings.Replace(first.Body, "false", "true", 1))
	again.CheckHeader(t, "ETag", `"3"`, "Location", first.Header.Get("Location"))
	got := ts.Get("/v1/streams/a/events").Body
	for _, id := range []string{`"id":"k/0"`, `"id":"mine"`, `"id":"k/2"`} {
		if !strings.Contains(got, id) {
			t.Errorf("%s is not among the ids: %s", id, got)
		}
	}
	reused := ts.Post("/v1/streams/a/events", `{"type":"Other","data":1}`, "Idempotency-Key: k")
	reused.Check(t, 409, `"type":"urn:cairn:error:id-reused"`, `"ids":[{"id":"k/0","stream":"a","position":2}]`)
	ts.Post("/v1/append", `{"events":[{"stream":"b","type":"T"}]}`, "Idempotency-Key: k").Check(t, 201)
	ts.Post("/v1/append", `{"events":[{"stream":"b","type":"T"}]}`, "Idempotency-Key: k").Check(t, 200)
}

func TestAppend_Conditions(t *testing.T) {
	store := apitest.NewNode()
	store.AddEvents(event.Event{Stream: "a", Type: "T", Tags: []string{"x:1"}}, event.Event{Stream: "a", Type: "T"})
	ts := apitest.Serve(t, store)
	before := store.Count()
	for _, c := range []struct {
		header, body string
		status       int
		parts        []string
	}{
		{header: `If-Match: "1"`, status: 412, parts: []string{`"condition":0`, `"stream":"a"`, `"expected":1`, `"actual":2`, `"status":412`}},
		{header: `If-Match: "0"`, status: 412, parts: []string{`"expected":0`, `"actual":2`}},
		{header: `If-None-Match: *`, status: 412, parts: []string{`"expected":0`, `"actual":2`}},
		{body: `{"stream":"a","version":7}`, status: 409, parts: []string{`"type":"urn:cairn:error:condition-failed"`, `"expected":7`, `"actual":2`, `"status":409`}},
		{body: `{"stream":"a","exists":false}`, status: 409, parts: []string{`"expected":0`, `"actual":2`}},
		{body: `{"stream":"b","exists":true}`, status: 409, parts: []string{`"stream":"b"`, `"actual":0`}},
		{body: `{"query":{"items":[{"types":["T"],"tags":["x:1"]}]},"after":1}`, status: 409, parts: []string{`"conflicting_position":2,"conflicting_type":"T"`, `matches the event at position 2, of type \"T\""`}},
		{body: `{"query":{"items":[]}}`, status: 409, parts: []string{`"conflicting_position":2`}},
		{body: `{"stream":"a","version":2},{"stream":"b","exists":true}`, status: 409, parts: []string{`"condition":1`}},
	} {
		var a apitest.Answer
		if c.header != "" {
			a = ts.Post("/v1/streams/a/events", `{"type":"T"}`, c.header)
		} else {
			a = ts.Post("/v1/append", `{"events":[{"stream":"a","type":"T"}],"conditions":[`+c.body+`]}`)
		}
		t.Run(c.header+c.body, func(t *testing.T) {
			a.Check(t, c.status, c.parts...)
			a.CheckHeader(t, "Content-Type", "application/problem+json", "Cairn-Position", "3", "Cairn-Leader", "http://leader:7070")
		})
	}
	if store.Count() != before {
		t.Errorf("%d events were written", store.Count()-before)
	}
	// A lagging node returns a position at which the conflict is visible.
	store.SetLimit(1)
	ts.Post("/v1/streams/a/events", `{"type":"T"}`, `If-Match: "1"`).CheckHeader(t, "Cairn-Position", "3")
	ts.Post("/v1/append", `{"events":[{"stream":"a","type":"T"}],"conditions":[{"query":{"items":[]},"after":2}]}`).CheckHeader(t, "Cairn-Position", "3")
	store.SetLimit(0)
	ts.Post("/v1/streams/a/events", `{"type":"T"}`, `If-Match: "2"`).Check(t, 201)
	ts.Post("/v1/streams/a/events", `{"type":"T"}`, `If-Match: *`).Check(t, 201)
	ts.Post("/v1/append", `{"events":[{"stream":"a","type":"T"}],"conditions":[{"stream":"a","version":4},{"stream":"z","version":0},`+
		`{"query":{"items":[{"tags":["x:1"]}]},"after":2}]}`).Check(t, 201)
}

// The response to a cluster error tells the client whether a retry is safe.
func TestAppend_ClusterErrors(t *testing.T) {
	store := apitest.NewNode()
	ts := apitest.Serve(t, store)
	for _, c := range []struct {
		err    error
		status int
		parts  []string
		retry  string
	}{
		{cluster.ErrNoLeader, 503, []string{"urn:cairn:error:no-leader"}, "1"},
		{cluster.ErrOverloaded, 503, []string{"urn:cairn:error:overloaded"}, "1"},
		{apitest.ErrUnknown, 504, []string{"urn:cairn:error:outcome-unknown", `"ids":[{"id":"mine","stream":"a"}]`}, ""},
		{context.DeadlineExceeded, 504, []string{"urn:cairn:error:outcome-unknown"}, ""},
		{errors.New("never heard of"), 504, []string{"urn:cairn:error:outcome-unknown"}, ""},
		{apitest.Damaged, 500, []string{"urn:cairn:error:corrupt", `"file":"log/00000000000000000001.seg"`, `"offset":4711`}, ""},
	} {
		store.Set(func() { store.Hook = func(context.Context, *event.Append) error { return c.err } })
		a := ts.Post("/v1/streams/a/events", `[{"type":"T","id":"mine"},{"type":"T"}]`)
		t.Run(c.err.Error(), func(t *testing.T) {
			a.Check(t, c.status, c.parts...)
			a.CheckHeader(t, "Retry-After", c.retry, "Content-Type", "application/problem+json")
		})
	}
	store.Set(func() { store.Hook = func(context.Context, *event.Append) error { return apitest.ErrUnknown } })
	ts.Post("/v1/streams/a/events", `{"type":"T"}`).Check(t, 504, "read before you retry", `"ids":[]`)
}

func TestAppend_OnCorruptOnce(t *testing.T) {
	store := apitest.NewNode()
	told := make(chan error, 10)
	ts := apitest.Serve(t, store, func(o *httpapi.Options) { o.OnCorrupt = func(err error) { told <- err } })
	store.Fail(apitest.Damaged)
	for range 3 {
		ts.Get("/v1/events").Check(t, 500, `"file":`)
	}
	if len(told) != 0 {
		t.Error("a corrupt segment stops the node")
	}
	store.Fail(&index.CorruptError{Reason: "invalid"})
	for range 3 {
		ts.Get("/v1/events").Check(t, 500, "invalid")
	}
	if len(told) != 1 {
		t.Errorf("told %d times of the damage", len(told))
	}
}

// Quotes around the Idempotency-Key header's value are not part of the key (RFC 8941).
func TestAppend_QuotedKey(t *testing.T) {
	ts := apitest.Serve(t, apitest.NewNode())
	for i, key := range []string{`"k"`, `k`, `"k"`} {
		ts.Post("/v1/streams/a/events", `{"type":"T"}`, "Idempotency-Key: "+key).Check(t, []int{201, 200, 200}[i])
	}
	ts.Get("/v1/streams/a/events").Check(t, 200, `"id":"k/0"`)
}

// The media type with the highest quality value is selected.
func TestAccepted_Weights(t *testing.T) {
	ts := apitest.Serve(t, apitest.Filled(3))
	for accept, want := range map[string]string{
		"application/x-ndjson;q=0.5, application/json":                    "application/json",
		"application/json;q=0.5, application/x-ndjson":                    "application/x-ndjson",
		"application/json;q=0.1, application/cloudevents-batch+json;q=.9": "application/cloudevents-batch+json",
		"application/x-ndjson, application/json":                          "application/x-ndjson",
		"*/*, application/x-ndjson":                                       "application/x-ndjson",
		"application/x-ndjson;q=0.2, */*;q=0.8":                           "application/json",
		"application/x-ndjson;q=0":                                        "application/json",
	} {
		if got, _, _ := strings.Cut(ts.Get("/v1/events", "Accept: "+accept).Header.Get("Content-Type"), ";"); got != want {
			t.Errorf("%s: got %s, want %s", accept, got, want)
		}
	}
}

// The error names the reused ID, not another ID in the append.
func TestAppend_NamesReusedID(t *testing.T) {
	ts := apitest.Serve(t, apitest.NewNode())
	ts.Post("/v1/streams/a/events", `{"type":"T","id":"taken"}`).Check(t, 201)
	ts.Post("/v1/streams/a/events", `[{"type":"T","id":"new"},{"type":"U","id":"taken"}]`).CheckProblem(t, 409, api.CodeIDReused, `\"taken\"`, `\"a\"`)
}

// Like JSON Schema, the API accepts 1.0 as an integer.
func TestIntegers_WithFraction(t *testing.T) {
	ts := apitest.Serve(t, apitest.NewNode())
	ts.Post("/v1/append", `{"events":[{"stream":"a","type":"T"}],"conditions":[{"stream":"a","version":0.0}]}`).Check(t, 201)
	ts.Post("/v1/query", `{"query":{},"after":1.0,"limit":1e1}`).Check(t, 200, `"stream":"a"`)
	ts.Post("/v1/query", `{"query":{},"limit":1.5}`).Check(t, 400, "whole number")
	ts.Post("/v1/erasures?dry_run=true", `{"positions":[2.0]}`).Check(t, 200, `"first":2`)
	ts.Do("PUT", "/v1/groups/g", `{"attempts":3.0,"start":1.0}`, apitest.IsJSON).Check(t, 201, `"attempts":3,`, `"after":1,`)
}

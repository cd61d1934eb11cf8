package decisions_test

import (
	"fmt"
	"strings"
	"testing"

	"cairn/event"
	"cairn/httpapi/apitest"
)

// decided appends an event with a record, and returns the path of its decision.
func decided(ts *apitest.Server, record string) string {
	e := event.Event{Stream: "acme.out", Type: "Decided", Data: []byte("1"), Meta: []byte(`{"decided_on":` + record + `}`)}
	return fmt.Sprintf("/v1/events/%d/decision", ts.Store.AddEvents(e))
}

// A record grants no permission: the response is the same whether or not the unreadable events exist.
func TestDecision_Permissions(t *testing.T) {
	for record, want := range map[string]string{
		`{"streams":["acme.a","other.a","$access"]}`: `"count":1,"missing":["read $access","read other.a"]`,
		`{"query":{}}`:                                 `"count":0,"missing":["read *"]`,
		`{"query":{"stream_prefix":"acme."}}`:          `"count":1}`,
		`{"row":{"projection":"p","key":"other.a"}}`:   `"count":0,"missing":["projection p"]`,
		`{"row":{"projection":"p","key":"acme.a"}}`:    `"state":{"n":1},"exists":true}`,
		`{"row":{"projection":"own","key":"other.a"}}`: `"exists":false},"count":0}`,
	} {
		var bodies []string
		for _, other := range []string{"other.a", "other.b"} {
			ts := apitest.Serve(t, apitest.NewNode())
			ts.Do("PUT", "/v1/projections/p", `{}`, apitest.IsJSON).Check(t, 202)
			ts.Do("PUT", "/v1/projections/own", `{"match":{"stream_prefix":"acme."}}`, apitest.IsJSON).Check(t, 202)
			ts.Store.AddEvents(event.Event{Stream: "acme.a", Type: "T", Data: []byte(`{"n":1}`)})
			foreign := ts.Store.AddEvents(event.Event{Stream: other, Type: "T", Data: []byte(`{"n":"secret"}`)})
			path := decided(ts, record)
			token := ts.Token(t, "acme", event.Rights{Read: []string{"acme.*"}, Projections: []string{"p:acme.*", "own"}})
			ts.Require()
			ts.Get(fmt.Sprintf("/v1/events/%d/decision", foreign), token).Check(t, 403)
			answer := ts.Get(path, token)
			answer.Check(t, 200, want)
			summary, events, _ := strings.Cut(answer.Body, `"events"`)
			bodies = append(bodies, fmt.Sprint(summary, strings.Count(events, `"position"`)))
		}
		if bodies[0] != bodies[1] {
			t.Errorf("%s: got %s, want %s", record, bodies[0], bodies[1])
		}
	}
}

func TestDecision_InvalidRecords(t *testing.T) {
	ts := apitest.Serve(t, apitest.NewNode())
	tooMany := `{"streams":[` + strings.Repeat(`"a",`, event.MaxConditions) + `"b"]}`
	for _, record := range []string{`"2026-01-31"`, `null`, `{}`, `{"streams":[""]}`, `{"streams":7}`, `{"query":{"x":1}}`, `{"row":{"key":"a"}}`, tooMany} {
		ts.Get(decided(ts, record)).Check(t, 200, `"stream":"acme.out","count":`, "did not record")
	}
	ts.Get(decided(ts, `{"row":{"projection":"none","key":"a"}}`)).Check(t, 200, "not available")
	ts.Get("/v1/events/1/decision").Check(t, 200, `"as_of":0`, `"events":[]`)
	ts.Get("/v1/events/99/decision").Check(t, 404)
	ts.Get("/v1/events/2/decision?before=x").Check(t, 400)
}

func TestDecision_Retries(t *testing.T) {
	const recorded = `{"a":1,"decided_on":{"streams":["a"]}}`
	for _, c := range []struct {
		first, retry string
		before, now  int // the status before and from ClusterVersionRecordedRetries
	}{
		{recorded, recorded, 200, 200},
		{recorded, `{"a":1}`, 409, 200},
		{`{}`, `{"decided_on":{"streams":["a"]}}`, 409, 200},
		{recorded, `{"a":1,"decided_on":{"query":{}}}`, 409, 200},
		{recorded, `{"a":2,"decided_on":{"streams":["a"]}}`, 409, 409},
		{`{"decided_on":"Monday"}`, `{"decided_on":"Friday"}`, 409, 409},
	} {
		for version, want := range map[uint32]int{event.ClusterVersionRecordedRetries - 1: c.before, event.ClusterVersionRecordedRetries: c.now} {
			ts := apitest.Serve(t, apitest.NewNodeAt(version))
			ts.Do("POST", "/v1/streams/a/events", `{"type":"T","id":"x","meta":`+c.first+`}`, apitest.IsJSON).Check(t, 201)
			ts.Do("POST", "/v1/streams/a/events", `{"type":"T","id":"x","meta":`+c.retry+`}`, apitest.IsJSON).Check(t, want)
		}
	}
}

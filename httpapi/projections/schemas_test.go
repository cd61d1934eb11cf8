package projections_test

import (
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"

	"cairn/client/api"
	"cairn/event"
	"cairn/httpapi/apitest"
)

// Schema 1 has payments in euros, and schema 2 in cents.
const (
	euros = `{"schema":{"type":"object","required":["amount"],"properties":{"amount":{"type":"number"}}}}`
	cents = `{"schema":{"type":"object","required":["amount"],"properties":{"amount":{"type":"integer"}}},"unnamed":1,
		"upcast":"{'amount': data.amount * 100}","downcast":"{'amount': data.amount / 100}","examples":[{"old":{"amount":5},"new":{"amount":500}}]}`
	cash = `{"schema":{"type":"object","required":["amount","method"]},
		"upcast":"{'amount': data.amount, 'method': 'card'}","examples":[{"old":{"amount":5},"new":{"amount":5,"method":"card"}}]}`
)

// Old and new clients share a stream, and each writes and reads its own schema version.
func TestSchemas_SideBySide(t *testing.T) {
	ts := apitest.Serve(t, apitest.NewNode())
	ts.Registers(t, "Paid", euros, strings.Replace(cents, `"unnamed":1,`, "", 1))
	const stream = "/v1/streams/order-1/events"
	ts.Post(stream+"?schema=Paid:1", `{"type":"Paid","data":{"amount":5}}`).Check(t, 201)
	ts.Post(stream+"?schema=Paid:1", `{"type":"Paid","schema":2,"data":{"amount":500}}`).Check(t, 201)
	ts.Post("/v1/append?schema=Paid:1&schema=Other:Type:1", `{"events":[]}`).Check(t, 409, "schema-unknown", `"event_type":"Other:Type","schema":1`)
	ts.Post("/v1/append?schema=Paid:1", `{"events":[{"stream":"order-1","type":"Paid","data":{"amount":5}}]}`).Check(t, 201)
	ts.Do("POST", "/v1/append?schema=Paid:1", `{"events":[{"stream":"order-1","type":"Paid","data":{"amount":5}}]}`+"\n", "Content-Type: application/x-ndjson").Check(t, 200, `"status":201`)
	ts.Do("POST", stream+"?schema=Paid:1", strings.Replace(apitest.CloudEvent("1", `,"data":{"amount":5}`), "OrderPlaced", "Paid", 1), apitest.IsCloudEvent).Check(t, 201)
	old, late := `"schema":1,"data":{"amount":5}`, `"schema":2,"data":{"amount":500}`
	for query, want := range map[string]string{"schema=Paid:1": old, "schema=Paid:2": late, "schema=Paid:2&schema=Paid:2": late, "": late} {
		for _, path := range []string{stream + "?", "/v1/events?type=Paid&"} {
			for _, accept := range []string{"Accept: application/json", "Accept: application/x-ndjson"} {
				if got := ts.Get(path+query, accept).Body; strings.Count(got, want) != 5 {
					t.Errorf("%s%s, %s: %s", path, query, accept, got)
				}
			}
		}
		if got := ts.Post("/v1/query?"+query, `{"query":{"items":[{"types":["Paid"]}]}}`).Body; strings.Count(got, want) != 5 {
			t.Errorf("query %s: %s", query, got)
		}
		amount := want[strings.Index(want, "{"):]
		ts.Get("/v1/streams/order-1/state?"+query).Check(t, 200, `"state":`+amount)
		ts.Get(stream+"/2?"+query).Check(t, 200, want)
		ts.Get(stream+"/2?"+query, apitest.AsksOne).Check(t, 200, `"data":`+amount)
		if got := ts.Get(stream+"?"+query, apitest.AsksBatch).Body; strings.Count(got, `"data":`+amount) != 5 {
			t.Errorf("CloudEvents %s: %s", query, got)
		}
	}
	for _, wrong := range []string{"Paid", "Paid:0", "Paid:x", ":1", "Paid:1&schema=Paid:2", "Paid:1&raw=true"} {
		ts.Get(stream+"?schema="+wrong).Check(t, 400, "schema: ")
	}
}

// If an event cannot be converted to the client's version, the read fails instead of returning an incomplete history.
func TestSchemas_UnconvertibleEvent(t *testing.T) {
	ts := apitest.Serve(t, apitest.NewNode())
	ts.Registers(t, "Paid", euros, cents, cash)
	const stream = "/v1/streams/order-1/events"
	for i := range 5 {
		method := "card"
		if i == 3 {
			method = "cash"
		}
		ts.Post(stream, fmt.Sprintf(`{"type":"Paid","schema":3,"data":{"amount":500,"method":%q}}`, method)).Check(t, 201)
	}
	const which = `"event_type":"Paid","schema":3,"position":14`
	for _, path := range []string{stream + "?schema=Paid:2", "/v1/events?schema=Paid:2&after=1", "/v1/events/14?schema=Paid:2", "/v1/streams/order-1/state?schema=Paid:2", stream + "?schema=Paid:2&order=desc"} {
		ts.Get(path).Check(t, 409, "schema-unknown", which)
	}
	ts.Get(stream+"?schema=Paid:2", apitest.AsksBatch).Check(t, 409, which)
	ts.Get(stream+"?schema=Paid:2", "Accept: application/x-ndjson").Check(t, 409, which)
	ts.Get(stream).Check(t, 409, which) // schema 2 makes version 1 the default
	ts.Get(stream+"?schema=Paid:3").Check(t, 200, `"version":5`)
	ts.Get(stream+"?schema=Paid:2&limit=3").Check(t, 200, `"next":`)

	// A subscriber receives the preceding events and then the error. On reconnection, it gets an error status.
	f := ts.Follow(ts.HTTP1, stream+"?follow=true&schema=Paid:2")
	for _, want := range []string{`"position":11`, `"position":12`, `"position":13`, `"heartbeat":{"position":13}`, "schema-unknown"} {
		if got := line(f); !strings.Contains(got, want) {
			t.Fatalf("got %s, want %s", got, want)
		}
	}
	ts.Get(stream+"?schema=Paid:2", "Accept: text/event-stream", "Last-Event-ID: 13", "User-Agent: Go-http-client/1.1").Check(t, 409, which)
	ts.Get(stream+"?schema=Paid:2", "Accept: text/event-stream", "Last-Event-ID: 13", "Cache-Control: no-cache").Check(t, 200, "event: problem", which)
	ts.Get("/v1/events?follow=true&type=Paid&schema=Paid:2&after=13").Check(t, 409, which)
}

// A live subscription also stops, after delivering all preceding events.
func TestSchemas_UnconvertibleLiveEvent(t *testing.T) {
	ts := apitest.Serve(t, apitest.NewNode())
	ts.Registers(t, "Paid", euros, cents, cash)
	f := ts.Follow(ts.HTTP1, "/v1/streams/order-1/events?follow=true&schema=Paid:2")
	if got := line(f); !strings.Contains(got, "caught_up") {
		t.Fatal(got)
	}
	ts.Post("/v1/append", `{"events":[{"stream":"order-1","type":"Paid","schema":1,"data":{"amount":5}},{"stream":"order-1","type":"Paid","schema":3,"data":{"amount":5,"method":"cash"}}]}`).Check(t, 201)
	for _, want := range []string{`"data":{"amount":500}`, `"heartbeat":{"position":11}`, "schema-unknown"} {
		if got := line(f); !strings.Contains(got, want) {
			t.Fatalf("got %s, want %s", got, want)
		}
	}
}

// Subscribers that share one read of past events each receive them in their own schema version.
func TestSchemas_Subscribers(t *testing.T) {
	ts := apitest.Serve(t, apitest.NewNode())
	ts.Registers(t, "Paid", euros, strings.Replace(cents, `"unnamed":1,`, "", 1))
	var history []event.Event
	for i := range 2000 {
		history = append(history, event.Event{Stream: "order-1", Type: "Paid", ID: fmt.Sprint(i), Schema: 1, Data: []byte(`{"amount":5}`)})
	}
	ts.Store.AddEvents(history...)
	followers := map[string][]*apitest.Tail{}
	for range 3 {
		for query, want := range map[string]string{"schema=Paid:1": `{"amount":5}`, "schema=Paid:2": `{"amount":500}`} {
			followers[want] = append(followers[want], ts.Follow(ts.HTTP1, "/v1/events?follow=true&type=Paid&"+query))
		}
	}
	for i := range history {
		for want, all := range followers {
			for _, f := range all {
				if got := line(f); !strings.Contains(got, want) {
					t.Fatalf("event %d: got %s, want %s", i, got, want)
				}
			}
		}
	}
}

// A type is renamed while clients still use the old name.
func TestSchemas_NewName(t *testing.T) {
	ts := apitest.Serve(t, apitest.NewNode())
	ts.Registers(t, "Paid", euros)
	ts.Post("/v1/streams/order-1/events", `{"type":"Paid","data":{"amount":5}}`).Check(t, 201)
	f := ts.Follow(ts.HTTP1, "/v1/events?follow=true&type=Paid")
	for _, want := range []string{`"type":"Paid"`, "caught_up"} {
		if got := line(f); !strings.Contains(got, want) {
			t.Fatalf("got %s, want %s", got, want)
		}
	}
	ts.Do("PUT", "/v1/types/Paid/schemas/2", `{"schema":{},"renamed":"Received","unnamed":1,"upcast":"{'sum': data.amount}","downcast":"{'amount': data.sum}",
		"examples":[{"old":{"amount":5},"new":{"sum":5}}]}`, apitest.IsJSON).Check(t, 201)
	ts.Post("/v1/streams/order-1/events", `{"type":"Received","data":{"sum":7}}`).Check(t, 201)
	if got, want := line(f), `"type":"Paid","schema":1,"data":{"amount":7}`; !strings.Contains(got, want) {
		t.Errorf("got %s, want %s", got, want)
	}
	ts.Post("/v1/streams/order-1/events", `{"type":"Paid","data":{"amount":6}}`).Check(t, 201)
	for _, path := range []string{"/v1/events?type=Paid", "/v1/events?type=Received", "/v1/events?type=Paid&schema=Paid:1", "/v1/streams/order-1/events?"} {
		ts.Get(path).Check(t, 200, `"data":{"amount":5}`, `"data":{"amount":7}`, `"data":{"amount":6}`)
	}
	ts.Get("/v1/events?type=Paid&raw=true").Check(t, 200, `"data":{"amount":5}`, `"data":{"amount":6}`)
	if got := ts.Get("/v1/events?type=Paid&raw=true").Body; strings.Contains(got, "Received") {
		t.Errorf("as stored: %s", got)
	}
	ts.Get("/v1/events?schema=Paid:2").Check(t, 200, `"type":"Received"`, `{"sum":5}`, `{"sum":7}`, `{"sum":6}`)
	// After the rename, append conditions match the same events as reads.
	ts.Post("/v1/append", `{"events":[{"stream":"order-2","type":"Paid","data":{"amount":1}}],"conditions":[{"query":{"items":[{"types":["Received"]}]},"after":5}]}`).Check(t, 409, "condition-failed")
	ts.Get("/v1/types").Check(t, 200, `"renamed":"Received"`, `"unnamed":1`)
}

// A client that requests a pending schema version is told to retry.
func TestSchemas_Pending(t *testing.T) {
	ts := apitest.Serve(t, apitest.NewNode())
	ts.Registers(t, "Paid", euros)
	ts.Do("PUT", "/v1/projections/sum", `{"match":{"types":["Paid"]},"when":{"Paid":"{'n': 1}"}}`, apitest.IsJSON)
	ts.Post("/v1/streams/order-1/events", `{"type":"Paid","data":{"amount":5}}`).Check(t, 201)
	ts.Store.Paused.Store(true)
	ts.Do("PUT", "/v1/types/Paid/schemas/2", cents, apitest.IsJSON).Check(t, 202)
	ts.Get("/v1/events?schema=Paid:2").CheckProblem(t, 503, api.CodeOverloaded, "Paid")
	ts.Post("/v1/streams/order-1/events?schema=Paid:2", `{"type":"Paid","data":{"amount":5}}`).CheckProblem(t, 503, api.CodeOverloaded, "Paid")
	ts.Get("/v1/events?schema=Paid:3").Check(t, 409, "schema-unknown")
}

// Even if the failure occurs after many chunks, the response must not look complete: a page is rejected, and NDJSON is aborted.
func TestSchemas_UnconvertibleEventLateInResponse(t *testing.T) {
	ts := apitest.Serve(t, apitest.NewNode())
	ts.Registers(t, "Paid", euros, cents, cash)
	var events []event.Event
	for i := range 5000 {
		method := "card"
		if i == 4990 {
			method = "cash"
		}
		events = append(events, event.Event{Stream: "order-1", Type: "Paid", ID: fmt.Sprint(i), Schema: 3, Data: fmt.Appendf(nil, `{"amount":5,"method":%q}`, method)})
	}
	ts.Store.AddEvents(events...)
	const path = "/v1/streams/order-1/events?schema=Paid:2&limit=10000"
	ts.Get(path).Check(t, 409, "schema-unknown")
	r, err := http.NewRequestWithContext(t.Context(), http.MethodGet, ts.URL+path, http.NoBody)
	if err != nil {
		t.Fatal(err)
	}
	r.Header.Set("Accept", "application/x-ndjson")
	resp, err := ts.HTTP1.Do(r)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	if got, err := io.ReadAll(resp.Body); err == nil {
		t.Errorf("status %d, and %d bytes that look whole", resp.StatusCode, len(got))
	}
}

// An event type is renamed after the leader has checked an append's condition, but before the append is applied.
func TestSchemas_NewNameAfterPrecheck(t *testing.T) {
	ts := apitest.Serve(t, apitest.NewNode())
	ts.Registers(t, "Paid", euros)
	ts.Post("/v1/streams/order-1/events", `{"type":"Paid","data":{"amount":5}}`).Check(t, 201)
	verified := ts.Store.Last()
	ts.Do("PUT", "/v1/types/Paid/schemas/2", `{"schema":{},"renamed":"Received","upcast":"data","examples":[{"old":{"amount":5},"new":{"amount":5}}]}`, apitest.IsJSON).Check(t, 201)
	query := event.Query{Items: []event.QueryItem{{Types: []string{"Received"}}}}
	got, err := ts.Store.Apply(1_900_000_000_000_000_000, event.Command{Kind: event.KindAppend, Seed: event.NewSeed(), VerifiedTo: verified, Append: event.Append{
		Events:     []event.Event{{Stream: "order-2", Type: "Reminded", Data: []byte(`{"amount":1}`)}},
		Conditions: []event.Condition{{Kind: event.NoMatch, Query: query}},
	}})
	if err != nil || got[0].Code != event.ConditionFailed {
		t.Errorf("%+v, %v", got, err)
	}
}

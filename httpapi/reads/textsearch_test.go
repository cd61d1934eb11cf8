package reads_test

import (
	"regexp"
	"runtime"
	"strings"
	"testing"
	"time"

	"cairn/event"
	"cairn/httpapi/apitest"
	"cairn/internal/testutil/eventually"
)

// A text search matches the decoded event data, ignoring case and JSON escapes.
func TestTextSearch(t *testing.T) {
	ts := apitest.Serve(t, apitest.NewNode())
	for _, data := range []string{
		`{"city":"Tromsø"}`, `{"to":{"city":"TROMS\u00d8"}}`, `{"tromsø":1}`, `{"lines":["a",{"note":"via tromsø, express"}]}`, `{"n":1042.50}`, `"Oslo"`,
	} {
		ts.Store.AddEvents(event.Event{Stream: "order-1", Type: "Placed", Data: []byte(data)})
	}
	found := func(path string, want ...string) {
		t.Helper()
		a := ts.Get(path)
		a.Check(t, 200)
		if strings.Count(a.Body, `"position"`) != len(want) {
			t.Errorf("%s: %s", path, a.Body)
		}
		for _, part := range want {
			if !strings.Contains(a.Body, part) {
				t.Errorf("%s lacks %s: %s", path, part, a.Body)
			}
		}
	}
	found("/v1/events?order=desc&text=troms%C3%B8", `"position":2,`, `"position":3,`, `"position":5,`)
	found("/v1/events?text=1042.5", `"position":6,`)
	found("/v1/events?text=oslo&stream_prefix=order", `"position":7,`)
	found("/v1/events?text=oslo&stream_prefix=account")
	ts.Store.AddEvents(event.Event{Stream: "order-2", Type: "Placed", ID: "Order-7-Placed"})
	found("/v1/events?text=order-7-placed", `"position":8,`)
	ts.Store.AddEvents(event.Event{Stream: "case-1", Type: "Said", Meta: []byte(`{"said":[{"who":"triage","text":"I use 40 of it."}]}`)})
	found("/v1/events?text=i+use+40&preview=1", `"position":9,`)
	found("/v1/events?text=triage", `"position":9,`)
	found("/v1/events?text=who")
	ts.Get("/v1/events?text=a").Check(t, 400, "two characters")
	ts.Get("/v1/events?text=oslo&follow=true").Check(t, 400, "subscription")

	orders := ts.Token(t, "orders", event.Rights{Read: []string{"order-*"}})
	ts.Require()
	ts.Get("/v1/events?text=oslo", orders).Check(t, 403)
	ts.Get("/v1/events?text=oslo&category=order", orders).Check(t, 200, `"position":7,`)
}

// Revoking the token ends a long search, even before its first match.
func TestTextSearch_Revoked(t *testing.T) {
	ts := apitest.Serve(t, apitest.NewNode())
	reader := ts.Token(t, "reader", event.Rights{Read: []string{"*"}})
	ts.Require()
	turns := int64(max(1, runtime.GOMAXPROCS(0)/2))
	if err := ts.RequestNode().Turns.Sem.Acquire(t.Context(), turns); err != nil {
		t.Fatal(err)
	}
	got := make(chan apitest.Answer, 1)
	go func() { got <- ts.Get("/v1/events?text=oslo", reader, "Accept: application/x-ndjson") }()
	eventually.True(t, "the search waits for its turn", func() bool { return ts.RequestNode().Turns.Waiting.Load() > 0 })
	ts.Do("DELETE", "/v1/tokens/reader", "", ts.Operator()).Check(t, 204)
	release := time.AfterFunc(time.Minute, func() { ts.RequestNode().Turns.Sem.Release(turns) })
	a := <-got
	if a.Check(t, 401, "unauthenticated"); release.Stop() {
		ts.RequestNode().Turns.Sem.Release(turns)
	}
}

// An event is found by the id that a server gave it, without its stream.
func TestEvent_ByIDAlone(t *testing.T) {
	ts := apitest.Serve(t, apitest.NewNode())
	ts.Post("/v1/streams/order-1/events", `{"type":"Placed"}`).Check(t, 201)
	id := regexp.MustCompile(`"id":"([^"]+)"`).FindStringSubmatch(ts.Get("/v1/events/2").Body)[1]
	ts.Get("/v1/events/"+id).Check(t, 200, `"position":2,`)
	ts.Get("/v1/events/"+id+"/groups").Check(t, 200)
	ts.Get("/v1/events/"+event.NewID()).Check(t, 404, "no event has this id")
}

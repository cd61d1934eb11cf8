package reads

import (
	"bufio"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"

	"cairn/event"
	"cairn/feature/subscription"
)

// Subscribers share chunks of past events under a key, which must differ for different filters.
func TestSubscriber_SubjectIsUnique(t *testing.T) {
	subject := func(types ...string) string {
		f := &subscriber{span: span{filter: event.Filter{Query: event.Query{Items: []event.QueryItem{{Types: types}}}}}}
		return f.subject()
	}
	if subject("Order placed") == subject("Order", "placed") {
		t.Error("one type with a space reads like two types")
	}
}

// A subscriber notices if an event type is renamed while it is reading past events.
func TestSchemas_NewNameBetweenChunks(t *testing.T) {
	ts := serve(t, newNode(t))
	ts.do("PUT", "/v1/types/Paid/schemas/1", `{"schema":{"type":"object"}}`, 201)
	query := event.Query{Items: []event.QueryItem{{Types: []string{"Paid"}}}}
	f := &subscriber{s: ts.Service, ctx: t.Context(), query: query, span: span{filter: event.Filter{Query: query}, window: defaultWindow}}
	defer f.release()
	if err := f.refreshSchemas(); err != nil {
		t.Fatal(err)
	}
	ts.do("PUT", "/v1/types/Paid/schemas/2", `{"schema":{},"renamed":"Received","upcast":"data","examples":[{"old":{"amount":5},"new":{"amount":5}}]}`, 201)
	if _, _, err := f.next(f.subject()); err != nil { // the next chunk of the history
		t.Fatal(err)
	}
	if err := f.refreshSchemas(); err != nil {
		t.Fatal(err)
	}
	if got := f.span.filter.Query.Items[0].Types; !slices.Contains(got, "Received") {
		t.Errorf("from now on it gets events of the types %q", got)
	}
}

// history subscribes, and returns the positions of the events before caught_up, and the position of that message.
func (ts *testServer) history(path string) (positions []uint64, at uint64) {
	ts.t.Helper()
	body := ts.send("GET", path, "", http.Header{"Accept": {"text/event-stream"}}, 200)
	defer body.Close()
	var name, id string
	for lines := bufio.NewScanner(body); lines.Scan(); {
		switch field, value, _ := strings.Cut(lines.Text(), ": "); field {
		case "event":
			name = value
		case "id":
			id = value
		case "data":
			var e struct{ Position uint64 }
			if err := json.Unmarshal([]byte(value), &e); err != nil || id != fmt.Sprint(e.Position, "@", testLog) {
				ts.t.Fatalf("id %s with %s: %v", id, value, err)
			}
			if name == "caught_up" {
				return positions, e.Position
			}
			if name == "" {
				positions = append(positions, e.Position)
			}
			name = ""
		}
	}
	ts.t.Fatal("the subscription ended before caught_up")
	return nil, 0
}

// Subscribers to the same history share one read of the log.
func TestFollow_SharesHistory(t *testing.T) {
	store := newNode(t)
	for i := range 400 {
		store.add(event.Event{Stream: fmt.Sprint("s-", i%3), Type: "T", Data: fmt.Appendf(nil, `"%0*d"`, 500, i)})
	}
	ts := serve(t, store)
	last := store.last()
	others := &subscriber{frame: framer{sse: true, logID: testLog}}
	defer ts.shared.join(others.subject())() // simulates another subscriber that is catching up
	for i, path := range []string{"/v1/events", "/v1/events", "/v1/events?after=0", "/v1/events?category=s"} {
		store.readings.Store(0)
		got, at := ts.history(path)
		if at != last || len(got) == 0 || got[len(got)-1] != last || i < 3 && !slices.Equal(got, upTo(1, last)) {
			t.Errorf("%s: %d events, caught up at %d", path, len(got), at)
		}
		if n := store.readings.Load(); (n > 0) != (i == 0 || i == 3) {
			t.Errorf("reader %d of %s: %d readings of the log", i, path, n)
		}
	}
}

// An event that is deleted between notifying a subscriber and sending the event is omitted.
func TestHub_Deleted(t *testing.T) {
	ts := serve(t, newNode(t))
	sub := ts.hub.Subscribe(event.Filter{Category: "thread"}, 0, ts.store.last())
	defer ts.hub.Unsubscribe(sub)
	ts.store.add(event.Event{Stream: "thread-8", Type: "Said"})
	<-sub.Wake
	ts.do("DELETE", "/v1/streams/thread-8", "", 200)
	if got := ts.hub.Gather(sub, nil); len(got.Events) > 0 || got.State != subscription.UpToDate {
		t.Errorf("%+v", got)
	}
}

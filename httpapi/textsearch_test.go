package httpapi

import (
	"regexp"
	"runtime"
	"strings"
	"testing"
	"time"

	"cairn/event"
	"cairn/internal/eventually"
)

// Somebody who only remembers a word finds the events that have it in their data, as a person reads them.
func TestTextSearch(t *testing.T) {
	ts := serve(t, newNode())
	for _, data := range []string{
		`{"city":"Tromsø"}`, `{"to":{"city":"TROMS\u00d8"}}`, `{"tromsø":1}`, `{"lines":["a",{"note":"via tromsø, express"}]}`, `{"n":1042.50}`, `"Oslo"`,
	} {
		ts.store.add(event.Event{Stream: "order-1", Type: "Placed", Data: []byte(data)})
	}
	found := func(path string, want ...string) {
		t.Helper()
		a := ts.get(path)
		a.check(t, 200)
		if strings.Count(a.body, `"position"`) != len(want) {
			t.Errorf("%s: %s", path, a.body)
		}
		for _, part := range want {
			if !strings.Contains(a.body, part) {
				t.Errorf("%s lacks %s: %s", path, part, a.body)
			}
		}
	}
	found("/v1/events?order=desc&text=troms%C3%B8", `"position":2,`, `"position":3,`, `"position":5,`)
	found("/v1/events?text=1042.5", `"position":6,`)
	found("/v1/events?text=oslo&stream_prefix=order", `"position":7,`)
	found("/v1/events?text=oslo&stream_prefix=account")
	ts.store.add(event.Event{Stream: "order-2", Type: "Placed", ID: "Order-7-Placed"})
	found("/v1/events?text=order-7-placed", `"position":8,`)
	ts.store.add(event.Event{Stream: "case-1", Type: "Said", Meta: []byte(`{"said":[{"who":"triage","text":"I use 40 of it."}]}`)})
	found("/v1/events?text=i+use+40&preview=1", `"position":9,`)
	found("/v1/events?text=triage", `"position":9,`)
	found("/v1/events?text=who")
	ts.get("/v1/events?text=a").check(t, 400, "two characters")
	ts.get("/v1/events?text=oslo&follow=true").check(t, 400, "follower")

	orders := ts.token(t, "orders", event.Rights{Read: []string{"order-*"}})
	ts.require()
	ts.get("/v1/events?text=oslo", orders).check(t, 403)
	ts.get("/v1/events?text=oslo&category=order", orders).check(t, 200, `"position":7,`)
}

// A long search ends with its token, also before it has found anything.
func TestTextSearch_Revoked(t *testing.T) {
	ts := serve(t, newNode())
	reader := ts.token(t, "reader", event.Rights{Read: []string{"*"}})
	ts.require()
	turns := int64(max(1, runtime.GOMAXPROCS(0)/2))
	if err := ts.node.Turns.Sem.Acquire(t.Context(), turns); err != nil {
		t.Fatal(err)
	}
	got := make(chan answer, 1)
	go func() { got <- ts.get("/v1/events?text=oslo", reader, "Accept: application/x-ndjson") }()
	eventually.True(t, "the search waits for its turn", func() bool { return ts.node.Turns.Waiting.Load() > 0 })
	ts.do("DELETE", "/v1/tokens/reader", "", ts.operator()).check(t, 204)
	release := time.AfterFunc(time.Minute, func() { ts.node.Turns.Sem.Release(turns) })
	a := <-got
	if a.check(t, 401, "unauthenticated"); release.Stop() {
		ts.node.Turns.Sem.Release(turns)
	}
}

// An event is found by the id that a server gave it, without its stream.
func TestEvent_ByIDAlone(t *testing.T) {
	ts := serve(t, newNode())
	ts.post("/v1/streams/order-1/events", `{"type":"Placed"}`).check(t, 201)
	id := regexp.MustCompile(`"id":"([^"]+)"`).FindStringSubmatch(ts.get("/v1/events/2").body)[1]
	ts.get("/v1/events/"+id).check(t, 200, `"position":2,`)
	ts.get("/v1/events/"+id+"/groups").check(t, 200)
	ts.get("/v1/events/"+event.NewID()).check(t, 404, "no event has this id")
}

// The history of a row tells what each event said, but only to those who may read it.
func TestRowHistory_WithEvents(t *testing.T) {
	ts := serve(t, newNode())
	ts.store.add(event.Event{Stream: "order-1", Type: "Placed", Data: []byte(`{"total":5,"note":"` + strings.Repeat("x", 100) + `"}`)})
	ts.do("PUT", "/v1/projections/orders", `{"match":{"category":"order"},"when":{"*":"{'total': event.data.total}"}}`, isJSON).check(t, 202, `"live"`)
	const path = "/v1/projections/orders/rows/order-1/history?preview=20"
	ts.get(path).check(t, 200, `"state":{"total":5},"event":{"position":2,`, `"data_size":`)
	rows := ts.token(t, "rows", event.Rights{Projections: []string{"orders"}})
	ts.require()
	if a := ts.get(path, rows); a.status != 200 || strings.Contains(a.body, "data_size") {
		t.Errorf("%d %s", a.status, a.body)
	}
}

// What needs a person comes in one response, without what the caller may not see.
func TestAttention(t *testing.T) {
	ts := serve(t, newNode())
	ts.get("/v1/attention").check(t, 200, `{"entries":[]}`)
	ts.do("PUT", "/v1/projections/carts", `{"match":{"category":"cart"},"init":{"n":0},"when":{"Added":"{'n': state.n + event.data.n}"}}`, isJSON).check(t, 202, `"live"`)
	ts.store.add(event.Event{Stream: "cart-1", Type: "Added", Data: []byte(`{"n":"two"}`)})
	ts.do("PUT", "/v1/groups/mailer", `{"match":{"category":"cart"},"start":"beginning"}`, isJSON).check(t, 201)
	eventually.True(t, "the row is stopped", func() bool { return strings.Contains(ts.get("/v1/projections/carts").body, `"failed":1`) })
	ts.node.Decisions.Add(1)
	a := ts.get("/v1/attention?consistency=local")
	a.check(t, 200, `"kind":"stopped"`, `"projection":"carts"`, `"rows":{"failed":1}`, `"failure":{"key":"cart-1"`)
	lease := ts.post("/v1/groups/mailer/lease", `{"worker":"ann"}`)
	lease.check(t, 200)
	fence := regexp.MustCompile(`"fence":(\d+)`).FindStringSubmatch(lease.body)[1]
	position := regexp.MustCompile(`"position":(\d+)`).FindStringSubmatch(lease.body)[1]
	ts.post("/v1/groups/mailer/settle", `{"results":[{"position":`+position+`,"fence":`+fence+`,"result":"park","reason":"a secret"}]}`).check(t, 200, `"status":200`)
	ts.node.Decisions.Add(1)
	a = ts.get("/v1/attention")
	a.check(t, 200, `"kind":"parked"`, `"reason":"a secret"`, `"events":1`)
	cause := regexp.MustCompile(`"cause":"(\w+)"`).FindStringSubmatch(a.body)[1]
	ts.get("/v1/groups/mailer/parked?cause="+cause).check(t, 200, `"position":`+position)
	ts.get("/v1/groups/mailer/parked?cause=another").check(t, 200, `{"parked":[]}`)
	ts.get("/v1/events/"+position+"/groups").check(t, 200, `"state":"parked"`, `"reason":"a secret"`)
	reader := ts.token(t, "reader", event.Rights{Read: []string{"*"}})
	mailer := ts.token(t, "mailer", event.Rights{Work: []string{"mailer"}})
	ts.require()
	for _, path := range []string{"/v1/attention", "/v1/events/" + position + "/groups"} {
		if a := ts.get(path, reader); a.status != 200 || strings.Contains(a.body, "secret") {
			t.Errorf("who may only read gets the reason: %d %s", a.status, a.body)
		}
	}
	if a := ts.get("/v1/attention", mailer); a.status != 200 || strings.Contains(a.body, "carts") {
		t.Errorf("%d %s", a.status, a.body)
	}
	ts.get("/v1/events/4/groups", mailer).check(t, 403)
}

// The next request sees what a person has decided, and no decision waits while somebody counts.
func TestAttention_Decisions(t *testing.T) {
	w := serveWork(t, `{}`)
	w.add("a", "b")
	shows := func(after string, want bool, part string) {
		t.Helper()
		if a := w.want(200, w.get("/v1/attention")); strings.Contains(a.body, part) != want {
			t.Errorf("after %s, %s is shown: %t, want %t: %s", after, part, !want, want, a.body)
		}
	}
	shows("nothing", false, `"paused"`)
	w.want(200, w.post("/v1/groups/mailer/pause", `{}`))
	shows("pause", true, `"paused"`)
	w.want(200, w.post("/v1/groups/mailer/resume", `{}`))
	shows("resume", false, `"paused"`)
	w.settled(w.lease(`{"max":1}`)[0], `"result":"park","reason":"a secret"`)
	w.node.Decisions.Add(1)
	shows("park", true, "a secret")
	w.want(202, w.post("/v1/erasures", `{"stream":"a","reason":"asked for"}`))
	shows("an erasure", false, "a secret")

	turns := int64(max(1, runtime.GOMAXPROCS(0)/2))
	if err := w.node.Turns.Sem.Acquire(t.Context(), turns); err != nil {
		t.Fatal(err)
	}
	w.node.Decisions.Add(1) // so that what was found before is out of date
	counted := make(chan answer)
	go func() { counted <- w.get("/v1/attention") }()
	eventually.True(t, "somebody counts", func() bool { return w.node.Turns.Waiting.Load() > 0 })
	defer func() {
		w.node.Turns.Sem.Release(turns)
		w.want(200, <-counted)
	}()
	for _, decision := range []string{"parked/retry", "parked/drop", "pause", "resume"} {
		w.want(200, w.post("/v1/groups/mailer/"+decision, `{}`))
	}
}

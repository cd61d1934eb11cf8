package timers_test

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"cairn/client/api"
	"cairn/event"
	"cairn/feature/work"
	"cairn/httpapi/apitest"
)

const (
	held      = `"events":[{"stream":"hold-1","type":"Held"}]`
	expired   = `"events":[{"stream":"hold-1","type":"Expired","data":{"amount":5}}]`
	untouched = `{"stream":"hold-1","no_later_events":true}`
	unpaid    = `{"query":{"items":[{"types":["Held","Paid"]}]},"no_later_events":true}`
)

// holds is a server whose timers fire on demand.
type holds struct {
	*apitest.Server
	t     *testing.T
	ahead atomic.Int64
}

func serveHolds(t *testing.T) *holds { return serveHoldsAt(t, event.ClusterVersionNewest) }

func serveHoldsAt(t *testing.T, version uint32) *holds {
	h, n := &holds{t: t}, apitest.NewNodeAt(version)
	clock := n.Now
	n.Now = func() int64 { return clock() + h.ahead.Load() }
	h.Server = apitest.Serve(t, n)
	return h
}

// hold returns an append that sets the timer k/0 with a condition.
func hold(condition string) string {
	return `{` + held + `,"timers":[{"key":"k","in":"1m",` + expired + `,"conditions":[` + condition + `]}]}`
}

func (h *holds) schedule(key, condition string) {
	h.t.Helper()
	h.Post("/v1/append", `{"in":"1m",`+expired+`,"conditions":[`+condition+`]}`, "Idempotency-Key: "+key).Check(h.t, 202)
}

func (h *holds) add(typ string) { h.Store.Add(event.Event{Stream: "hold-1", Type: typ}) }

func (h *holds) delete() { h.Do("DELETE", "/v1/streams/hold-1", "").Check(h.t, 200) }

func (h *holds) basis() string {
	return fmt.Sprintf(`{"stream":"hold-1","basis":"%d@%s"}`, h.Store.Last(), h.Store.Machine.LogID())
}

func (h *holds) define(path, body string) {
	h.t.Helper()
	if a := h.Do("PUT", path, body, apitest.IsJSON); a.Status >= 300 {
		h.t.Fatalf("PUT %s: got %d %s, want success", path, a.Status, a.Body)
	}
	h.Store.Enforce()
}

// fire fires all timers, and returns the one with the given ID.
func (h *holds) fire(id string) work.Timer {
	h.t.Helper()
	h.ahead.Add(int64(time.Hour))
	if err := h.Store.FireTimers(); err != nil {
		h.t.Fatal(err)
	}
	timer, err := work.TimerByID(h.Store.Machine, id)
	if err != nil {
		h.t.Fatal(err)
	}
	return timer
}

// expect fires all timers, and checks the state of k/0.
func (h *holds) expect(want string) {
	h.t.Helper()
	got := h.fire("k/0")
	if wrote := got.First > 0; got.Result != want || wrote != (want == api.TimerFired) {
		h.t.Fatalf("the timer is %q at position %d (%s), want %s", got.Result, got.First, got.Reason, want)
	}
}

func TestTimeout_Conditions(t *testing.T) {
	ways := map[string]func(*holds){
		"attached":    func(h *holds) { h.Post("/v1/append", hold(untouched)).Check(h.t, 201) },
		"stand-alone": func(h *holds) { h.schedule("k", untouched) },
		"basis":       func(h *holds) { h.schedule("k", h.basis()) },
		"recreated stream": func(h *holds) {
			h.delete()
			h.Post("/v1/append", `{"conditions":[{"stream":"hold-1","version":0}],`+hold(`{"stream":"hold-1","version":1}`)[1:]).Check(h.t, 201)
		},
	}
	for name, set := range ways {
		for _, c := range []struct {
			name, want string
			change     func(*holds)
		}{
			{"schema", api.TimerFired, func(h *holds) { h.define("/v1/types/Held/schemas/1", `{"schema":{}}`) }},
			{"payment", api.TimerRefused, func(h *holds) { h.add("Paid") }},
			{"deletion", api.TimerRefused, (*holds).delete},
		} {
			t.Run(name+"/"+c.name, func(t *testing.T) {
				h := serveHolds(t)
				h.add("Held")
				set(h)
				c.change(h)
				h.expect(c.want)
			})
		}
	}
}

func TestTimeout_Query(t *testing.T) {
	for typ, want := range map[string]string{"Noted": api.TimerFired, "Paid": api.TimerRefused} {
		h := serveHolds(t)
		h.Post("/v1/append", hold(unpaid)).Check(t, 201)
		h.add(typ)
		h.expect(want)
	}
}

func TestTimeout_KeepsSchemaVersion(t *testing.T) {
	schemas := []struct{ path, body string }{
		{"Expired/schemas/1", `{"schema":{"required":["amount"]}}`},
		{"Expired/schemas/2", `{"schema":{"required":["cents"]},"upcast":"{'cents': data.amount * 100}","examples":[{"old":{"amount":1},"new":{"cents":100}}]}`},
		{"Expired/schemas/3", `{"schema":{"required":["cents"]},"upcast":"data","renamed":"Lapsed","examples":[{"old":{"cents":1},"new":{"cents":1}}]}`},
	}
	for setBefore := range 2 {
		h := serveHolds(t)
		for i, s := range schemas {
			if i == setBefore {
				h.schedule("k", untouched)
			}
			h.define("/v1/types/"+s.path, s.body)
		}
		h.define("/v1/projections/holds", `{"match":{"category":"hold"},"init":{},"when":{"Lapsed":"{'cents': event.data.cents}"},`+
			`"guards":{"Lapsed":[{"rule":"event.data.cents > 0","message":"empty"}]}}`)
		h.expect(api.TimerFired)
		h.Get("/v1/projections/holds/rows/hold-1").Check(t, 200, `"cents":500`)
	}
}

func TestTimeout_SharedKey(t *testing.T) {
	const key, alone = "Idempotency-Key: k", `{"in":"1m",` + expired + `}`
	for name, requests := range map[string][]string{
		"own append":            {hold(untouched)},
		"own append, identical": {strings.Replace(hold(untouched), held, expired, 1)},
		"earlier append":        {`{` + held + `}`, alone},
		"earlier, identical":    {`{` + expired + `}`, alone},
		"later append":          {alone, `{` + held + `}`},
	} {
		t.Run(name, func(t *testing.T) {
			h := serveHolds(t)
			for _, body := range requests {
				h.Post("/v1/append", body, key)
			}
			h.expect(api.TimerFired)
			h.Get("/v1/streams/hold-1/events/2").Check(t, 200, "Expired")
		})
	}
}

func TestTimeout_Rejected(t *testing.T) {
	h := serveHolds(t)
	h.Post("/v1/streams/hold-1/events", `{"type":"Opened","id":"taken"}`).Check(t, 201)
	for _, c := range []struct {
		body   string
		status int
		want   string
	}{
		{hold(`{"stream":"hold-1","version":1}`), 400, "would never fire"},
		{hold(h.basis()), 400, "would never fire"},
		{strings.ReplaceAll(hold(""), `"type"`, `"id":"same","type"`), 409, "id-reused"},
		{`{"in":"1m","events":[{"stream":"hold-1","type":"T","id":"taken"}]}`, 409, "id-reused"},
		{hold(`{"stream":"hold-1","no_later_events":false}`), 400, "must be true"},
		{hold(`{"after":1,` + unpaid[1:]), 400, "conditions[0]"},
		{hold(`{"stream":"","no_later_events":true}`), 400, "must not be empty"},
		{`{` + held + `,"conditions":[` + untouched + `]}`, 400, "only in a timer"},
		{`{"in":"1m","cancel_timers":["k/0"],` + held + `}`, 400, "cannot cancel"},
		{`{"cancel_timers":[7],` + held + `}`, 400, "cancel_timers[0]"},
		{`{"cancel_timers":["k/0"]}`, 400, "at least one event"},
	} {
		postUnwritten(t, h.Server, c.body).Check(t, c.status, c.want)
	}
	const lines = "Content-Type: application/x-ndjson"
	h.Do("POST", "/v1/append", `{`+held+`,"conditions":[`+untouched+"]}\n", lines).Check(t, 200, "only in a timer")
	h.Do("POST", "/v1/append", hold("")+"\n", lines).Check(t, 200, "not available in NDJSON")

	old := apitest.Serve(t, apitest.NewNodeAt(event.ClusterVersionTimeouts-1))
	postUnwritten(t, old, hold(untouched)).Check(t, 400, "needs cluster version 10")
	postUnwritten(t, old, `{"cancel_timers":["k/0"],`+held+`}`).Check(t, 400, "needs cluster version 10")
}

func TestTimeout_Cancel(t *testing.T) {
	for _, sets := range []string{"", inHour} {
		h := serveHolds(t)
		stale := h.basis()
		h.Post("/v1/append", hold("")).Check(t, 201)
		pay := func(condition string) string {
			return `{"cancel_timers":["k/0","unknown","k/0"],"conditions":[` + condition + `],` + placed(sets)[1:]
		}
		postUnwritten(t, h.Server, pay(stale)).Check(t, 409, "condition-failed")
		body := pay(h.basis())
		h.Post("/v1/append", body, "Idempotency-Key: pay").Check(t, 201, `"cancelled_timers":["k/0"]`)
		postUnwritten(t, h.Server, body, "Idempotency-Key: pay").Check(t, 200, `"cancelled_timers":["k/0"]`)
		h.expect(api.TimerCancelled)
	}
}

func TestTimeout_RepeatAddsCancellation(t *testing.T) {
	const key, cancels = "Idempotency-Key: pay", `{"cancel_timers":["k/0"],`
	h := serveHolds(t)
	h.schedule("k", "")
	h.Post("/v1/append", placed(), key).Check(t, 201)
	postUnwritten(t, h.Server, cancels+placed()[1:], key).Check(t, 409, "id-reused")
	h.expect(api.TimerFired)
	postUnwritten(t, h.Server, cancels+placed()[1:], key).Check(t, 200)

	// A true retry succeeds although the timer, unknown to the first attempt, is now pending.
	h = serveHolds(t)
	h.Post("/v1/append", cancels+hold("")[1:], key).Check(t, 201)
	postUnwritten(t, h.Server, cancels+hold("")[1:], key).Check(t, 200)
}

func TestTimeout_OlderClusterVersion(t *testing.T) {
	for name, set := range map[string]func(*holds){
		"shared key": func(h *holds) { h.Post("/v1/append", hold(""), "Idempotency-Key: k").Check(h.t, 201) },
		"ID of its own append": func(h *holds) {
			h.Post("/v1/append", strings.ReplaceAll(hold(""), `"type"`, `"id":"same","type"`)).Check(h.t, 201)
		},
		"taken ID": func(h *holds) {
			h.Post("/v1/streams/hold-1/events", `{"type":"Held","id":"taken"}`).Check(h.t, 201)
			h.Post("/v1/append", `{"in":"1m","events":[{"stream":"hold-1","type":"T","id":"taken"}]}`, "Idempotency-Key: k").Check(h.t, 202)
		},
		"schema": func(h *holds) {
			h.add("Held")
			h.schedule("k", h.basis())
			h.define("/v1/types/Held/schemas/1", `{"schema":{}}`)
		},
	} {
		t.Run(name, func(t *testing.T) {
			h := serveHoldsAt(t, event.ClusterVersionTimeouts-1)
			set(h)
			h.expect(api.TimerRefused)
		})
	}
}

func TestTimeout_FiresWhileCancelling(t *testing.T) {
	h := serveHolds(t)
	h.Post("/v1/append", hold("")).Check(t, 201)
	h.ahead.Add(int64(time.Hour))
	h.Store.Set(func() {
		h.Store.Hook = func(context.Context, *event.Append) error { return h.Store.FireTimers() }
	})
	h.Post("/v1/append", `{"cancel_timers":["k/0"],`+placed()[1:]).Check(t, 201, `"duplicate":false}`)
	h.expect(api.TimerFired)
}

func TestTimer_URLs(t *testing.T) {
	h := serveHolds(t)
	h.schedule("k", "")
	h.schedule("a//../b", "")
	h.Get("/v1/timers/k/0").Check(t, 200, `"id":"k/0"`)
	h.Get("/v1/timers/other?id=k/0").Check(t, 400)
	h.Do("DELETE", "/v1/timers/-?id=a%2F%2F..%2Fb%2F0", "").Check(t, 200, `"id":"a//../b/0"`, "cancelled")
}

func TestTimer_ForeignIsNotFound(t *testing.T) {
	h := serveHolds(t)
	h.schedule("k", "")
	orders := h.Token(t, "orders", event.Rights{Append: []string{"order-*"}})
	h.Require()
	h.Get("/v1/timers/k/0", orders).CheckProblem(t, 404, api.CodeNotFound, "there is no timer k/0")
	h.Post("/v1/append", `{"cancel_timers":["k/0"],`+placed()[1:], orders).Check(t, 201, `"duplicate":false}`)
	h.expect(api.TimerFired)
}

func TestTimer_ListRefused(t *testing.T) {
	h := serveHolds(t)
	h.schedule("k", untouched)
	h.schedule("fires", "")
	h.Post("/v1/append", `{"in":"2m","events":[{"stream":"hold-1","type":"T","id":"a"}]}`, "Idempotency-Key: clash").Check(t, 202)
	h.Post("/v1/streams/hold-1/events", `{"type":"Paid","id":"a"}`).Check(t, 201)
	h.expect(api.TimerRefused)
	for query, want := range map[string][]string{"limit=1": {"clash/0", "k/0"}, "unexpected=true": {"clash/0"}} {
		var got []string
		for next := "/v1/timers?state=refused&" + query; next != ""; {
			var page api.Timers
			if err := json.Unmarshal([]byte(h.Get(next).Body), &page); err != nil {
				t.Fatal(err)
			}
			for _, timer := range page.Timers {
				got = append(got, timer.ID)
			}
			next = page.Next
		}
		if !slices.Equal(got, want) {
			t.Errorf("refused timers with %s = %v, want %v", query, got, want)
		}
	}
	h.Get("/v1/timers?unexpected=true").Check(t, 400, "state=refused")
}

func TestDeletedID(t *testing.T) {
	h := serveHolds(t)
	open := func(condition string) string {
		return `{"events":[{"stream":"hold-1","type":"Opened","id":"opened"}],"conditions":[` + condition + `]}`
	}
	first := open(h.basis())
	h.Post("/v1/append", `{"in":"1m",`+open("")[1:], "Idempotency-Key: k").Check(t, 202)
	h.Post("/v1/append", first, "Idempotency-Key: first").Check(t, 201)
	h.delete()
	h.Post("/v1/append", first, "Idempotency-Key: first").Check(t, 200, `"deleted":true`)
	h.Post("/v1/append", open(""), "Idempotency-Key: second").Check(t, 200, `"deleted":true`)
	h.Post("/v1/append", open(h.basis())).Check(t, 200, `"deleted":true`)
	h.Post("/v1/append", open(`{"stream":"hold-1","version":0}`), "Idempotency-Key: second").Check(t, 409, "id-reused")
	h.expect(api.TimerRefused)
}

func TestTimer_DeletionHidesCopy(t *testing.T) {
	h := serveHolds(t)
	h.schedule("k", "")
	h.expect(api.TimerFired)
	const all, hidden = "/v1/streams/$timers/events", `"data_base64":"","erased":true`
	h.delete()
	h.Get(all).Check(t, 200, hidden)
	h.Get("/v1/events").Check(t, 200, hidden)

	owner := h.Token(t, "holds", event.Rights{Append: []string{"hold-*"}, Read: []string{"hold-*"}})
	other := h.Token(t, "expiry", event.Rights{Append: []string{"expiry-*"}})
	h.Require()
	if got := h.Get("/v1/timers/k/0", owner); got.Status != 200 || strings.Contains(got.Body, "amount") {
		t.Errorf("got %d %s, want the timer without its events", got.Status, got.Body)
	}
	h.Post("/v1/append", inHour, other, "Idempotency-Key: k").Check(t, 202, `"k/1"`)
}

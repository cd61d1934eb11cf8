package timers_test

import (
	"context"
	"errors"
	"testing"

	"cairn/client/api"
	"cairn/event"
)

// beforeCommit runs f once, after the node has prepared the next append and before the cluster applies it.
func (h *holds) beforeCommit(f func()) {
	hook := func(context.Context, *event.Append) error {
		h.Store.Set(func() { h.Store.Hook = nil })
		f()
		return nil
	}
	h.Store.Set(func() { h.Store.Hook = hook })
}

func TestAttach_CancelsSimultaneousReplacement(t *testing.T) {
	h := serveHolds(t)
	h.schedule("k", "")
	moved := make(chan string, 1)
	h.beforeCommit(func() { moved <- h.move(h.move("k/0", ""), "") })
	a := h.Post("/v1/append", `{"cancel_timers":["k/0"],`+held+`}`)
	last := <-moved
	a.Check(t, 201, `"version":1,`, `"cancelled_timers":["`+last+`"]`)
	if got := h.fire(last); got.Result != api.TimerCancelled {
		t.Errorf("the replacement is %q, want cancelled", got.Result)
	}
}

func TestAttach_SimultaneousKey(t *testing.T) {
	for stream, want := range map[string]struct {
		status int
		text   string
	}{"hold-2": {409, "timer k/0 already exists"}, "other": {201, `"timer":"k/1"`}} {
		h := serveHolds(t)
		team := h.Token(t, "team", event.Rights{Append: []string{"hold-*"}})
		admin := h.Token(t, "admin", event.Rights{Admin: true})
		h.Require()
		h.beforeCommit(func() {
			h.Post("/v1/append", `{"in":"1m","events":[{"stream":"`+stream+`","type":"T"}]}`, "Idempotency-Key: k", admin).Check(t, 202)
		})
		h.Post("/v1/append", hold(""), team).Check(t, want.status, want.text)
	}
}

func TestAttach_ReadBarrierOnlyIfNeeded(t *testing.T) {
	h := serveHolds(t)
	h.Registers(t, "Typed", `{"schema":{}}`)
	h.Store.Set(func() { h.Store.Indexed = errors.New("no read barrier is available") })
	h.Post("/v1/append", hold(untouched)).Check(t, 201, "k/0")
	h.Post("/v1/append", `{"cancel_timers":["k/0"],`+held+`}`).Check(t, 201, "k/0")
	h.Post("/v1/append", `{"cancel_timers":["unknown/0"],`+held+`}`).Check(t, 500)
	h.Post("/v1/append", `{`+held+`,"timers":[{"in":"1m","events":[{"stream":"a","type":"T","id":"own"}]}]}`).Check(t, 500)

	const typed = `{"in":"1m","events":[{"stream":"hold-1","type":"Typed"}]}`
	for _, body := range []string{typed, `{` + held + `,"timers":[` + typed + `]}`} {
		h.Post("/v1/append", body).Check(t, 500)
		h.Post("/v1/append", body, "Cairn-Schemas: Typed:1").Check(t, 500) // a newer version may reject the upcast
	}
}

// A node that is replaying the log cannot know whether a later cluster version requires valid upcasts.
func TestAttach_ReadBarrierAtOldVersion(t *testing.T) {
	h := serveHoldsAt(t, event.ClusterVersionValidUpcasts-1)
	h.Registers(t, "Typed", `{"schema":{}}`)
	h.Store.Set(func() { h.Store.Indexed = errors.New("no read barrier is available") })
	h.Post("/v1/append", `{"in":"1m","events":[{"stream":"hold-1","type":"Typed"}]}`, "Cairn-Schemas: Typed:1").Check(t, 500)
}

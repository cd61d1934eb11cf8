package timers_test

import (
	"fmt"
	"strings"
	"testing"

	"cairn/client/api"
	"cairn/event"
	"cairn/fsm"
)

func TestTimeout_DeletedLaterEventCounts(t *testing.T) {
	for _, condition := range []string{untouched, unpaid} {
		h := serveHolds(t)
		h.schedule("k", condition)
		h.add("Paid")
		h.delete()
		got := h.fire("k/0")
		if got.Result != api.TimerRefused || got.Unexpected {
			t.Errorf("%s: the timer is %q (unexpected: %v), want an expected refusal", condition, got.Result, got.Unexpected)
		}
	}
}

func TestTimeout_EarlierEventsDoNotCount(t *testing.T) {
	h := serveHolds(t)
	h.Post("/v1/append", hold(unpaid)).Check(t, 201)
	position := h.Store.Last()
	h.define("/v1/types/Held/schemas/1", `{"schema":{}}`)
	erasure := h.Post("/v1/erasures", fmt.Sprintf(`{"positions":[%d],"reason":"requested"}`, position))
	if erasure.Status >= 300 {
		t.Fatalf("erasure: got %d %s, want success", erasure.Status, erasure.Body)
	}
	h.delete()
	h.expect(api.TimerFired)
}

func TestTimer_DoesNotRecreateDeletedEvent(t *testing.T) {
	h := serveHolds(t)
	h.schedule("k", "")
	h.Post("/v1/append", `{`+expired+`}`, "Idempotency-Key: k").Check(t, 201)
	h.delete()
	h.expect(api.TimerRefused)
}

func TestTimer_DeletionRemovesCopyInDuplicate(t *testing.T) {
	const events = `"events":[{"stream":"other","type":"T","id":"a"},{"stream":"hold-1","type":"Expired","id":"b","data":{"amount":5}}]`
	for name, fireAndDelete := range map[string]func(*holds){
		"before the deletion": func(h *holds) {
			h.fire("k/0")
			h.Do("DELETE", "/v1/streams/hold-1?before=2", "").Check(h.t, 200)
			h.Get("/v1/timers/k/0").Check(h.t, 200, "fired", "amount")
			h.delete()
		},
		"after the deletion was planned": func(h *holds) {
			fireOnce := func() {
				h.Store.Set(func() { h.Store.Defining = nil })
				h.fire("k/0")
			}
			h.Store.Set(func() { h.Store.Defining = fireOnce })
			h.delete()
		},
	} {
		t.Run(name, func(t *testing.T) {
			h := serveHolds(t)
			h.add("Held")
			h.Post("/v1/append", `{"in":"1m",`+events+`}`, "Idempotency-Key: k").Check(t, 202)
			h.Post("/v1/append", `{`+events+`}`).Check(t, 201)
			fireAndDelete(h)
			h.Get("/v1/streams/$timers/events/2").Check(t, 200, `"erased":true`)
			h.Do("DELETE", "/v1/streams/other", "").Check(t, 200)
			team := h.Token(t, "team", event.Rights{Append: []string{"*"}, Read: []string{"*"}})
			h.Require()
			if got := h.Get("/v1/timers/k/0", team); !strings.Contains(got.Body, "fired") || strings.Contains(got.Body, "amount") {
				t.Errorf("got %d %s, want the fired timer without its events", got.Status, got.Body)
			}
		})
	}
}

func TestTimer_DeletionHidesDuplicate(t *testing.T) {
	h := serveHoldsAt(t, event.ClusterVersionTimeouts-1)
	h.schedule("k", "")
	h.Post("/v1/append", `{`+expired+`}`, "Idempotency-Key: k").Check(t, 201)
	h.fire("k/0")
	h.Get("/v1/timers/k/0").Check(t, 200, "fired", "amount")
	h.delete()
	if got := h.Get("/v1/timers/k/0"); got.Status != 200 || strings.Contains(got.Body, "amount") {
		t.Errorf("got %d %s, want the timer without its events", got.Status, got.Body)
	}
}

func TestTimer_KeyOfWipedTimer(t *testing.T) {
	h := serveHolds(t)
	h.schedule("k", "")
	h.schedule("moved", "")
	h.move("moved/0", "")
	h.expect(api.TimerFired)
	h.delete()
	h.wipe()
	other := strings.Replace(expired, "5", "6", 1)
	postUnwritten(t, h.Server, `{"in":"2m",`+other+`}`, "Idempotency-Key: k").Check(t, 409, "already-settled")
	postUnwritten(t, h.Server, `{"replaces":"moved/0","in":"2m",`+other+`}`).Check(t, 409, "already-settled")
}

func TestTimeout_ForgottenDeletion(t *testing.T) {
	h := serveHolds(t)
	h.add("Held")
	h.Store.Add(event.Event{Stream: "other", Type: "T"})
	basis := h.Store.Last()
	h.delete()
	h.Do("DELETE", "/v1/streams/other", "").Check(t, 200)
	v := h.Store.Machine.View(0)
	defer v.Close()
	unrelated, err := v.Stored(v.Position())
	for err == nil && v.Deletions.Remembers(basis) { // much faster than thousands of real deletions
		v.Deletions, err = v.Deletions.With(&unrelated)
	}
	if err != nil {
		t.Fatal(err)
	}
	for typ, want := range map[string]fsm.BasisState{"Held": fsm.BasisUnknown, "Paid": fsm.BasisAdvanced} {
		query := event.Query{Items: []event.QueryItem{{Types: []string{typ}}}}
		got, err := v.Rebase(&event.Condition{Kind: event.UnchangedSince, Query: query, After: basis})
		if err != nil || got != want {
			t.Errorf("state of the basis of %s = %d, %v, want %d", typ, got, err, want)
		}
	}
}

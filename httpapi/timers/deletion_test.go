package timers_test

import (
	"fmt"
	"strings"
	"testing"

	"cairn/client/api"
	"cairn/event"
	"cairn/fsm"
	"cairn/httpapi/apitest"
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
	for err == nil && v.Deletions.RemembersSince(basis) { // much faster than thousands of real deletions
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

// expectNoCopy checks that neither the timers with the given IDs nor the log's readable events have the data of expired.
func (h *holds) expectNoCopy(ids ...string) {
	h.t.Helper()
	for _, id := range ids {
		if got := h.Get("/v1/timers/" + id); got.Status != 200 || strings.Contains(got.Body, `"events"`) {
			h.t.Errorf("timer %s: got %d %s, want it without its events", id, got.Status, got.Body)
		}
	}
	for _, e := range h.Store.All() {
		if e.Stream == event.StreamTimers && strings.Contains(string(e.Data), "amount") {
			h.t.Errorf("%s at position %d still has the data", e.Type, e.Position)
		}
	}
}

// endAllWays leaves a rescheduled, a cancelled and a rejected timer, and the event of one that has fired.
func (h *holds) endAllWays() (replacement string) {
	h.schedule("moved", "")
	replacement = h.move("moved/0", "")
	h.schedule("cancelled", "")
	h.Do("DELETE", "/v1/timers/cancelled/0", "").Check(h.t, 200, "amount")
	h.schedule("refused", `{"stream":"other","exists":true}`)
	h.fire(replacement)
	return replacement
}

func TestDelete_RemovesCopiesInUnfiredTimers(t *testing.T) {
	for name, path := range map[string]string{
		"stream": "/v1/streams/hold-1", "prefix": "/v1/streams?prefix=hold-", "truncation": "/v1/streams/hold-1?before=3",
	} {
		t.Run(name, func(t *testing.T) {
			h := serveHolds(t)
			replacement := h.endAllWays()
			h.add("Noted")
			h.add("Noted")
			h.Do("DELETE", path, "").Check(t, 200)
			h.expectNoCopy("moved/0", replacement, "cancelled/0", "refused/0")
			h.Get("/v1/timers/refused/0").Check(t, 200, `"state":"refused"`, "does not exist")
			// The copies have a deletion of their own. It names their stream, because the verifier of release 0.8 knows no other field.
			h.Get("/v1/streams/$deletions/events/2").Check(t, 200, `"streams":[{"stream":"$timers","through":0,"positions":"AwYD"}]`)
		})
	}
}

// A deletion before cluster version 11 cannot list these copies, so they are removed after the upgrade.
func TestDelete_RemovesCopiesAfterUpgrade(t *testing.T) {
	for _, version := range []uint32{event.ClusterVersionTimeouts - 1, event.ClusterVersionTimeouts} {
		h := serveHoldsAt(t, version)
		replacement := h.endAllWays()
		h.delete()
		h.Get("/v1/timers/moved/0").Check(t, 200, "amount")
		upgrade := event.ClusterVersion{Version: event.ClusterVersionEndedTimers}
		if o, err := h.Store.ProposeSystem(t.Context(), apitest.Command(t, event.StreamLog, event.TypeClusterVersion, upgrade)); err != nil || !o.OK() {
			t.Fatalf("upgrade: got %+v, %v, want success", o, err)
		}
		h.delete()
		h.expectNoCopy("moved/0", replacement, "cancelled/0", "refused/0")
	}
}

// A guard's message may quote the timer's data. An erasure must not wait for the release of what the deletion has hidden.
func TestDelete_RemovesReasonThatQuotesCopy(t *testing.T) {
	h := serveHolds(t)
	h.add("Held")
	h.define("/v1/projections/holds", `{"match":{"category":"hold"},"guards":{"Expired":[{"rule":"false","message":"no amount"}]}}`)
	h.schedule("k", "")
	timer := h.fire("k/0")
	h.Get("/v1/timers/k/0").Check(t, 200, "no amount")
	h.delete()
	h.expectNoCopy("k/0")
	h.Get("/v1/timers?state=refused&unexpected=true").Check(t, 200, `"id":"k/0"`)

	h.erase(`"stream":"hold-1"`)
	for _, e := range h.Store.All() {
		isPayload := e.Position > timer.Position && (e.Type == event.TypeTimerAppend || e.Type == event.TypeFailed)
		if isPayload && !h.Store.Machine.Erasures().Erased(e.Position) {
			t.Errorf("the erasure lacks %s at position %d", e.Type, e.Position)
		}
	}
}

func TestErase_RemovesCopyInReplacedTimer(t *testing.T) {
	h := serveHolds(t)
	h.schedule("k", "")
	second := h.move("k/0", "")
	fired := h.fire(h.move(second, ""))
	h.erase(fmt.Sprintf(`"positions":[%d]`, fired.First))
	h.expectNoCopy("k/0", second, fired.ID)
}

// A timer that has lost its copy still belongs to its team, and requests that name it get the same answers.
func TestDelete_KeepsAnswersOfUnfiredTimers(t *testing.T) {
	h := serveHolds(t)
	own := h.Token(t, "own", event.Rights{Append: []string{"hold-*"}, Read: []string{"*"}})
	other := h.Token(t, "other", event.Rights{Append: []string{"other-*"}, Read: []string{"*"}})
	h.add("Held")
	h.schedule("cancelled", "")
	h.Do("DELETE", "/v1/timers/cancelled/0", "").Check(t, 200)
	const unmet = `{"stream":"other-1","exists":true}`
	h.schedule("refused", unmet)
	h.schedule("moved", unmet)
	h.fire(h.move("moved/0", unmet))
	h.Require()

	answers := func() (all []string) {
		timer := `{"in":"1m",` + expired + `}`
		for _, key := range []string{"cancelled", "refused", "moved"} {
			for _, a := range []apitest.Answer{
				postUnwritten(t, h.Server, timer, own, "Idempotency-Key: "+key),
				postUnwritten(t, h.Server, strings.Replace(timer, "Expired", "Other", 1), own, "Idempotency-Key: "+key),
				postUnwritten(t, h.Server, `{"replaces":"`+key+`/0","in":"2m",`+expired+`}`, own),
				h.Get("/v1/timers/"+key+"/0", other),
			} {
				all = append(all, fmt.Sprint(a.Status, a.Body))
			}
			all = append(all, fmt.Sprint(h.Do("DELETE", "/v1/timers/"+key+"/0", "", own).Status))
		}
		return all
	}
	want := answers()
	h.Do("DELETE", "/v1/streams/hold-1", "", h.Operator()).Check(t, 200)
	h.wipe()
	h.expectNoCopy()
	for i, got := range answers() {
		if got != want[i] {
			t.Errorf("request %d: got %s, want %s", i, got, want[i])
		}
	}
	h.Post("/v1/append", `{"in":"1m","events":[{"stream":"other-1","type":"T"}]}`, other, "Idempotency-Key: cancelled").Check(t, 202, "cancelled/1")
}

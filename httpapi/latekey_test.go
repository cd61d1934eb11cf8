package httpapi_test

import (
	"errors"
	"fmt"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"cairn/client/api"
	"cairn/event"
	"cairn/httpapi/apitest"
	"cairn/httpapi/request"
)

const lateRows = `PUT /v1/projections/orders {"match":{"category":"order"},"key":"string(event.data.n)"}`

// expectNoEvent requires that a request gets a status and appends nothing.
func (w *lateWorld) expectNoEvent(status int, text string, headers ...string) {
	w.t.Helper()
	if types := w.appended(func() { w.send(text, headers...).Check(w.t, status) }); len(types) > 0 {
		w.t.Errorf("%s with %v appended %v, want nothing", text, headers, types)
	}
}

func TestCallKey_SparesTheLog(t *testing.T) {
	for _, text := range []string{lateProjection, lateGroup, lateWorkflow, lateExpiry, lateRelease, `PUT /v1/types/Paid/schemas/1 {"schema":{}}`} {
		inLateWorld(t, strings.Fields(text)[1], func(w *lateWorld) {
			w.run(text)
			status := w.send(text).Status
			w.expectNoEvent(status, text)
			w.expectNoEvent(status, text, callKey, firstAttempt)
		})
	}
	inLateWorld(t, "dry runs", func(w *lateWorld) {
		w.run(latePlaced)
		for _, text := range []string{
			`PUT /v1/expiry/order?dry_run=true {"after":"30d"}`, `PUT /v1/types/Paid/schemas/1?dry_run=true {"schema":{}}`,
			`DELETE /v1/streams/order-1?dry_run=true`, `POST /v1/erasures?dry_run=true {"tag":"order:1"}`,
		} {
			w.expectNoEvent(http.StatusOK, text, callKey)
		}
	})
}

func TestCallKey_IsScopedToTheRequest(t *testing.T) {
	inLateWorld(t, "another body, path or query", func(w *lateWorld) {
		for _, text := range []string{lateProjection, lateGuarded, `PUT /v1/projections/other {}`, strings.Replace(lateProjection, "orders", "orders?force=true", 1)} {
			a := w.send(text, callKey)
			a.Check(w.t, http.StatusAccepted)
			a.CheckHeader(w.t, request.HeaderRepeated, "")
		}
	})
	inLateWorld(t, "a corrected erasure", func(w *lateWorld) {
		w.send(`POST /v1/erasures {"tag":"ordre:1","reason":"r"}`, callKey).Check(w.t, http.StatusNotFound)
		w.run(latePlaced)
		w.send(`POST /v1/erasures {"tag":"order:1","reason":"r"}`, callKey).Check(w.t, http.StatusAccepted, `"events":1`)
	})
	eraseRow := func(row string) string {
		return `POST /v1/erasures {"projection":"orders","row":"` + row + `","reason":"r"}`
	}
	inLateWorld(t, "a corrected row", func(w *lateWorld) {
		w.run(latePlaced, lateRows)
		w.send(eraseRow("11"), callKey).Check(w.t, http.StatusNotFound)
		w.run(latePlaced)
		w.send(eraseRow("1"), callKey).Check(w.t, http.StatusAccepted, `"events":2`)
	})
	inLateWorld(t, "a row that is newer than the key's erasure", func(w *lateWorld) {
		w.run(latePlaced, lateRows)
		w.send(eraseRow("1"), callKey).Check(w.t, http.StatusAccepted)
		w.run(`POST /v1/streams/order-2/events {"type":"Placed","data":{"n":2}}`)
		w.send(eraseRow("2"), callKey).CheckProblem(w.t, http.StatusConflict, api.CodeIDReused)
	})
}

// A rejected erasure must not succeed later without the events that were appended since its rejection.
func TestCallKey_RejectedErasureStaysRejected(t *testing.T) {
	inLateWorld(t, "missing projection", func(w *lateWorld) {
		const erase = `POST /v1/erasures {"projection":"orders","row":"1","tag":"order:1","reason":"r"}`
		w.run(latePlaced)
		w.send(erase, callKey).Check(w.t, http.StatusNotFound)
		w.run(lateRows, latePlaced)
		for range 2 {
			w.send(erase, callKey).Check(w.t, http.StatusNotFound, "use a new key")
		}
		w.send(erase, "Idempotency-Key: new").Check(w.t, http.StatusAccepted, `"events":2`)
		w.run(latePlaced)
		w.expectNoEvent(http.StatusNotFound, erase, callKey)
	})
}

func TestCallKey_RepeatReportsTransientFailure(t *testing.T) {
	inLateWorld(t, "timer", func(w *lateWorld) {
		w.run(`POST /v1/append {"in":"1h","events":[{"stream":"a","type":"T"}]}`)
		cancel := w.fill(`DELETE /v1/timers/-?id=TIMER`, "k")
		first := w.send(cancel, callKey, firstAttempt)
		w.Store.Set(func() { w.Store.Indexed = errors.New("no leader") })
		if a := w.send(cancel, callKey); a.Status < http.StatusInternalServerError {
			w.t.Errorf("the repeat got %d %s without a leader, want an error that permits a retry", a.Status, a.Body)
		}
		w.Store.Set(func() { w.Store.Indexed = nil })
		w.send(cancel, callKey).Check(w.t, first.Status)
	})
}

func TestCallKey_RepeatNamesItsOriginal(t *testing.T) {
	inLateWorld(t, "projection", func(w *lateWorld) {
		generation := fmt.Sprint(w.Store.Last() + 1)
		w.send(lateProjection, callKey).Check(w.t, http.StatusAccepted, `"generation":`+generation)
		repeat := w.send(lateProjection, `Idempotency-Key: "k"`)
		repeat.Check(w.t, http.StatusAccepted, `"generation":`+generation, `"state":"live"`)
		repeat.CheckHeader(w.t, request.HeaderRepeated, generation)
	})
	inLateWorld(t, "unchanged projection", func(w *lateWorld) {
		generation := fmt.Sprint(`"generation":`, w.Store.Last()+1)
		w.run(lateProjection)
		w.send(lateProjection, callKey).Check(w.t, http.StatusOK, generation)
		w.send(lateProjection, callKey).Check(w.t, http.StatusOK, generation, `"state":"live"`)
	})
	inLateWorld(t, "parked events", func(w *lateWorld) {
		w.run(lateGroup, latePlaced, lateLease, latePark)
		for range 2 {
			w.send(`POST /v1/groups/mailer/parked/drop {}`, callKey).Check(w.t, http.StatusOK, `"events":1`)
		}
	})
	inLateWorld(t, "parked events, if an overlapping attempt finds none", func(w *lateWorld) {
		const drop = `POST /v1/groups/mailer/parked/drop {}`
		w.run(lateGroup, latePlaced, lateLease, latePark)
		dropped := w.Store.Last() + 2 // the call's beginning, and the decision
		var hasStalled atomic.Bool
		release := make(chan struct{})
		w.Store.Set(func() {
			w.Store.Defining = func() {
				if w.Store.Last() >= dropped && !hasStalled.Swap(true) {
					<-release
				}
			}
		})
		first := make(chan apitest.Answer, 1)
		go func() { first <- w.send(drop, callKey) }()
		synctest.Wait()
		w.send(drop, callKey).Check(w.t, http.StatusOK, `"events":0`)
		close(release)
		(<-first).Check(w.t, http.StatusOK, `"events":1`)
	})
	for _, newer := range []string{lateRows, `DELETE /v1/projections/orders`} {
		inLateWorld(t, "a definition before "+strings.Fields(newer)[0], func(w *lateWorld) {
			w.send(lateProjection, callKey).Check(w.t, http.StatusAccepted)
			w.run(newer)
			w.send(lateProjection, callKey).CheckProblem(w.t, http.StatusConflict, api.CodeAlreadySettled)
		})
	}
	for _, newer := range []string{lateProjection, `DELETE /v1/projections/orders`} {
		inLateWorld(t, "an erasure by row before "+strings.Fields(newer)[0], func(w *lateWorld) {
			const erase = `POST /v1/erasures {"projection":"orders","row":"1","reason":"r"}`
			w.run(latePlaced, lateRows)
			w.send(erase, callKey).Check(w.t, http.StatusAccepted)
			w.run(newer)
			w.send(erase, callKey).Check(w.t, http.StatusConflict, api.CodeAlreadySettled, "number of events is 1")
		})
	}
	inLateWorld(t, "workflow command", func(w *lateWorld) {
		w.run(lateWorkflow, latePlaced, lateRun, lateSleep)
		for range 2 {
			w.send(lateCommand("cancel", `,"reason":"r"`), callKey).Check(w.t, http.StatusOK, "is cancelled")
		}
	})
}

// A client may replace its token between two attempts, but a token without the permission can neither use a key up nor probe it.
func TestCallKey_OtherCallers(t *testing.T) {
	ts := apitest.Serve(t, apitest.NewNode())
	ts.Require()
	before, after := ts.Token(t, "before", event.Rights{Admin: true}), ts.Token(t, "after", event.Rights{Admin: true})
	team := ts.Token(t, "team", event.Rights{Define: []string{"mailer"}, Read: []string{"mail-*"}})
	define := func(headers ...string) apitest.Answer {
		return ts.Do("PUT", "/v1/groups/mailer", `{"match":{"category":"order"}}`, append(headers, apitest.IsJSON, callKey)...)
	}
	define(team).Check(t, http.StatusForbidden)
	define(before).Check(t, http.StatusCreated)
	ts.Do("DELETE", "/v1/groups/mailer", "", after).Check(t, http.StatusNoContent)
	define(team).Check(t, http.StatusForbidden)
	define(after).CheckProblem(t, http.StatusConflict, api.CodeAlreadySettled)
	ts.Get("/v1/groups/mailer", after).Check(t, http.StatusNotFound)
}

func TestCallKey_SurvivesErasure(t *testing.T) {
	inLateWorld(t, "token", func(w *lateWorld) {
		w.send(lateToken, callKey).Check(w.t, http.StatusCreated)
		w.run(`DELETE /v1/tokens/shop`, fmt.Sprintf(`POST /v1/erasures {"positions":[%d],"reason":"r"}`, w.Store.Last()))
		w.expectNoEvent(http.StatusConflict, lateToken, callKey)
	})
}

// A client that gets a final response continues with other work, so a call that could not be recorded must not get one.
func TestCallKey_NoFinalResponseWithoutRecord(t *testing.T) {
	inLateWorld(t, "unchanged and rejected", func(w *lateWorld) {
		w.run(lateGroup)
		w.Store.Set(func() { w.Store.Undefined = errors.New("the leader is gone") })
		for _, text := range []string{lateGroup, `DELETE /v1/groups/other`, `DELETE /v1/streams/order-1`} {
			w.send(text, callKey).CheckProblem(w.t, http.StatusGatewayTimeout, api.CodeOutcomeUnknown)
		}
	})
}

// A retry finishes a call whose first attempt has committed only some of its commands.
func TestCallKey_InterruptedBetweenCommands(t *testing.T) {
	inLateWorld(t, "workflow", func(w *lateWorld) {
		w.Store.Set(func() {
			w.Store.Defining = func() { w.Store.Set(func() { w.Store.Undefined = errors.New("interrupted") }) }
		})
		w.send(lateWorkflow, callKey, firstAttempt).Check(w.t, http.StatusGatewayTimeout)
		w.Store.Set(func() { w.Store.Defining, w.Store.Undefined = nil, nil })
		w.send(lateWorkflow, callKey).Check(w.t, http.StatusNoContent)
		w.send("GET /v1/projections/fulfil").Check(w.t, http.StatusOK)
	})
}

// Nodes of release 0.10 must be able to apply everything until the cluster version rises.
func TestCallKey_IgnoredBeforeItsClusterVersion(t *testing.T) {
	ts := apitest.Serve(t, apitest.NewNodeAt(event.ClusterVersionCalls-1))
	for range 2 {
		ts.Do("PUT", "/v1/groups/mailer", `{}`, apitest.IsJSON, callKey).Check(t, http.StatusCreated)
		ts.Do("DELETE", "/v1/groups/mailer", "", callKey).Check(t, http.StatusNoContent)
		ts.Do("DELETE", "/v1/streams/order-1", "", callKey).Check(t, http.StatusNotFound)
	}
	for _, e := range ts.Store.All() {
		if e.Stream == event.StreamCalls || e.AppendKey != "" {
			t.Errorf("the %s at position %d records a call, want no such format yet", e.Type, e.Position)
		}
	}
}

package timers_test

import (
	"fmt"
	"strings"
	"testing"

	"cairn/client/api"
	"cairn/event"
	"cairn/httpapi/apitest"
)

const (
	expiry  = `"events":[{"stream":"expiry-1","type":"Expired","tags":["person:1"],"data":{"n":1}}]`
	inHour  = `{"in":"1h",` + expiry + `}`
	withKey = `{"key":"k","at":"2090-01-01T00:00:00Z",` + expiry + `}`
	moveK   = `{"replaces":"k/0","in":"2h",` + expiry + `}`
)

func placed(timers ...string) string {
	return `{"events":[{"stream":"order-1","type":"Placed"}],"timers":[` + strings.Join(timers, ",") + `]}`
}

// postUnwritten sends an append that must not change the log.
func postUnwritten(t *testing.T, ts *apitest.Server, body string, headers ...string) apitest.Answer {
	t.Helper()
	before := ts.Store.Last()
	a := ts.Post("/v1/append", body, headers...)
	if ts.Store.Last() != before {
		t.Errorf("%.200s wrote events: %s", body, a.Body)
	}
	return a
}

func TestAttach_Retry(t *testing.T) {
	ts := apitest.Serve(t, apitest.NewNode())
	const key = "Idempotency-Key: place"
	first := ts.Post("/v1/append", placed(withKey, inHour), key)
	first.Check(t, 201, `"versions":{"order-1":1}`, `"timers":[{"timer":"k/0","at":"2090-01-01T00:00:00Z"},{`)
	retry := func() {
		t.Helper()
		postUnwritten(t, ts, placed(withKey, inHour), key).Check(t, 200, strings.Replace(first.Body, `"duplicate":false`, `"duplicate":true`, 1))
	}
	retry()
	postUnwritten(t, ts, placed(withKey), key).Check(t, 409, "id-reused")
	postUnwritten(t, ts, placed(withKey, strings.Replace(inHour, `"n":1`, `"n":2`, 1)), key).Check(t, 409, "id-reused")
	postUnwritten(t, ts, placed(inHour, withKey)).CheckProblem(t, 409, api.CodeIDReused, "k/0")
	ts.Do("DELETE", "/v1/timers/k%2F0", "").Check(t, 200)
	retry()
	ts.Do("PUT", "/v1/types/Expired/schemas/1", `{"schema":{"required":["why"]}}`, apitest.IsJSON)
	ts.Store.Enforce() // the request waits only a second for the schema to become active
	retry()
	postUnwritten(t, ts, placed(inHour)).Check(t, 422, "timers[0]", "schema-violation")
	postUnwritten(t, ts, inHour, "Idempotency-Key: other").Check(t, 422, "schema-violation")
	ts.Post("/v1/erasures", `{"tag":"person:1","reason":"requested"}`)
	retry()
	if a := ts.Get("/v1/timers"); strings.Contains(a.Body, "Expired") {
		t.Errorf("the erasure missed a timer: %s", a.Body)
	}
}

func TestAttach_UnrelatedTimerIsNoRetry(t *testing.T) {
	ts := apitest.Serve(t, apitest.NewNode())
	ts.Post("/v1/append", inHour).Check(t, 202)
	ts.Post("/v1/append", placed(), "Idempotency-Key: place").Check(t, 201)
	postUnwritten(t, ts, placed(inHour), "Idempotency-Key: place").Check(t, 409, "id-reused")
}

func TestAttach_Settles(t *testing.T) {
	w := apitest.ServeWork(t, `{"match":{"category":"k"}}`)
	w.AddEvents("k-1")
	d := w.Lease(`{}`)[0]
	body := fmt.Sprintf(`{"settles":[{"group":%q,"position":%d,"fence":%d}],%s`, w.Group().Name, d.Event.Position, d.Fence, placed(inHour)[1:])
	w.Post("/v1/append", body).Check(t, 201)
	w.Get("/v1/timers").Check(t, 200, "Expired")
	postUnwritten(t, w.Server, body).Check(t, 409, "already-settled")
}

func TestAtomic_BadInput(t *testing.T) {
	ts := apitest.Serve(t, apitest.NewNode())
	for _, c := range []struct{ body, want string }{
		{placed(`{` + expiry + `}`), "timers[0].at: is missing"},
		{placed(`null`), "timers[0]"},
		{placed(inHour, `{"in":"1h"}`), "timers[1]: events"},
		{placed(withKey, withKey), "timers[1]: key: must differ"},
		{placed(`{"timers":[],` + inHour[1:]), "not a known member"},
		{`{"in":"1h",` + placed(inHour)[1:], "cannot set further timers"},
		{`{"replaces":"k/0",` + expiry + `}`, "requires the new time"},
		{`{"replaces":7,` + inHour[1:], "non-empty string"},
		{`{"events":[{"stream":"a","type":"T"},{"stream":"$timers","type":""}]}`, "events[1]"},
	} {
		postUnwritten(t, ts, c.body).Check(t, 400, c.want)
	}
	postUnwritten(t, ts, placed(strings.Repeat(inHour+",", event.MaxAppendTimers)+inHour)).Check(t, 413, "timers")
	postUnwritten(t, ts, moveK).CheckProblem(t, 404, api.CodeNotFound, "k/0")
	postUnwritten(t, ts, moveK, "Idempotency-Key: other").Check(t, 400, "omit it")
}

func TestAtomic_OlderClusterVersion(t *testing.T) {
	ts := apitest.Serve(t, apitest.NewNodeAt(event.ClusterVersionAtomicTimers-1))
	postUnwritten(t, ts, placed(inHour)).Check(t, 400, `\"timers\" needs cluster version 9`)
	postUnwritten(t, ts, moveK).Check(t, 400, `\"replaces\" needs cluster version 9`)
}

func TestAtomic_Permissions(t *testing.T) {
	ts := apitest.Serve(t, apitest.NewNode())
	orders := ts.Token(t, "orders", event.Rights{Append: []string{"order-*"}})
	both := ts.Token(t, "both", event.Rights{Append: []string{"order-*", "expiry-*"}})
	ts.Require()
	toOrder := strings.NewReplacer("expiry-1", "order-1").Replace
	postUnwritten(t, ts, placed(withKey), orders).Check(t, 403, "timers[0]")
	ts.Post("/v1/append", placed(withKey), both).Check(t, 201)
	postUnwritten(t, ts, toOrder(moveK), orders).Check(t, 404)
	ts.Post("/v1/append", toOrder(placed(withKey)), orders).Check(t, 201, `"timer":"k/1"`)
	postUnwritten(t, ts, moveK, orders).Check(t, 403)
	ts.Post("/v1/append", toOrder(moveK), orders).Check(t, 202)
	ts.Get("/v1/timers/k%2F0", both).Check(t, 200, `"state":"waiting"`, `"by":"both"`)
	ts.Get("/v1/timers/k%2F1", orders).Check(t, 200, `"state":"cancelled"`)
}

func TestReplace(t *testing.T) {
	ts := apitest.Serve(t, apitest.NewNode())
	ts.Post("/v1/append", placed(withKey)).Check(t, 201)
	moved := ts.Post("/v1/append", moveK)
	moved.Check(t, 202)
	if last := ts.Store.All()[ts.Store.Last()-1]; last.Type != event.TypeTimerEnded || last.AppendSize != 3 {
		t.Errorf("the log ends with %+v, want one append that sets and cancels", last)
	}
	postUnwritten(t, ts, moveK).Check(t, 202, moved.Body)
	postUnwritten(t, ts, strings.Replace(moveK, "2h", "3h", 1)).CheckProblem(t, 409, api.CodeAlreadySettled, "replaced")
	postUnwritten(t, ts, strings.Replace(moveK, `"n":1`, `"n":2`, 1)).CheckProblem(t, 409, api.CodeAlreadySettled, "replaced")
	ts.Post("/v1/erasures", `{"tag":"person:1","reason":"requested"}`)
	postUnwritten(t, ts, moveK).Check(t, 409, "already-settled")
}

func TestAttach_ToLargestAppend(t *testing.T) {
	ts := apitest.Serve(t, apitest.NewNode())
	const one = `{"stream":"a-1","type":"T"}`
	events := strings.Repeat(one+",", event.MaxAppendEvents-1) + one
	ts.Post("/v1/append", `{"events":[`+events+`],"timers":[`+inHour+`]}`).Check(t, 201)
}

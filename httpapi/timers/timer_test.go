package timers_test

import (
	"encoding/json"
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"cairn/feature/work"
	"cairn/httpapi/apitest"
	"cairn/httpapi/timers"
)

// Retrying a scheduled append returns the original timer, even after the type has gained a schema. A different append with the
// same key is rejected, so that its client does not assume that it was scheduled.
func TestSetTimer_Repeated(t *testing.T) {
	ts := apitest.Serve(t, apitest.NewNode())
	set := func(in, data string, status int) (id string) {
		t.Helper()
		a := ts.Post("/v1/append", `{"in":"`+in+`","events":[{"stream":"order-1","type":"TimedOut","data":`+data+`}]}`, "Idempotency-Key: k")
		a.Check(t, status)
		var answer struct{ Timer string }
		if err := json.Unmarshal([]byte(a.Body), &answer); err != nil {
			t.Fatal(err)
		}
		return answer.Timer
	}
	first := set("1h", `{"n":1}`, 202)
	for range 2 {
		if again := set("2h", `{"n": 1.0}`, 202); first == "" || again != first {
			t.Errorf("the repeated request has set timer %s, not %s", again, first)
		}
		set("1h", `{"n":2}`, 409)
		ts.Do("PUT", "/v1/types/TimedOut/schemas/1", `{"schema":{"required":["why"]}}`, apitest.IsJSON)
	}
}

// A scheduled append that has fired or was cancelled never fires again. A request that reuses its idempotency key is therefore
// rejected, unless it specifies the time that has already passed.
func TestSetTimer_Ended(t *testing.T) {
	n := apitest.NewNode()
	clock, later := n.Now, time.Duration(0)
	n.Now = func() int64 { return clock() + int64(later) }
	ts := apitest.Serve(t, n)
	set := func(key, when string, status int, has ...string) {
		t.Helper()
		ts.Post("/v1/append", `{`+when+`,"events":[{"stream":"order-1","type":"TimedOut"}]}`, "Idempotency-Key: "+key).Check(t, status, has...)
	}
	set("cancelled", `"at":"2099-01-01T00:00:00Z"`, 202)
	ts.Do("DELETE", "/v1/timers/cancelled%2F0", "").Check(t, 200)
	set("cancelled", `"at":"2099-01-01T00:00:00Z"`, 409, `already-settled`, `it was cancelled`)
	for _, when := range []string{`"at":"2001-01-01T00:00:00Z"`, `"in":"0s"`} {
		set(when[1:3], when, 202)
		due, _, err := work.DueTimers(n.Machine, n.Now(), 1, 1<<20, nil)
		if err != nil || len(due) != 1 {
			t.Fatalf("due: %v, %v", due, err)
		}
		if o, err := n.Node.Propose(t.Context(), due[0].Append); err != nil || !o.OK() {
			t.Fatalf("fire: %+v, %v", o, err)
		}
		set(when[1:3], `"in":"1h"`, 409, `already-settled`, `it was fired`)
		set(when[1:3], `"in":"5s"`, 409, `already-settled`)
		set(when[1:3], `"at":"2002-01-01T00:00:00Z"`, 409, `already-settled`)
		set(when[1:3], `"at":"2099-01-01T00:00:00Z"`, 409, `already-settled`)
	}
	set("at", `"at":"2001-01-01T00:00:00Z"`, 202)
	set("at", `"at":"2001-01-01T01:00:00+01:00"`, 202)
	set("in", `"in":"0s"`, 202) // accepted as a retry after a lost response
	later = timers.RepeatTime
	set("in", `"in":"0s"`, 409, `it was fired`)
}

// After an unknown outcome, a retry is safe only with an idempotency key. Otherwise it could create a second timer.
func TestSetTimer_Unknown(t *testing.T) {
	ts := apitest.Serve(t, apitest.NewNode())
	ts.Store.Set(func() { ts.Store.Undefined = errors.New("connection lost") })
	const timer = `{"in":"1h","events":[{"stream":"order-1","type":"TimedOut","data":{}}]}`
	ts.Post("/v1/append", timer).Check(t, 504, `outcome-unknown`, `check whether the timer exists before you set it again`)
	ts.Post("/v1/append", timer, "Idempotency-Key: k").Check(t, 504, `outcome-unknown`, `it is safe to retry`)
}

func TestSetTimer_DifferentDate(t *testing.T) {
	ts := apitest.Serve(t, apitest.NewNode())
	for _, c := range []struct {
		typ, first, second string
		status             int
	}{
		{"Later", "2060-01-01T00:00:00Z", "2060-01-02T00:00:00Z", 409},
		{"Earlier", "2060-01-01T00:00:00Z", "2059-01-01T00:00:00Z", 409},
		{"OtherZone", "2060-01-01T00:00:00Z", "2060-01-01T02:00:00+02:00", 202},
		{"Overdue", "2001-01-01T00:00:00Z", "2001-01-01T00:00:00Z", 202},
		{"fulfil.Woken", "2060-01-01T00:00:00Z", "2060-01-02T00:00:00Z", 202},
	} {
		t.Run(c.typ, func(t *testing.T) {
			rest, key := `","events":[{"stream":"fulfil","type":"`+c.typ+`"}]}`, "Idempotency-Key: "+c.typ
			ts.Post("/v1/append", `{"at":"`+c.first+rest, key).Check(t, 202)
			ts.Post("/v1/append", `{"at":"`+c.second+rest, key).Check(t, c.status)
		})
	}
}

func TestSetTimer_RecomputedDate(t *testing.T) {
	for _, c := range []struct {
		name           string
		elapsed, delay time.Duration // of the second request; the first has a delay of one hour
		status         int
	}{
		{"immediate retry", time.Millisecond, time.Hour, 202},
		{"redelivery", 10 * time.Minute, time.Hour, 202},
		{"overdue timer", 48 * time.Hour, time.Hour, 202},
		{"same date", 10 * time.Minute, 50 * time.Minute, 202},
		{"longest delay", 10 * time.Minute, 61 * time.Minute, 202},
		{"shortest delay", 10 * time.Minute, 59 * time.Minute, 202},
		{"delay too long", 10 * time.Minute, 61*time.Minute + 1, 409},
		{"delay too short", 10 * time.Minute, 59*time.Minute - 1, 409},
		{"earlier date", 0, time.Hour - 1, 409},
	} {
		t.Run(c.name, func(t *testing.T) {
			var now atomic.Int64
			n := apitest.NewNode()
			now.Store(n.Now())
			n.Now = now.Load
			ts := apitest.Serve(t, n)
			set := func(delay time.Duration) apitest.Answer {
				at := time.Unix(0, now.Load()).Add(delay).Format(time.RFC3339Nano)
				return ts.Post("/v1/append", `{"at":"`+at+`","events":[{"stream":"order-1","type":"TimedOut"}]}`, "Idempotency-Key: k")
			}
			first := set(time.Hour)
			first.Check(t, 202)
			now.Add(int64(c.elapsed))
			want := first.Body
			if c.status == 409 {
				want = "id-reused"
			}
			set(c.delay).Check(t, c.status, want)
		})
	}
}

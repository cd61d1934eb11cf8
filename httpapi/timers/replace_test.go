package timers_test

import (
	"encoding/json"
	"strings"
	"testing"

	"cairn/client/api"
)

// move reschedules a timer, and returns the ID of its replacement.
func (h *holds) move(id, condition string) string {
	h.t.Helper()
	a := h.Post("/v1/append", `{"replaces":"`+id+`","in":"2m",`+expired+`,"conditions":[`+condition+`]}`)
	a.Check(h.t, 202)
	var set api.TimerSet
	if err := json.Unmarshal([]byte(a.Body), &set); err != nil {
		h.t.Fatal(err)
	}
	return set.Timer
}

func TestReplace_InheritsCondition(t *testing.T) {
	for _, c := range []struct {
		name, old, next string
		exists          bool
	}{
		{"stream", untouched, untouched, true},
		{"missing stream", untouched, untouched, false},
		{"version", `{"stream":"hold-1","version":1}`, untouched, true},
		{"query", unpaid, unpaid, true},
		{"reordered query", unpaid, strings.Replace(unpaid, `"Held","Paid"`, `"Paid","Held"`, 1), true},
		{"plain query", strings.Replace(unpaid, `,"no_later_events":true`, "", 1), unpaid, false},
	} {
		for isPaid, want := range map[bool]string{false: api.TimerFired, true: api.TimerRefused} {
			h := serveHolds(t)
			if c.exists {
				h.add("Held")
			}
			h.schedule("k", c.old)
			if isPaid {
				h.add("Paid")
			}
			got := h.fire(h.move(h.move("k/0", c.next), c.next))
			if got.Result != want {
				t.Errorf("%s, paid %v: the replacement is %q, want %s", c.name, isPaid, got.Result, want)
			}
		}
	}
}

func TestReplace_CancelPredecessor(t *testing.T) {
	h := serveHolds(t)
	h.schedule("k", "")
	last := h.move(h.move("k/0", ""), "")
	h.Do("DELETE", "/v1/timers/k/0", "").CheckProblem(t, 400, api.CodeInvalidRequest, last)
	for _, status := range []int{201, 200} {
		h.Post("/v1/append", `{"cancel_timers":["k/0"],`+held+`}`, "Idempotency-Key: pay").Check(t, status, `"cancelled_timers":["`+last+`"]`)
	}
	h.Do("DELETE", "/v1/timers/k/0", "").Check(t, 200)

	h.schedule("late", "")
	h.fire(h.move("late/0", ""))
	h.Do("DELETE", "/v1/timers/late/0", "").CheckProblem(t, 409, api.CodeAlreadySettled, "fired")
}

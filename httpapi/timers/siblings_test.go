package timers_test

import (
	"strings"
	"testing"
	"time"

	"cairn/client/api"
	"cairn/event"
)

// withReminder returns an append that sets the expiry k/0, and a reminder in the hold's stream.
func withReminder(remindIn, expiryCondition string) string {
	reminder := `{"in":"` + remindIn + `","events":[{"stream":"hold-1","type":"Reminded"}],"conditions":[` + unpaid + `]}`
	return strings.TrimSuffix(hold(expiryCondition), "]}") + "," + reminder + "]}"
}

func TestTimeout_WarnsOfEarlierSibling(t *testing.T) {
	for _, c := range []struct {
		remindIn, condition string
		warns               bool
	}{
		{"30s", untouched, true},
		{"2m", untouched, false},
		{"30s", unpaid, false},
	} {
		a := serveHolds(t).Post("/v1/append", withReminder(c.remindIn, c.condition))
		a.Check(t, 201)
		if got := a.Header.Get("Cairn-Warning"); strings.Contains(got, "timers[0] cannot fire after timers[1]") != c.warns {
			t.Errorf("reminder in %s, expiry with %s: warning = %q, want one: %v", c.remindIn, c.condition, got, c.warns)
		}
	}
}

func TestTimeout_StoppedBySibling(t *testing.T) {
	remind := func(h *holds) {
		h.ahead.Add(int64(40 * time.Second))
		if err := h.Store.FireTimers(); err != nil {
			h.t.Fatal(err)
		}
	}
	pay := func(h *holds) { h.add("Paid") }
	for _, c := range []struct {
		name       string
		version    uint32
		steps      []func(*holds)
		unexpected bool
	}{
		{"reminded", event.ClusterVersionNewest, []func(*holds){remind}, true},
		{"both are due together", event.ClusterVersionNewest, nil, true},
		{"paid", event.ClusterVersionNewest, []func(*holds){pay}, false},
		{"reminded and paid", event.ClusterVersionNewest, []func(*holds){remind, pay}, false},
		{"reminded and deleted", event.ClusterVersionNewest, []func(*holds){remind, (*holds).delete}, false},
		{"cluster version 10", event.ClusterVersionTimeouts, []func(*holds){remind}, false},
	} {
		t.Run(c.name, func(t *testing.T) {
			h := serveHoldsAt(t, c.version)
			h.Post("/v1/append", withReminder("30s", untouched)).Check(t, 201)
			for _, step := range c.steps {
				step(h)
			}
			h.fire("k/0") // an expiry that is due together with the reminder needs a second round
			got := h.fire("k/0")
			if got.Result != api.TimerRefused || got.Unexpected != c.unexpected {
				t.Errorf("the expiry is %q (%s), unexpected: %v; want it refused, unexpected: %v", got.Result, got.Reason, got.Unexpected, c.unexpected)
			}
		})
	}
}

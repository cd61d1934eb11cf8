package check

import (
	"testing"
	"time"

	"cairn/jepsen-lite/history"
)

// degraded returns the record of a fault in which the leader n1 fails, and n2 replaces it in time.
func degraded() history.Episode {
	const s = time.Second
	return history.Episode{
		Fault: "leader-slow-disk", Expect: history.Degraded, Suspects: []string{"n1"}, Fragile: true, Start: 100 * s,
		Normal: history.Pace{Start: 99 * s, End: 100 * s, Appends: 100}, Writer: history.Pace{Start: 110 * s, End: 113 * s, Appends: 150},
		Probes: []history.Probe{
			{Node: "n1", At: 109 * s, Ready: true, Failed: "timeout"},
			{Node: "n1", At: 110 * s, Failed: "no-leader"},
			{Node: "n2", At: 110 * s, Ready: true, Slowest: s},
			{Node: history.AnyNode, At: 110 * s, Ready: true, Slowest: 3 * s},
		},
		Statuses: []history.Status{
			{Node: "n2", At: 101 * s, Leader: "n1", Term: 2, Survives: 1},
			{Node: "n2", At: 105 * s, Leader: "n2", Term: 3, Survives: 1},
			{Node: "n1", At: 112 * s, Leader: "n1", Term: 2, Suspects: []string{"n2"}, Alert: true},
			{Node: "n2", At: 112 * s, Leader: "n2", Term: 3, Suspects: []string{"n1"}, Alert: true},
		},
	}
}

func TestLiveness(t *testing.T) {
	with := func(change func(*history.Episode)) func(*history.History) {
		return func(h *history.History) {
			h.Episodes = []history.Episode{degraded()}
			change(&h.Episodes[0])
		}
	}
	h := good()
	with(func(e *history.Episode) { e.Statuses[2].Error = "refused" })(h)
	h.Exits = []history.Exit{{Node: "n1", At: 111 * time.Second}}
	h.Episodes = append(h.Episodes, degraded())
	if v := liveness.alone(h); !v.Valid {
		t.Fatalf("the good episodes: %q", v.Problems)
	}
	testBad(t, liveness.alone, []bad{
		{"a ready node fails", with(func(e *history.Episode) { e.Probes[1].Ready = true }), "n1: ready, but does not serve"},
		{"a ready node is slow", with(func(e *history.Episode) { e.Probes[2].Slowest += ms }), "took 1.001s"},
		{"all are unready", with(func(e *history.Episode) { e.Probes[2].Ready = false }), "no node was ready"},
		{"the client fails", with(func(e *history.Episode) { e.Probes[3].Failed = "timeout" }), "does not find"},
		{"the client stalls twice", with(func(e *history.Episode) { e.Probes = append(e.Probes, e.Probes[3]) }), "keeps returning"},
		{"a slow writer", with(func(e *history.Episode) { e.Writer.Appends = 147 }), "49 appends/s"},
		{"too short", with(func(e *history.Episode) { e.Probes = e.Probes[:1] }), "no node was probed"},
		{"no status", with(func(e *history.Episode) { e.Statuses[2].Error = "timeout" }), "no status"},
		{"no suspect", with(func(e *history.Episode) { e.Statuses[2].Suspects = nil }), "suspects []"},
		{"the wrong suspect", with(func(e *history.Episode) { e.Statuses[3].Suspects[0] = "n3" }), "suspects [n3]"},
		{"no alert", with(func(e *history.Episode) { e.Statuses[3].Alert = false }), "no alert"},
		{"false tolerance", with(func(e *history.Episode) { e.Statuses[3].Survives = 1 }), "survives"},
		{"leadership returns", with(func(e *history.Episode) { e.Statuses[2].Term = 4 }), "n1: leadership is not stable"},
		{"leadership flaps early", with(func(e *history.Episode) {
			for i := range e.Statuses {
				e.Statuses[i].At, e.Statuses[i].Term = e.Start, uint64(i+2)
			}
		}), "election 3"},
		{"unready under overload", with(func(e *history.Episode) { e.Expect = history.Overloaded }), "n1: not ready"},
		{"an election under overload", with(func(e *history.Episode) { e.Expect = history.Overloaded }), "not stable"},
		{"an election after a stall", with(func(e *history.Episode) { e.Expect = history.Stalling }), "not stable"},
		{"a stall that costs more than its length", with(func(e *history.Episode) { e.Stall, e.Probes[2].Slowest = 800*ms, 1801*ms }), "took 1.801s"},
		{"a stale problem", with(func(e *history.Episode) { e.Expect, e.Start = history.Healed, 0 }), "no node is faulty"},
		{"blame under overload", with(func(e *history.Episode) { e.Expect = history.Overloaded }), "no node is faulty"},
		{"no progress under overload", with(func(e *history.Episode) { e.Expect = history.Overloaded }), "no append"},
		{"no late status", with(func(e *history.Episode) { e.Statuses = e.Statuses[:2] }), "no status was requested"},
	})
}

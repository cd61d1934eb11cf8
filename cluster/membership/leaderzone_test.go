package membership

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"pgregory.net/rapid"
)

const testSettle = 10 * time.Second

// sites models the voters of a cluster, each with the real preference. Time advances in polls of the leader.
type sites struct {
	t           rapid.TB
	nodes       []candidate
	preferences []*preference
	flaws       []string    // what happens soon after each node starts to lead: "", "deposed" or "crashes"
	changed     []time.Time // when each node last started or changed its health
	leader      int
	term        uint64
	now         time.Time
	elected     time.Time
	heldUntil   time.Time // the end of an operator's choice
	transfers   int       // caused by the preference
}

func newSites(t rapid.TB, zones ...string) *sites {
	w := &sites{t: t, now: time.Unix(1e9, 0), flaws: make([]string, len(zones)), changed: make([]time.Time, len(zones)), term: 2}
	w.elected = w.now
	for i, zone := range zones {
		w.nodes = append(w.nodes, candidate{id: fmt.Sprint(i), zone: zone, leaderZone: "x", sound: true})
		w.preferences = append(w.preferences, &preference{})
	}
	return w
}

func (w *sites) elect(i int) {
	w.preferences[w.leader].lost()
	w.leader = i
	w.term++
	w.elected = w.now
	w.heldUntil = time.Time{}
}

func (w *sites) depose() { w.elect((w.leader + 1) % len(w.nodes)) }

func (w *sites) restart(i int) {
	if i == w.leader {
		w.depose()
	}
	w.nodes[i].run += "+"
	w.preferences[i] = &preference{}
	w.changed[i] = w.now
}

func (w *sites) choose(i int) {
	w.elect(i)
	for _, p := range w.preferences {
		p.manual(w.term, w.now)
	}
	w.heldUntil = w.now.Add(manualHold)
}

// run lets time pass, checks each transfer, and returns their number.
func (w *sites) run(d time.Duration) int {
	before := w.transfers
	for end := w.now.Add(d); w.now.Before(end); {
		w.now = w.now.Add(testSettle / 2)
		switch w.flaws[w.leader] {
		case "deposed":
			w.depose()
		case "crashes":
			w.restart(w.leader)
		}
		w.poll()
	}
	return w.transfers - before
}

func (w *sites) poll() {
	self := w.nodes[w.leader]
	to := w.preferences[w.leader].next(self, w.nodes, w.term, w.now, testSettle)
	i := slices.IndexFunc(w.nodes, func(c candidate) bool { return c.id == to })
	switch {
	case i < 0:
		return
	case !w.nodes[i].sound || w.now.Sub(w.changed[i]) < testSettle:
		w.t.Fatalf("transfer to %+v, which changed %s ago; want a voter that has stayed healthy", w.nodes[i], w.now.Sub(w.changed[i]))
	case w.now.Before(w.heldUntil):
		w.t.Fatalf("transfer %s after an operator's, want none for %s", w.now.Sub(w.elected), manualHold)
	}
	w.transfers++
	w.elect(i)
}

// After any history of rollouts, faults, elections and manual transfers, leadership comes to rest. Once the nodes agree and are
// healthy, it rests in the leader zone.
func TestLeaderZone_Model(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		zone := rapid.SampledFrom([]string{"x", "y", "z", ""})
		w := newSites(t, append(rapid.SliceOfN(zone, 2, 4).Draw(t, "zones"), "x")...)
		for range rapid.IntRange(0, 40).Draw(t, "steps") {
			i := rapid.IntRange(0, len(w.nodes)-1).Draw(t, "node")
			switch rapid.SampledFrom([]string{"configure", "health", "elect", "choose"}).Draw(t, "what") {
			case "configure":
				w.restart(i)
				w.nodes[i].leaderZone = zone.Draw(t, "leader zone")
			case "health":
				w.nodes[i].sound = !w.nodes[i].sound
				w.changed[i] = w.now
			case "elect":
				w.elect(i)
			case "choose":
				w.choose(i)
			}
			if got := w.run(time.Duration(rapid.IntRange(1, 120).Draw(t, "seconds")) * time.Second); got > 1 {
				t.Fatalf("%d transfers without a new cause, want at most 1", got)
			}
		}
		flawed := rapid.IntRange(0, len(w.nodes)-1).Draw(t, "flawed")
		w.flaws[flawed] = "deposed"
		maxTransfers := 10 * (len(w.nodes) - 1) // each other node doubles its wait, and ten waits exceed two hours
		if got := w.run(2 * time.Hour); got > maxTransfers {
			t.Fatalf("%d transfers while health deposes node %d, want at most %d", got, flawed, maxTransfers)
		}
		clear(w.flaws)
		for i := range w.nodes {
			w.restart(i)
			w.nodes[i] = candidate{id: w.nodes[i].id, zone: w.nodes[i].zone, leaderZone: "x", sound: true}
		}
		w.run(2 * testSettle)
		if got := w.nodes[w.leader].zone; got != "x" {
			t.Fatalf("the leader is in zone %q, want x", got)
		}
	})
}

func TestLeaderZone_Stories(t *testing.T) {
	w := newSites(t, "x", "y", "z")
	expect := func(story string, d time.Duration, transfers, leader int) {
		t.Helper()
		if got := w.run(d); got != transfers || w.leader != leader {
			t.Fatalf("%s: %d transfers and leader %d, want %d and %d", story, got, w.leader, transfers, leader)
		}
	}
	for i := range 3 {
		w.depose()
		expect("stalls in quick succession", 2*testSettle<<i, 1, 0)
	}
	for range 3 {
		w.run(time.Hour)
		w.depose()
		expect("a rare fault", 2*testSettle, 1, 0)
	}
	w.run(time.Hour)
	w.flaws[0] = "deposed"
	expect("a fault that shows only in the leader", 6*time.Hour, 11, 1)
	w.flaws[0] = ""
	expect("the end of that fault", 6*time.Hour, 1, 0)
	w.choose(2)
	expect("an operator's choice", manualHold, 0, 2)
	expect("its end", time.Minute, 1, 0)
	w.flaws[0] = "crashes"
	expect("a crash loop", 6*time.Hour, 11, 1)
}

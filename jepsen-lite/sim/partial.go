package sim

import (
	"context"
	"time"

	"cairn/jepsen-lite/history"
	"cairn/jepsen-lite/partial"
	"cairn/jepsen-lite/probe"
	"cairn/jepsen-lite/workload"
)

// lasting injects one partial fault for the length of the run, and probes the cluster during and after it.
func (w *world) lasting(o Options, work *workload.Run) {
	rng := w.fork()
	time.Sleep(3*time.Second + time.Duration(rng.Int64N(int64(2*time.Second)))) // varies the phase of the nodes' periodic checks
	leader := w.leader()
	if leader == nil {
		w.fail("there is no leader before the fault")
		return
	}
	nodes := append([]int{leader.host.number}, numbers(w.hosts, leader.host)...)
	inject := func(f partial.Fault) (start time.Duration) {
		w.net.setFirewall(f)
		for _, h := range w.hosts {
			h.latency.Store(int64(f.Disks[h.number]))
		}
		return w.rec.Now()
	}
	observe := func(episode history.Episode, length, idle time.Duration) {
		ctx, cancel := context.WithTimeout(context.Background(), length)
		defer cancel()
		if err := probe.Observe(ctx, work, episode, idle); err != nil {
			w.fail("%v", err)
		}
	}
	f := partial.New(o.Fault, nodes, rng)
	idle := time.Duration(0)
	if o.idle() && f.Drag.Apply == 0 { // only entries reveal a slow Apply
		idle = history.Degraded.Grace()
	}
	episode := f.Episode(len(nodes), 0)
	if f.Drag.Node > 0 && !f.Tolerated {
		var err error
		episode.Normal, err = probe.Pace(context.Background(), work)
		if err != nil {
			w.fail("%v", err)
		}
	}
	w.log.note("nemesis: %s; %s is the leader, and the suspects are %v", f.Name, leader.host.name, f.Suspects)
	episode.Start = inject(f)
	observe(episode, o.Length, idle)

	w.log.note("nemesis: healed")
	healed := history.Episode{Fault: "healed " + f.Name, Expect: history.Healed, Start: inject(partial.Fault{})}
	time.Sleep(history.Healed.Grace())
	observe(healed, 2*time.Second, 0)
}

// retransmission is what TCP on Linux adds to the round trip for its initial retransmission timeout, which doubles with each attempt.
const retransmission = 200 * time.Millisecond

// dragLocked returns how long a slow node delays a message. A throttled node is modelled by the messages that wait for it.
func (n *network) dragLocked(w way) (delay time.Duration) {
	d := n.firewall.Drag
	at := time.Since(n.began)
	if !d.Affects(numberAt(w.from), numberAt(w.to)) {
		return 0
	}
	for delay < raftTimeout && (d.Flap.Left(at+delay) > 0 || n.rng.IntN(100) < d.Loss) {
		delay = 2*delay + n.roundTrip + retransmission
	}
	return delay + d.Throttle.Left(at+delay)
}

// awaitApply blocks for as long as a write to the event log takes. A hung write ends when the fault is healed.
func (h *host) awaitApply() {
	n := h.world.net
	began := time.Now()
	for {
		n.mu.Lock()
		d := n.firewall.Drag
		n.mu.Unlock()
		if d.Node != h.number || time.Since(began) >= d.Apply {
			return
		}
		time.Sleep(100 * time.Millisecond)
	}
}

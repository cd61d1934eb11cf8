package sim

import (
	"context"
	"time"

	"cairn/jepsen-lite/history"
	"cairn/jepsen-lite/partial"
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
	observe := func(e history.Episode, length, idle time.Duration) {
		ctx, cancel := context.WithTimeout(context.Background(), length)
		defer cancel()
		if err := work.Observe(ctx, e, idle); err != nil {
			w.fail("%v", err)
		}
	}
	f, idle := partial.New(o.Fault, nodes, rng), time.Duration(0)
	if o.idle() {
		idle = history.Degraded.Grace()
	}
	w.log.note("nemesis: %s; %s is the leader, and the suspects are %v", f.Name, leader.host.name, f.Suspects)
	observe(f.Episode(len(nodes), inject(f)), o.Length, idle)

	w.log.note("nemesis: healed")
	healed := history.Episode{Fault: "healed " + f.Name, Expect: history.Healed, Start: inject(partial.Fault{})}
	time.Sleep(history.Healed.Grace())
	observe(healed, 2*time.Second, 0)
}

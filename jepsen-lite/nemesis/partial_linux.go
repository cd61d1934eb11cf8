package nemesis

import (
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"cairn/internal/sleep"
	"cairn/jepsen-lite/disk"
	"cairn/jepsen-lite/history"
	"cairn/jepsen-lite/lab"
	"cairn/jepsen-lite/partial"
	"cairn/jepsen-lite/probe"
	"cairn/jepsen-lite/workload"
)

// partialTime is how long a partial fault lasts. It covers the exit of a node whose disk hangs.
const partialTime = 20 * time.Second

// Partial injects partial faults into the nodes 1 to voters, one fault at a time, while load probes every node. Call it after
// Run. It first upgrades nodes that still run an earlier binary, which does not promise liveness.
func (w *World) Partial(ctx context.Context, names []string, voters int, load *workload.Run) error {
	observe := func(episode history.Episode) error {
		ctx, cancel := w.Patience(ctx, partialTime)
		defer cancel()
		return probe.Observe(ctx, load, episode, 0)
	}
	for i, name := range names {
		var err error
		if i > 0 {
			err = observe(history.Episode{Fault: "healed " + names[i-1], Expect: history.Healed, Start: w.Recorder.Now()})
		} else if w.Old != "" {
			err = w.round(ctx, &deck{kinds: []string{"upgrade"}, rng: w.rng})
		}
		if err != nil {
			return err
		}
		leader := w.leader(ctx)
		if leader == nil {
			return found("there is no leader before the fault %s", name)
		}
		followers := slices.DeleteFunc(numbers(w.free()), func(n int) bool { return n == leader.Number() || n > voters })
		f := partial.New(name, append([]int{leader.Number()}, followers...), w.rng)
		episode := f.Episode(voters, 0)
		if f.Drag.Node > 0 && !f.Tolerated {
			if episode.Normal, err = probe.Pace(ctx, load); err != nil {
				return err
			}
		}
		w.Logger.Info("fault", "nemesis", "partial", "what", f.Name, "leader", leader.Name(), "suspects", f.Suspects)
		s := &struck{w.degrade(f), "partial", w.Recorder.Now()}
		episode.Start = s.start
		if err := errors.Join(observe(episode), w.heal(ctx, s), w.whole(ctx)); err != nil {
			return err
		}
	}
	return nil
}

// degrade begins a partial fault.
func (w *World) degrade(f partial.Fault) *fault {
	var outages atomic.Int64
	effects := func() int64 {
		sum := int64(w.Lab.Traffic().Cut+w.Lab.Traffic().Lost) + outages.Load()
		for _, d := range w.Disks {
			sum += d.Counters().Stalled
		}
		return sum
	}
	active := &fault{what: f.Name}
	before := effects()
	w.Lab.Firewall(f)
	var releases []func()
	if f.Drag.Node > 0 {
		releases = append(releases, w.drag(f.Drag, &outages))
	}
	for n, latency := range f.Disks {
		releases = append(releases, w.Disks[n].Inject(disk.Fault{Kind: disk.Stall, Ops: disk.Sync, For: latency}))
		if latency > partialTime { // only a hung disk justifies an exit
			active.nodes = append(active.nodes, w.Lab.Node(n))
		}
	}
	active.heal = func(context.Context) (map[string]int64, error) {
		w.Lab.Firewall(partial.Fault{})
		for _, release := range releases {
			release()
		}
		return map[string]int64{"packets dropped or operations delayed": effects() - before}, w.start(active.nodes)
	}
	return active
}

// drag slows down a node until release is called, and counts its outages.
func (w *World) drag(d partial.Drag, outages *atomic.Int64) (release func()) {
	var links []lab.Link
	for _, other := range numbers(w.Lab.Nodes()) {
		if other != d.Node {
			links = append(links, lab.Link{From: d.Node, To: other}, lab.Link{From: other, To: d.Node})
		}
	}
	ctx, cancel := context.WithCancel(context.Background())
	var cycles sync.WaitGroup
	repeat := func(c partial.Cycle, down, up func()) {
		cycles.Go(func() {
			for c.Down > 0 && ctx.Err() == nil {
				outages.Add(1)
				down()
				_ = sleep.For(ctx, c.Down) // the loop condition handles cancellation
				up()
				_ = sleep.For(ctx, c.Up)
			}
		})
	}
	node := w.Lab.Node(d.Node)
	repeat(d.Flap, func() { w.Lab.Cut(links...) }, func() { w.Lab.Restore(links...) })
	repeat(d.Throttle, func() { _ = node.Pause() }, node.Resume) // the processes checker reports a node that has exited
	w.Lab.Degrade(lab.Quality{Loss: float64(d.Loss) / 100}, links...)
	unblock := func() {}
	if d.Apply > 0 {
		unblock = w.Disks[d.Node].Inject(disk.Fault{Kind: disk.Stall, Ops: disk.Write, Suffix: ".seg", For: d.Apply})
	}
	return func() {
		cancel()
		cycles.Wait()
		unblock()
		w.Lab.Degrade(lab.Quality{}, links...)
	}
}

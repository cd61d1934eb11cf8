package nemesis

import (
	"context"
	"errors"
	"fmt"
	"time"

	"cairn/internal/sleep"
	"cairn/jepsen-lite/lab"
)

// stopTime is how long a node may take to stop.
const stopTime = 20 * time.Second

func (w *World) kill(ctx context.Context) (*fault, error) {
	nodes, who := w.some(ctx, upToAll)
	if len(nodes) == 0 {
		return nil, nil
	}
	alive := alive(nodes)
	leads := w.includesLeader(ctx, nodes)
	if err := w.Lab.Kill(numbers(nodes)...); err != nil {
		return nil, err
	}
	return &fault{
		what: fmt.Sprintf("kill -9 of %s (%s)", names(nodes), who), nodes: nodes, leader: leads,
		heal: func(context.Context) (map[string]int64, error) {
			return map[string]int64{"processes killed": alive}, w.start(nodes)
		},
	}, nil
}

func (w *World) pause(ctx context.Context) (*fault, error) {
	nodes, who := w.some(ctx, upToMajority)
	if len(nodes) == 0 {
		return nil, nil
	}
	alive := alive(nodes)
	leads := w.includesLeader(ctx, nodes)
	allPaused := true
	for _, n := range nodes {
		if err := n.Pause(); err != nil {
			allPaused = false
			w.Logger.Info("node is not fully paused yet", "node", n.Name(), "reason", err) // one of its threads waits for the disk
		}
	}

	f := &fault{what: fmt.Sprintf("pause of %s (%s)", names(nodes), who), nodes: nodes, leader: leads}
	since := w.Recorder.Now()
	f.heal = func(context.Context) (map[string]int64, error) {
		if allPaused {
			f.paused[0], f.paused[1] = since, w.Recorder.Now()
		}
		for _, n := range nodes {
			n.Resume()
		}
		return map[string]int64{"processes paused": alive}, nil
	}
	return f, nil
}

// restart performs a rolling restart of the nodes that have no active fault.
func (w *World) restart(ctx context.Context) (*fault, error) {
	return w.roll("a rolling restart", func(*lab.Node) {})
}

// upgrade performs a rolling upgrade from the binary of an earlier commit, rolls it back, and repeats it. It can happen
// only once per run.
func (w *World) upgrade(ctx context.Context) (*fault, error) {
	if w.Old == "" {
		return nil, errors.New("there is no earlier binary: set -upgrade-from")
	}
	if len(w.free()) < len(w.Lab.Nodes()) || w.free()[0].Command().Binary == w.Present {
		return nil, nil
	}
	var binary string
	f, err := w.roll("a rolling upgrade, rollback and upgrade", func(n *lab.Node) {
		n.Change(func(c *lab.Command) { c.Binary = binary })
	})
	if err != nil {
		return nil, err
	}
	f.lasts = 15 * time.Second // clients must use the old nodes for a while, even if this is the first fault
	roll := f.heal
	f.heal = func(ctx context.Context) (effects map[string]int64, err error) {
		for _, binary = range []string{w.Present, w.Old, w.Present} {
			effects, err = roll(ctx)
			if err != nil {
				return nil, err
			}
			_ = sleep.For(ctx, 3*time.Second) // each binary must write files that the next one reads
		}
		return effects, w.raiseVersion(ctx)
	}
	return f, nil
}

// raiseVersion activates the new cluster version, for which the nodes would wait an hour. It first lets the new binary
// serve the old version for a few seconds.
func (w *World) raiseVersion(ctx context.Context) error {
	c, err := w.client()
	if err != nil {
		return err
	}
	defer c.Close()
	ctx, cancel := w.Patience(ctx, time.Minute)
	defer cancel()
	for sleep.For(ctx, 3*time.Second) == nil {
		if err = c.Upgrade(ctx); err == nil {
			return nil
		}
	}
	return found("the cluster version was not raised after the upgrade: %v", err)
}

// roll stops and starts nodes one by one, and waits until each is ready. All this happens when the
// fault is healed.
func (w *World) roll(what string, change func(*lab.Node)) (*fault, error) {
	nodes := w.free()
	if len(nodes) == 0 {
		return nil, nil
	}
	return &fault{
		what: what + " of " + names(nodes), nodes: nodes, lasts: time.Millisecond, last: true,
		heal: func(ctx context.Context) (map[string]int64, error) {
			for _, n := range nodes {
				if err := n.Stop(stopTime); err != nil {
					return nil, found("%v", err)
				}
				change(n)
				if err := w.start([]*lab.Node{n}); err != nil {
					return nil, err
				}
				if err := w.ready(ctx, time.Minute, n); err != nil {
					return nil, err
				}
			}
			return map[string]int64{"processes restarted": int64(len(nodes))}, nil
		},
	}, nil
}

// absence kills a node and restarts it once it needs a snapshot: after every other node has taken two more snapshots,
// which compacts its Raft log, and has restarted. Without that restart, release 0.10 and earlier could still read the
// deleted entries from their file.
func (w *World) absence(ctx context.Context) (*fault, error) {
	nodes := w.free()
	if len(nodes) == 0 {
		return nil, nil
	}
	n := nodes[0]
	l := w.leader(ctx)
	if l != nil && l.Number() == n.Number() && len(nodes) > 1 {
		n = nodes[1]
	}
	leads := w.includesLeader(ctx, []*lab.Node{n})
	if err := n.Kill(); err != nil {
		return nil, err
	}
	return &fault{
		what:   fmt.Sprintf("%s is down until it needs a snapshot to catch up", n.Name()),
		nodes:  []*lab.Node{n},
		lasts:  time.Millisecond,
		last:   true,
		leader: leads,
		heal: func(ctx context.Context) (map[string]int64, error) {
			w.awaitSnapshots(ctx, n)
			all := w.Lab.Nodes()
			if err := w.Lab.Kill(numbers(all)...); err != nil {
				return nil, err
			}
			if err := w.start(all); err != nil {
				return nil, err
			}
			if err := w.ready(ctx, time.Minute, n); err != nil {
				return nil, err
			}
			installs, err := w.awaitInstall(ctx, n)
			return map[string]int64{"snapshots installed": installs}, err
		},
	}, nil
}

// awaitInstall returns how many snapshots a node has installed. It waits briefly for the first, because the counter can
// lag behind readiness. It returns a *Find if the node's metrics remain unreadable.
func (w *World) awaitInstall(ctx context.Context, n *lab.Node) (installs int64, err error) {
	answered := false
	err = w.await(ctx, 10*time.Second, func() error {
		counted, err := w.Count(ctx, n)
		if err != nil {
			return fmt.Errorf("the metrics of %s: %w", n.Name(), err)
		}
		answered = true
		installs = counted["installs"]
		if installs == 0 {
			return errors.New("no snapshot is installed yet")
		}
		return nil
	})
	if answered {
		return installs, nil // the result shows a fault without an effect
	}
	return 0, err
}

// awaitSnapshots waits until every running node but one has taken two snapshots, or for a minute.
func (w *World) awaitSnapshots(ctx context.Context, but *lab.Node) {
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	first := map[int]int64{}
	for enough := false; !enough && ctx.Err() == nil; _ = sleep.For(ctx, 200*time.Millisecond) {
		enough = true
		for _, n := range w.Lab.Nodes() {
			if n.Number() == but.Number() || !n.Alive() {
				continue
			}
			counted, err := w.Count(ctx, n)
			if err != nil {
				enough = false
				continue
			}
			now := counted["snapshots"]
			baseline, known := first[n.Number()]
			if !known || now < baseline { // a restart resets the counter
				first[n.Number()] = now
			}
			enough = enough && now >= first[n.Number()]+2
		}
	}
}

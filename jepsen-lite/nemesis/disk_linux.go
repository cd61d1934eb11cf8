package nemesis

import (
	"context"
	"fmt"
	"slices"
	"time"

	"cairn/internal/sleep"
	"cairn/jepsen-lite/disk"
	"cairn/jepsen-lite/lab"
)

// NeedsDisks reports whether a kind of fault requires World.Disks.
func NeedsDisks(kind string) bool {
	return slices.Contains([]string{"power", "disk", "full", "usurp"}, kind)
}

// power kills nodes, and their disks lose all or a part of the data that was not fsynced.
func (w *World) power(ctx context.Context) (*fault, error) {
	nodes, who := w.some(ctx, upToAll)
	if len(nodes) == 0 {
		return nil, nil
	}
	leads := w.includesLeader(ctx, nodes)
	if err := w.Lab.Kill(numbers(nodes)...); err != nil {
		return nil, err
	}
	keep := []float64{0, 0.5, 0.9}[w.rng.IntN(3)]
	effects := map[string]int64{}
	for _, n := range nodes {
		lost, err := w.Disks[n.Number()].PowerLoss(w.rng, keep)
		if err != nil {
			return nil, err
		}
		effects["bytes lost"] += lost.Bytes
		effects["files lost"] += lost.Files
		effects["names undone"] += lost.Names
	}
	return &fault{
		what:   fmt.Sprintf("power failure of %s (%s), %.0f %% of what was not fsynced is kept", names(nodes), who, 100*keep),
		nodes:  nodes,
		leader: leads,
		heal:   func(context.Context) (map[string]int64, error) { return effects, w.start(nodes) },
	}, nil
}

// fillDisks leaves less than the default reserve free on the disks of all nodes that have no other fault.
func (w *World) fillDisks(ctx context.Context) (*fault, error) {
	nodes := w.free()
	if len(nodes) == 0 {
		return nil, nil
	}
	var releases []func() int64
	for _, n := range nodes {
		releases = append(releases, w.Disks[n.Number()].Fill(300<<20))
	}
	_ = sleep.For(ctx, 2*time.Second) // nodes check their disks at least this often; the caller notices if ctx is done
	return &fault{
		what:  fmt.Sprintf("the disks of %s are nearly full", names(nodes)),
		nodes: nodes,
		heal: func(context.Context) (map[string]int64, error) {
			queries := int64(0)
			for _, release := range releases {
				queries += release()
			}
			return map[string]int64{"queries of free space": queries}, nil
		},
	}, nil
}

// failDisk makes the disk of one node fail in one way.
func (w *World) failDisk(ctx context.Context) (*fault, error) {
	nodes, who := w.some(ctx, upToLeader)
	if len(nodes) == 0 {
		return nil, nil
	}
	n := nodes[0]
	d := w.Disks[n.Number()]
	var f disk.Fault
	var what string
	switch w.rng.IntN(4) {
	case 0:
		f, what = disk.Fault{Kind: disk.EIO, Ops: disk.Write}, "fails writes (EIO)"
	case 1:
		f, what = disk.Fault{Kind: disk.EIO, Ops: disk.Sync}, "fails fsync (EIO)"
	case 2:
		f, what = disk.Fault{Kind: disk.Torn}, "tears writes, then fails them (EIO)"
	default:
		f, what = disk.Fault{Kind: disk.Stall, Ops: disk.Write | disk.Sync}, "stalls"
	}
	before := d.Counters()
	release := d.Inject(f)
	return &fault{
		what: fmt.Sprintf("the disk of %s (%s) %s", n.Name(), who, what), nodes: []*lab.Node{n},
		heal: func(ctx context.Context) (map[string]int64, error) {
			release()
			after := d.Counters()
			effects := map[string]int64{
				"operations failed":  after.Failed - before.Failed + after.Torn - before.Torn,
				"operations held up": after.Stalled - before.Stalled,
			}
			// A node must exit soon after a disk error. It keeps running after a stall.
			if effects["operations failed"] > 0 {
				ended, cancel := w.Patience(ctx, stopTime)
				defer cancel()
				exit, err := n.Wait(ended)
				if err != nil {
					return nil, found("%s did not exit although its disk %s: %v", n.Name(), what, err)
				}
				effects["nodes ended"]++
				w.Logger.Info("node exited", "node", n.Name(), "exit", exit.String(), "said", exit.LastLine)
			}
			return effects, w.start([]*lab.Node{n})
		},
	}, nil
}

// usurp stalls the leader's disk and partitions it from the other nodes, which elect a new leader. Clients still reach
// the old one, which must not respond as if it were the leader.
//
// Disk writes are asynchronous, so the old leader still steps down before that election. The overstay fault of package
// sim covers two simultaneous leaders.
func (w *World) usurp(ctx context.Context) (*fault, error) {
	oldLeader := w.leader(ctx)
	if oldLeader == nil || w.busy[oldLeader.Number()] {
		return nil, nil
	}
	d := w.Disks[oldLeader.Number()]
	stalledBefore := d.Counters().Stalled
	release := d.Inject(disk.Fault{Kind: disk.Stall, Ops: disk.Write | disk.Sync})
	_ = sleep.For(ctx, 200*time.Millisecond) // until the next append has reached the disk
	links := lab.Between([]int{oldLeader.Number()}, w.others(oldLeader.Number()))
	before := w.Lab.Traffic(links...)
	w.Lab.Cut(links...)
	return &fault{
		what:   fmt.Sprintf("%s, the leader, hangs in a write and is cut off from the other nodes, not from clients", oldLeader.Name()),
		nodes:  []*lab.Node{oldLeader},
		leader: true,
		lasts:  w.between(2*time.Second, 6*time.Second),
		heal: func(context.Context) (map[string]int64, error) {
			release()
			w.Lab.Restore(links...)
			dropped := int64(w.Lab.Traffic(links...).Cut - before.Cut)
			return map[string]int64{"packets dropped": dropped, "writes held up": d.Counters().Stalled - stalledBefore}, w.start([]*lab.Node{oldLeader})
		},
	}, nil
}

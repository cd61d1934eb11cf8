// Command salvage checks that events which are intact on a disk can be recovered without a healthy majority.
//
// It records the files of real nodes after a shutdown or a kill. Each seed restores those files, may simulate a power failure,
// and damages files of a single node, or of two or all of three. It then does what the messages and the manual say, and checks:
//
//   - Every acknowledged event whose bytes survive on some disk is served or exported, also after the nodes have started and
//     one was recovered.
//   - Every missing event is in a named gap, and an incomplete result never exits with 0.
//   - A node that still has the record of an erasure or deletion never returns that data.
//   - If the node that the messages rank first is recovered without a gap, that also holds for the events and removals of all others.
//     Every second cluster has a stale node, which lacks acknowledged events, the erasure and the deletion.
//   - If another node has an intact copy of the only damaged segment, the recovery ends without a gap.
//   - Damage to small files alone needs no operator. Nor does a segment that has different damaged blocks on every node, or whose
//     only good copy is on a node that must rejoin.
//   - A node that waits names its damaged file and the next command, in its metrics and in its peers' status.
//
// A quarter of the seeds instead inflict a sequence of three faults, between which the nodes run (sequence.go). They check:
//
//   - An acknowledged event that is on some disk after a fault is still on one when the nodes and the CLI have finished.
//   - A node deletes the data that it has moved aside, or the status names it. So does 'cairn recover'.
//
// A seed determines the workload and the choice of damage, but the recorded files also depend on timing.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"maps"
	"os"
	"os/signal"
	"path/filepath"
	"slices"
	"syscall"
	"time"

	"cairn/internal/launch"
)

// seedsPerHistory consecutive seeds share one history, because recording it takes longer than checking a seed. The sequences
// among them share a second one.
const seedsPerHistory = 10

type options struct {
	node, cli    string
	first, count uint64
	patience     time.Duration
}

func main() {
	var o options
	flag.StringVar(&o.node, "node", "bin/cairn-node", "the node's binary")
	flag.StringVar(&o.cli, "cli", "bin/cairn", "the CLI's binary")
	flag.Uint64Var(&o.first, "seed", uint64(time.Now().Unix()), "the first seed")
	flag.Uint64Var(&o.count, "seeds", 20, "the number of consecutive seeds")
	flag.DurationVar(&o.patience, "patience", 4*time.Second, "how long damaged nodes may try to heal before one is recovered")
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	err := run(ctx, o)
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, "salvage:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context, o options) error {
	if o.count == 0 {
		return errors.New("-seeds must be at least 1")
	}
	root, err := os.MkdirTemp("", "salvage-")
	if err != nil {
		return err
	}
	ports := launch.ManyPorts()
	defer ports.Close()
	c := &cluster{options: o, dir: filepath.Join(root, "run")}
	for _, id := range []string{"n1", "n2", "n3"} {
		n, err := ports.Node(id, filepath.Join(c.dir, id))
		if err != nil {
			return err
		}
		c.available = append(c.available, n)
	}
	var h *history
	outcomes, invalid := map[string]int{}, 0
	for seed := o.first; seed < o.first+o.count; seed++ {
		if h == nil || seed%seedsPerHistory == 0 || isSequence(seed) != isSequence(seed-1) {
			if h, err = record(ctx, c, seed/seedsPerHistory, isSequence(seed)); err != nil {
				return fmt.Errorf("record the history of seed %d in %s: %w", seed, c.dir, err)
			}
		}
		t := &trial{cluster: c, history: h}
		outcome, err := t.run(ctx, seed)
		if ctx.Err() != nil {
			return ctx.Err()
		}
		if err == nil {
			outcomes[outcome]++
			fmt.Printf("seed %d: %s after %q\n", seed, outcome, t.faults)
			continue
		}
		invalid++
		fmt.Printf("seed %d: INVALID after %q: %v\n", seed, t.faults, err)
		if err := os.Rename(c.dir, filepath.Join(root, fmt.Sprint(seed))); err != nil {
			return err
		}
	}
	for _, outcome := range slices.Sorted(maps.Keys(outcomes)) {
		fmt.Printf("%5d %s\n", outcomes[outcome], outcome)
	}
	if invalid > 0 {
		return fmt.Errorf("%d of %d seeds are invalid; their files are in %s", invalid, o.count, root)
	}
	fmt.Printf("valid: %d seeds from %d\n", o.count, o.first)
	return os.RemoveAll(root)
}

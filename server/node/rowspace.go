package node

import (
	"context"
	"errors"
	"fmt"

	"cairn/feature/task"
)

// minDroppedBytes is the size from which obsolete rows are worth a compaction and two snapshots. Ordinary compactions remove
// smaller amounts.
const minDroppedBytes = 1 << 20

// rowReclaimer returns the space of replaced and deleted projections to the file system. Only its task uses it.
type rowReclaimer struct {
	node       *Node
	hasChecked bool   // the rows that were dropped before the start need no more work
	dropCount  uint64 // nor do those up to this value of Storage.DropCount
	isDue      bool   // an earlier step has begun to reclaim space, and has failed
}

func (r *rowReclaimer) step(ctx context.Context) error {
	n := r.node
	storage := n.machine.Storage()
	dropCount := storage.DropCount()
	if r.hasChecked && dropCount == r.dropCount {
		return nil
	}
	if err := n.cluster.Ready(); err != nil { // a snapshot would delay a node that is catching up
		return task.Waiting("%w", err)
	}
	size, err := storage.DroppedBytes()
	if err != nil {
		return err
	}

	// After a restart, the only remaining trace of dropped rows may be a snapshot that links to their files.
	r.isDue = r.isDue || size >= minDroppedBytes || n.disk.Room().IsTight()
	if r.isDue {
		// The latest savepoint keeps the rows from being compacted, and the latest snapshot keeps their files on the disk.
		for _, step := range []func(context.Context) error{n.cluster.Snapshot, storage.CompactDropped, n.cluster.Snapshot} {
			if err := step(ctx); err != nil {
				return fmt.Errorf("free the space of obsolete rows: %w", err)
			}
		}
	}
	*r = rowReclaimer{node: n, hasChecked: true, dropCount: dropCount}
	return nil
}

// reportPausedBuilds returns an error while this node lacks the space to build or update a projection, because that needs an operator.
func (n *Node) reportPausedBuilds(context.Context) error {
	var errs []error
	for _, g := range n.machine.Catalog().Generations() {
		if !n.machine.Folds().IsPaused(g) {
			continue
		}
		freeMiB := n.disk.Room().Free >> 20
		if g.Live > 0 {
			errs = append(errs, fmt.Errorf("projection %s cannot catch up, because the disk has only %d MiB free: free some space", g.Name, freeMiB))
		} else {
			errs = append(errs, fmt.Errorf("the build of %s is paused, because the disk has only %d MiB free: free some space, or discard the build",
				g.Name, freeMiB))
		}
	}
	return errors.Join(errs...)
}

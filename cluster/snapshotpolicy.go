package cluster

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/hashicorp/raft"

	"cairn/cluster/membership"
	"cairn/cluster/wire"
)

// snapshotPause is the interval between snapshot attempts. An attempt fails while the state machine is writing a
// savepoint or a Raft configuration change is in progress.
const snapshotPause = 250 * time.Millisecond

// compact takes a snapshot and compacts the Raft log whenever enough bytes have been written since the last snapshot.
// The Raft library's trigger is disabled because it counts entries, and an entry can hold anywhere from one append to
// thousands.
func (n *Node) compact(ctx context.Context) {
	for {
		select {
		case <-n.log.Sizes.Full:
		case <-ctx.Done():
			return
		}
		if n.takeSnapshot(ctx, n.log.Sizes.Due) != nil {
			return // the node is shutting down
		}
	}
}

// planSnapshot sets the byte threshold for the next snapshot to a random value between 75% and 100% of
// Config.SnapshotBytes. All nodes write the same entries, so without jitter they would all write their savepoints at
// the same time.
func (n *Node) planSnapshot() {
	most := n.cfg.SnapshotBytes
	n.log.Sizes.Limit.Store(most - rand.N(most/4+1))
}

// Snapshot takes a snapshot of the applied state and waits for it to complete. It returns immediately if nothing has
// changed.
func (n *Node) Snapshot(ctx context.Context) error {
	return n.gate.run(func() error { return n.takeSnapshot(ctx, func() bool { return true }) })
}

// takeSnapshot retries snapshot until it succeeds or there is nothing new to snapshot. It also stops when wanted
// returns false, because an attempt can take the snapshot and fail afterwards.
func (n *Node) takeSnapshot(ctx context.Context, wanted func() bool) error {
	for wanted() {
		err := n.snapshot(ctx)
		switch {
		case err == nil || errors.Is(err, raft.ErrNothingNewToSnapshot):
			return nil
		case errors.Is(err, raft.ErrRaftShutdown):
			return wire.ErrClosed
		}
		if !membership.Pause(ctx, snapshotPause, nil) { // wait, typically for a savepoint that is still being written
			return fmt.Errorf("take a snapshot: %w, the last try: %w", ctx.Err(), err)
		}
	}
	return nil
}

// errNotConfirmed means that Raft cannot take a snapshot yet. After a restart it must first learn from a leader that
// the entry following the replayed entries is committed.
var errNotConfirmed = errors.New("no leader has been in contact since the start")

// snapshot makes Raft take a snapshot and then compacts the log. It keeps the entries that the slowest live follower
// lacks, up to Config.TrailingBytes, or more after an install (catchup.go). Raft's TrailingLogs setting is unsuitable,
// because it counts back from the end of the log, which advances during a snapshot.
func (n *Node) snapshot(ctx context.Context) error {
	if err := n.snapshots.Acquire(ctx, 1); err != nil {
		return err
	}
	defer n.snapshots.Release(1)
	begun := time.Now()
	fresh := n.log.Sizes.Fresh.Swap(0)
	unconfirmed := n.replayed != nil && n.raft.AppliedIndex() <= n.replayed.Index
	if err := n.waitFuture(ctx, func() raft.Future { return n.raft.Snapshot() }); err != nil {
		n.log.Sizes.Fresh.Add(fresh)
		if unconfirmed && errors.Is(err, raft.ErrNothingNewToSnapshot) {
			return errNotConfirmed
		}
		return err
	}
	n.planSnapshot()
	n.stats.snapshots.Inc()
	n.logger.Info("snapshot taken", "took", time.Since(begun), "log_bytes", fresh)
	return n.dropEntries(n.firstNeeded())
}

// dropEntries deletes the Raft entries that precede both keep and the index of the newest snapshot.
func (n *Node) dropEntries(keep uint64) error {
	if n.checkHold() != nil {
		return nil // ResumeCompaction reports the reason
	}
	list, err := n.snaps.List()
	if err != nil || len(list) == 0 {
		return err
	}
	first, err := n.cache.FirstIndex()
	if err != nil {
		return err
	}

	last := min(list[0].Index, keep) - 1
	if first == 0 || last < first {
		return nil
	}
	n.logger.Debug("dropping entries of raft's log", "first", first, "last", last)
	n.log.Sizes.Compacted(last + 1)
	return n.cache.DeleteRange(first, last)
}

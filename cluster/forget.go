package cluster

import (
	"context"
	"math"

	"cairn/cluster/wire"
)

// Forget purges Raft entries up to index from the disk. It takes a snapshot and drops all entries that the snapshot
// covers, so a lagging follower will need the snapshot. It reports whether every Raft log file with entries up to index
// has been deleted. If not, call it again after the next entry is written. Only one goroutine may call it.
func (n *Node) Forget(ctx context.Context, index uint64) (done bool, err error) {
	if !n.gate.enter() {
		return false, wire.ErrClosed
	}
	defer n.gate.leave()
	if n.log.Oldest() > index {
		return true, nil
	}
	last, err := n.cache.LastIndex()
	if err != nil || last == n.forgotten {
		return false, err
	}
	n.log.Rotate()
	if err := n.snapshot(ctx); err != nil {
		return false, err
	}
	n.forgotten = last
	if err := n.dropEntries(math.MaxUint64); err != nil {
		return false, err
	}
	return n.log.Oldest() > index, nil
}

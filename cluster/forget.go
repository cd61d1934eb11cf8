package cluster

import (
	"cmp"
	"context"
	"math"

	"cairn/cluster/wire"
)

// Forget purges Raft entries up to index from the disk, and reports whether every file with such entries has been
// deleted. If not, call it again after the next entry is written. Only one goroutine may call it.
//
// The leader keeps the entries that a follower lacks (catchup.go), and reports them as needed. Otherwise frequent calls would
// make a slow follower install one snapshot after another. Entries are also needed during a hold (hold.go).
func (n *Node) Forget(ctx context.Context, index uint64) (done, needed bool, err error) {
	if !n.gate.enter() {
		return false, false, wire.ErrClosed
	}
	defer n.gate.leave()
	var lacked uint64
	drop := func() error {
		lacked = cmp.Or(n.firstLacked(), math.MaxUint64)
		return n.dropEntries(max(lacked-1, 1)) // Raft also sends the term of the preceding entry
	}
	if err := drop(); err != nil || n.log.Oldest() > index {
		return err == nil, false, err
	}
	if n.checkHold() != nil {
		return false, true, nil
	}
	last, err := n.cache.LastIndex()
	if needed = lacked <= min(last, n.forgotten); err != nil || needed || last == n.forgotten {
		return false, needed, err
	}
	n.log.Rotate()
	if err := n.snapshot(ctx); err != nil {
		return false, false, err
	}
	n.forgotten, err = last, drop()
	return n.log.Oldest() > index, false, err
}

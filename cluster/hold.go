package cluster

import (
	"context"
	"fmt"
	"time"
)

// The limits of a hold. The size bounds the use of the disk and the memory of a recovery, which loads the whole Raft log. The
// time bounds the delay of erasures, and leaves an operator more than a weekend to act.
const (
	holdBytes = 1 << 30
	holdTime  = 7 * 24 * time.Hour
)

// hold suspends compaction while the Raft log may have the last intact copy of some events, so that 'cairn recover' can
// replay them if no other repair succeeds.
type hold struct {
	// lock guards the other fields. It is held during disk reads, so a mutex would stop the clock of a simulation.
	lock chan struct{}

	since   time.Time // when damage first prevented a compaction; zero if there is none
	base    int64     // Sizes.Total at the last check without damage; 0 after a start, so that the whole log counts
	expired bool      // a limit was reached
}

// checkHold returns the reason why the Raft log must not be compacted now, or nil.
func (n *Node) checkHold() error {
	if n.cfg.DamagedSince == nil {
		return nil
	}
	h := &n.hold
	h.lock <- struct{}{}
	defer func() { <-h.lock }()
	damage := n.cfg.DamagedSince(n.log.Oldest())
	written := n.log.Sizes.Total()
	if damage == nil {
		h.since = time.Time{}
		h.base = written
		h.expired = false
		return nil
	}
	if h.since.IsZero() {
		h.since = time.Now()
	}

	deadline := h.since.Add(holdTime)
	usual := n.cfg.SnapshotBytes + n.cfg.TrailingBytes
	left := usual + holdBytes - (written - h.base)
	if left > 0 && time.Now().Before(deadline) {
		return fmt.Errorf("the Raft log is kept for 'cairn recover' until %s or for %d MiB more, and erasures wait (docs/recovery.md#damaged-data): %w",
			deadline.UTC().Format(time.RFC3339), left>>20, damage)
	}
	if !h.expired {
		h.expired = true
		n.logger.Error("the Raft log is no longer kept for a damaged segment", "error", damage,
			"hint", "the segment now needs a copy from a peer, an archive or a backup; see docs/recovery.md#damaged-data")
	}
	return nil
}

// OldestEntry returns the lowest index that a file of the Raft log may still have.
func (n *Node) OldestEntry() uint64 { return n.log.Oldest() }

// ResumeCompaction performs a compaction that was suspended because of Config.DamagedSince, or returns why it still is. It also
// drops the entries that were kept for a follower's install, once they are no longer needed.
// Call it periodically, because a node whose disk is full takes no further snapshot.
func (n *Node) ResumeCompaction(context.Context) error {
	n.hold.lock <- struct{}{}
	suspended := !n.hold.since.IsZero()
	<-n.hold.lock
	released := n.installs.areActive() && !n.isCatchingUp()
	if !suspended && !released {
		return nil
	}
	return n.gate.run(func() error {
		if err := n.checkHold(); err != nil {
			return err
		}
		return n.dropEntries(n.firstNeeded())
	})
}

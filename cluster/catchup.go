package cluster

import (
	"io"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"cairn/cluster/wire"
)

// After an install, a follower needs the entries that were committed meanwhile. If the leader has compacted them, it sends
// another snapshot, and under a steady load the follower never catches up. So from the start of an install until its follower
// has caught up, the leader keeps more of its log than Config.TrailingBytes.
const (
	catchUpFactor = 16               // the multiple of TrailingBytes that the leader then keeps
	catchUpBytes  = holdBytes        // the most that this adds, because a recovery loads the whole Raft log
	catchUpGrace  = 10 * time.Second // how long a follower may be too busy to report its progress
)

// installs tracks the snapshots that this node sends.
type installs struct {
	sending atomic.Int32              // the installs in progress
	lagged  atomic.Pointer[time.Time] // when an install ended, or a follower last lagged after it; nil once all have caught up
}

func (i *installs) areActive() bool { return i.sending.Load() > 0 || i.lagged.Load() != nil }

// installTransport records the snapshots that Raft sends.
type installTransport struct {
	wire.Transport
	installs *installs
}

func (t installTransport) InstallSnapshot(id raft.ServerID, target raft.ServerAddress, args *raft.InstallSnapshotRequest, resp *raft.InstallSnapshotResponse, data io.Reader) error {
	t.installs.sending.Add(1)
	defer t.installs.sending.Add(-1)
	err := t.Transport.InstallSnapshot(id, target, args, resp, data)
	t.installs.lagged.Store(new(time.Now()))
	return err
}

// isCatchingUp reports whether this node keeps more entries than usual for a follower. It never does on a nearly full disk.
func (n *Node) isCatchingUp() bool {
	switch lagged := n.installs.lagged.Load(); {
	case lagged == nil:
	case n.followerLags():
		n.installs.lagged.Store(new(time.Now()))
	case time.Since(*lagged) > catchUpGrace:
		n.installs.lagged.CompareAndSwap(lagged, nil)
	}
	room := n.cfg.Room()
	return n.installs.areActive() && room.Spare() > room.Reserve
}

// followerLags reports whether the slowest live follower lacks more than half of TrailingBytes, and can still get them as entries.
func (n *Node) followerLags() bool {
	lacked := n.members.Slowest()
	half := n.cfg.TrailingBytes / 2
	first, err := n.cache.FirstIndex() // dropEntries reports an error
	return err == nil && lacked > 0 && lacked >= first && lacked < n.log.Sizes.KeepFrom(half, half, 0)
}

// firstNeeded returns the index of the first entry that followers may still need.
func (n *Node) firstNeeded() uint64 {
	usual := n.cfg.TrailingBytes
	if n.isCatchingUp() {
		raised := usual + min(usual, catchUpBytes/catchUpFactor)*(catchUpFactor-1)
		return n.log.Sizes.KeepFrom(raised, raised, 0)
	}
	return n.log.Sizes.KeepFrom(usual/4, usual, n.members.Slowest())
}

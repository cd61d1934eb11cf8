package cluster

import (
	"io"
	"math"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"cairn/cluster/wire"
)

// After an install, a follower needs the entries that were committed meanwhile. If the leader has dropped them, it sends
// another snapshot, and under a steady load the follower never catches up. So from the start of an install until its follower
// has caught up, the leader is more patient with silent followers, and keeps more than Config.TrailingBytes for them.

// catchUpGrace is how long a follower that catches up may be too busy to report its progress.
const catchUpGrace = 10 * time.Second

// installs tracks the snapshots that this node sends.
type installs struct {
	sending atomic.Int32              // the snapshots that are being opened or sent
	ended   atomic.Pointer[time.Time] // when the last one was; nil once all followers have caught up
}

func (i *installs) areActive() bool { return i.sending.Load() > 0 || i.ended.Load() != nil }

// installSnapshots records the snapshots that a leader opens in order to send them, which takes a while with many segments.
type installSnapshots struct {
	raft.SnapshotStore
	node *Node
}

func (s installSnapshots) Open(id string) (*raft.SnapshotMeta, io.ReadCloser, error) {
	if s.node.leadership.load().leader != raft.ServerID(s.node.cfg.NodeID) {
		return s.SnapshotStore.Open(id) // a follower opens what it has received
	}
	s.node.installs.sending.Add(1)
	defer s.node.installs.sending.Add(-1)
	meta, source, err := s.SnapshotStore.Open(id)
	if err == nil { // Raft repeats a failed call even if the follower is dead
		s.node.installs.ended.Store(new(time.Now()))
	}
	return meta, source, err
}

// installTransport records the snapshots that Raft sends.
type installTransport struct {
	wire.Transport
	installs *installs
}

func (t installTransport) InstallSnapshot(id raft.ServerID, target raft.ServerAddress, args *raft.InstallSnapshotRequest, resp *raft.InstallSnapshotResponse, data io.Reader) error {
	t.installs.sending.Add(1)
	defer t.installs.sending.Add(-1)
	err := t.Transport.InstallSnapshot(id, target, args, resp, data)
	t.installs.ended.Store(new(time.Now()))
	return err
}

// firstLacked returns the index of the first entry that a follower may still ask for, or 0 if there is none. Both compactions
// and erasures keep the entries from there on.
func (n *Node) firstLacked() uint64 {
	if n.installs.sending.Load() > 0 {
		return 1
	}
	switch ended := n.installs.ended.Load(); {
	case ended == nil:
		return n.members.Slowest(0)
	case time.Since(*ended) <= catchUpGrace:
		return n.members.Slowest(math.MaxInt64) // the follower may have been silent since before its install
	}
	return n.members.Slowest(catchUpGrace)
}

// isCatchingUp reports whether this node may keep more entries than usual for a follower. It never does on a nearly full disk.
func (n *Node) isCatchingUp() bool {
	if ended := n.installs.ended.Load(); ended != nil && time.Since(*ended) > catchUpGrace && !n.followerLags() {
		n.installs.ended.CompareAndSwap(ended, nil)
	}
	room := n.cfg.Room()
	return n.installs.areActive() && room.Spare() > room.Reserve
}

// followerLags reports whether the slowest follower lacks more than half of TrailingBytes, and can still get them as entries.
func (n *Node) followerLags() bool {
	lacked := n.firstLacked()
	half := n.cfg.TrailingBytes / 2
	first, err := n.cache.FirstIndex() // dropEntries reports an error
	return err == nil && lacked > 0 && lacked >= first && lacked < n.log.Sizes.KeepFrom(half, half, 0)
}

// firstNeeded returns the index of the first entry that a compaction keeps.
func (n *Node) firstNeeded() uint64 {
	most := n.cfg.TrailingBytes
	if n.isCatchingUp() {
		most += n.cfg.CatchUpBytes
	}
	return n.log.Sizes.KeepFrom(n.cfg.TrailingBytes/4, most, n.firstLacked())
}

package membership

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/hashicorp/raft"

	"cairn/cluster/wire"
	"cairn/internal/nodeid"
	"cairn/internal/space"
)

// An append permanently uses disk space on a quorum of voters. So the leader rejects appends before proposing them once
// fewer than a quorum of voters have more free space than their reserve. The reserve keeps essential operations
// working: savepoints, restarts, and removing members and projections.
//
// A single voter with a full disk does not stop appends. While the others form a quorum, it rejects entries and gives
// up leadership, and it catches up once it has space. If the others do not form a quorum, appends stop, and it accepts
// the few entries that are still written.

// polledDisks is an immutable record of the nodes' disk space at one status poll.
type polledDisks struct {
	voters []string
	rooms  map[string]space.Room // disk space of each node that responded, by ID
}

// noteDiskSpace updates the disk-full state and the append budget from a status poll.
func (m *Membership) noteDiskSpace(seen poll) {
	rooms := make(map[string]space.Room, len(seen.answers))
	for id, a := range seen.answers {
		rooms[id] = a.Room
	}
	m.noteDisks(&polledDisks{voters(seen.servers), rooms})
	if spare, known := spareBytes(voters(seen.servers), m.cfg.NodeID, rooms); known {
		m.allowance.renew(seen.written, spare)
	}
}

func (m *Membership) noteDisks(d *polledDisks) {
	m.disks.Store(d)
	m.diskFull.Store(diskFull(lowDisks(d.voters, d.rooms), d.rooms))
}

// CheckOwnDisk updates DiskFull without waiting for the next poll if this node's disk has run low, for example because
// another program filled it.
func (m *Membership) CheckOwnDisk() {
	own, known := m.cfg.Room(), m.disks.Load()
	if !own.Low || known == nil {
		return
	}
	if was := known.rooms[m.cfg.NodeID]; was.Low && (was.Full || !own.Full) {
		return
	}
	rooms := maps.Clone(known.rooms)
	rooms[m.cfg.NodeID] = own
	m.noteDisks(&polledDisks{known.voters, rooms})
	m.leaderSignal.notify()
}

// lowDisks returns the voters that are low on disk space, or nil if a quorum has enough. An unresponsive voter counts
// as neither, so a lost quorum alone is not reported as a full disk.
func lowDisks(voters []string, rooms map[string]space.Room) (low []string) {
	enough := 0
	for _, id := range voters {
		if r, answers := rooms[id]; answers && r.Low {
			low = append(low, id)
		} else if answers {
			enough++
		}
	}
	if enough > len(voters)/2 {
		return nil
	}
	return low
}

// diskFull builds the error for rejecting appends, which lists the low disks. It returns nil if low is empty.
func diskFull(low []string, rooms map[string]space.Room) *wire.DiskFullError {
	if len(low) == 0 {
		return nil
	}
	const mib = 1 << 20
	slices.Sort(low)
	disks := make([]string, len(low))
	for i, id := range low {
		disks[i] = fmt.Sprintf("%s has %d MiB free, %d MiB are reserved", nodeid.Of(id), rooms[id].Free/mib, rooms[id].Reserve/mib)
		if cause := rooms[id].Cause; cause != "" {
			disks[i] = nodeid.Of(id) + ": " + cause
		}
	}
	return &wire.DiskFullError{Detail: "too few disks have space for appends (" + strings.Join(disks, "; ") +
		"); nothing was written. Free some space there, or enlarge the disks: appends then work again"}
}

// DiskFull returns an error if appends must be rejected because too few voters have disk space.
func (m *Membership) DiskFull() error {
	if short := m.diskFull.Load(); short != nil {
		return short
	}
	return nil
}

// Replicated entries must leave 1/startShare of the disk reserve free, because the next restart needs it.
const startShare = 8

// AcceptsEntries reports whether this server has space for entries.
func (m *Membership) AcceptsEntries() bool {
	r := m.cfg.Room()
	return !r.Full || m.diskFull.Load() != nil && r.Free >= r.Reserve/startShare
}

// HasSpace reports whether a server had disk space for entries in its last status response.
func (m *Membership) HasSpace(id raft.ServerID) bool {
	return !m.lastAnswer(string(id)).NoEntries
}

// checkDiskSpace transfers leadership if this node's disk is full and the others are a majority
// without it.
func (m *Membership) checkDiskSpace(ctx context.Context, seen poll) {
	if !m.cfg.Room().Full || m.diskFull.Load() != nil {
		return
	}
	var low []string
	for id, a := range seen.answers {
		if a.Room.Low {
			low = append(low, id)
		}
	}
	m.log.Info("this node's disk is full: transferring leadership")
	m.handOver(ctx, low...)
}

// pollPause returns the interval between a follower's status polls. It is shorter while the follower needs fresh data:
// when the clocks or the leader are unknown, when its own disk is low, or when there are standbys, whose status comes
// only from polls.
func (m *Membership) pollPause() time.Duration {
	_, leader := m.deps.Raft().LeaderWithID()
	switch {
	case m.leading.Load():
		return m.tune.idleTick
	case !m.clock.known():
		return m.tune.busyTick
	case leader == "" || m.cfg.Room().Low || slices.ContainsFunc(Servers(m.deps.Raft()), m.isFar):
		return m.tune.leaderTick
	}
	return m.tune.idleTick
}

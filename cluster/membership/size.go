package membership

import (
	"cmp"
	"context"
	"fmt"

	"github.com/hashicorp/raft"

	"cairn/cluster/wire"
	"cairn/event"
)

// MaxSize bounds how many voters a cluster has.
const MaxSize = 9

// Founding returns the values for a new log's first entry: the log ID ("" to generate one), the newest cluster version
// that all founding nodes support, and the target number of voters (0 if it need not be recorded).
//
// A node can become the leader before it has adopted the log ID from its bootstrap promise. It must still use that ID,
// because a mismatch would be fatal now and at every later start.
func (m *Membership) Founding() (logID string, version uint32, size int) {
	bound := m.bootstrap.promised() // read the promise first, because it is deleted once the log ID is stored
	if logID = m.LogID(); logID == "" && bound != nil {
		logID = bound.LogID
	}
	version = newestClusterVersion
	founders := Servers(m.deps.Raft())
	for _, s := range founders {
		known := uint32(event.ClusterVersionProjections) // conservative default for a node that is missing from gossip
		if i, ok := m.roster.get(string(s.ID)); ok {
			known = i.Forms[1]
		}
		version = min(version, known)
	}
	if n := len(voters(founders)); version >= event.ClusterVersionSize && n != 1 && n != usualSize {
		size = n
	}
	return logID, version, size
}

// size returns the target number of voters.
func (m *Membership) size(list []raft.Server) int {
	return cmp.Or(m.deps.Log.Size(), max(usualSize, len(voters(list))))
}

// noteSize records the target number of voters in the log if the cluster predates that record and has more than
// usualSize voters, or if it may exchange voters between zones (clusterState.spreads). It holds m.changer,
// so that it cannot overwrite a concurrent Resize.
func (m *Membership) noteSize(ctx context.Context) error {
	if m.deps.Log.Size() != 0 || !m.changer.TryAcquire(1) { // if the changer is busy, the leader loop retries later
		return nil
	}
	defer m.changer.Release(1)
	list := Servers(m.deps.Raft())
	maySpread := m.cfg.Zone != "" && len(list) > usualSize
	needed := m.size(list) != usualSize || maySpread
	if m.deps.Log.ClusterVersion() < event.ClusterVersionSize || m.deps.Log.Size() != 0 || !needed {
		return nil
	}
	return m.proposeSize(ctx, m.size(list))
}

func (m *Membership) proposeSize(ctx context.Context, size int) error {
	if err := m.proposeEvent(ctx, event.StreamMembers, event.TypeClusterSize, event.ClusterSize{Size: size}); err != nil {
		return fmt.Errorf("set the size to %d: %w", size, err)
	}
	m.log.Info("cluster size set", "size", size)
	return nil
}

// resizeCall is the request body of the resize RPC.
type resizeCall struct {
	asker
	Size int `json:"size"`
}

// Resize sets the target number of voters. It may be called on any node, and returns nil once the size is recorded in
// the log. The leader then promotes or demotes servers one at a time. After an *UnknownError the size may have been
// recorded.
func (m *Membership) Resize(ctx context.Context, size int) error {
	if size < 1 || size > MaxSize {
		return wire.NotPossible("a cluster has 1 to %d voters, not %d", MaxSize, size)
	}
	return m.retry(ctx, func() error {
		return atLeader(ctx, m, "resize", resizeCall{askerOf(ctx), size}, m.resizeHere)
	})
}

// resizeHere executes a resize request on the leader.
func (m *Membership) resizeHere(ctx context.Context, call resizeCall) error {
	if v := m.deps.Log.ClusterVersion(); v != 0 && v < event.ClusterVersionSize {
		return wire.NotPossible("the size can be set from cluster version %d on, and this cluster is at %d: see 'cairn cluster upgrade'", event.ClusterVersionSize, v)
	}
	if err := m.changer.Acquire(ctx, 1); err != nil {
		return fmt.Errorf("%w: another change is in progress: %w", wire.ErrNotLeader, err)
	}
	defer m.changer.Release(1)
	if err := m.proposeSize(ctx, call.Size); err != nil {
		return err
	}
	m.leaderSignal.notify()
	return nil
}

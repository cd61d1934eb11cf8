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

// Founding returns what the first event of a new cluster's log says: the id of the log, "" = any new one, the
// newest cluster version that all its nodes know, and the size, 0 = it need not say.
//
// A node may lead before it is bound to the log that it has promised to form. Another id would end it, and
// all later starts.
func (m *Membership) Founding() (logID string, version uint32, size int) {
	bound := m.bootstrap.promised() // first, because it is removed when the node is bound
	if logID = m.LogID(); logID == "" && bound != nil {
		logID = bound.LogID
	}
	version = newestClusterVersion
	founders := Servers(m.deps.Raft())
	for _, s := range founders {
		known := uint32(event.ClusterVersionProjections) // if the node is not there any more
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

// size returns how many voters the cluster wants.
func (m *Membership) size(list []raft.Server) int {
	return cmp.Or(m.deps.Log.Size(), max(usualSize, len(voters(list))))
}

// noteSize writes the size to the log if the cluster was founded under an earlier version and has
// more voters than usual. It holds the changer, so that it can't overwrite a size that somebody sets meanwhile.
func (m *Membership) noteSize(ctx context.Context) error {
	if m.deps.Log.Size() != 0 || !m.changer.TryAcquire(1) { // the leader comes here again
		return nil
	}
	defer m.changer.Release(1)
	list := Servers(m.deps.Raft())
	if m.deps.Log.ClusterVersion() < event.ClusterVersionSize || m.deps.Log.Size() != 0 || m.size(list) == usualSize {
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

// resizeCall is the body of resize.
type resizeCall struct {
	asker
	Size int `json:"size"`
}

// Resize sets how many voters the cluster wants. Any node may be asked. When it returns nil the log
// has the new size. The leader then gives or takes votes, one at a time. After an *UnknownError the
// log may have it.
func (m *Membership) Resize(ctx context.Context, size int) error {
	if size < 1 || size > MaxSize {
		return wire.NotPossible("a cluster has 1 to %d voters, not %d", MaxSize, size)
	}
	return m.retry(ctx, func() error {
		return atLeader(ctx, m, "resize", resizeCall{askerOf(ctx), size}, m.resizeHere)
	})
}

// resizeHere changes the size if this node leads.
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

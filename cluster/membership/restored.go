package membership

import (
	"cmp"
	"fmt"
	"strings"

	"cairn/cluster/wire"
	"cairn/internal/nodeid"
)

// A restore makes a cluster of one node, with a new log. Who restores on each machine, as other stores demand, gets several logs,
// and each would accept what the others have given away. They may not even see each other. So a restored node whose settings
// speak of other nodes takes no appends until most of them have joined its log. A node joins only one log, so only one log can get so far.

// unjoinedError says why a restored node takes no appends. For clients it is like a cluster without a leader.
type unjoinedError string

func (e unjoinedError) Error() string { return string(e) }

func (e unjoinedError) Unwrap() error { return wire.ErrNoLeader }

// Unjoined returns why a restored node takes no appends yet, nil if it takes them.
func (m *Membership) Unjoined() error {
	if m.joinedUp.Load() || m.cfg.JustRestored == nil || m.expect() == 1 || m.deps.Log.LogID() == "" {
		return nil
	}
	size := cmp.Or(m.deps.Log.Size(), m.expect(), usualSize)
	most := size/2 + 1
	if len(Servers(m.deps.Raft())) < most {
		just, err := m.cfg.JustRestored()
		if err != nil {
			return fmt.Errorf("look whether the log was just restored: %w", err)
		}
		if just {
			return unjoinedError(fmt.Sprintf("this restored log takes no appends until it has %d of its %d nodes: start the others with empty data directories%s. "+
				"To run %s alone, type 'cairn cluster size 1'", most, size, m.strangersText(), nodeid.Of(m.cfg.NodeID)))
		}
	}
	m.joinedUp.Store(true)
	return nil
}

// strangersText names the nodes in the gossip that have other logs, "" if there are none.
func (m *Membership) strangersText() string {
	var ids []string
	for _, i := range m.roster.state.Load().strangers {
		ids = append(ids, nodeid.Of(i.ID))
	}
	if len(ids) == 0 {
		return ""
	}
	return ". Other logs are on " + strings.Join(ids, ", ") + ": if you have restored there, too, keep one node and empty the others"
}

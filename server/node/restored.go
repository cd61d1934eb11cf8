package node

import (
	"context"
	"encoding/json"
	"errors"
	"slices"

	"github.com/hashicorp/raft"

	"cairn/cluster/membership"
	"cairn/cluster/wire"
	"cairn/event"
	"cairn/feature/offline"
	"cairn/fsm"
	"cairn/internal/nodeid"
	"cairn/internal/parallel"
)

// justRestored reports whether the log was restored from a backup and has received only system events since. It
// implements membership.Config.JustRestored.
func (n *Node) justRestored() (just bool, err error) {
	if len(n.machine.Ancestors()) == 0 {
		return false, nil
	}
	v := n.machine.View(0).WithDeleted()
	defer v.Close()
	err = v.Each(context.Background(), fsm.Selection{Backward: true}, func(e *event.Event) (more bool, err error) {
		if e.Stream != event.StreamLog || e.Type != event.TypeLogRestored {
			return event.IsSystem(e.Stream), nil
		}
		var r event.LogRestored
		err = json.Unmarshal(e.Data, &r)
		just = !r.Recovered
		return false, err
	})
	return just, err
}

// recoveredPeers returns the former peers of a recovered node that continue the old log as yet another log. It calls them in
// the old log's name, and they reject the handshake with their log's ID. An emptied node has a new server ID, so it cannot
// adopt the old log from such a call. recoveredPeers implements membership.Config.Rivals.
func (n *Node) recoveredPeers(ctx context.Context, oldLog string, skip func(raft.Server) bool) ([]membership.Rival, error) {
	b, err := n.note(offline.FormerPeersFile).Load()
	if b == nil {
		return nil, err
	}
	var former offline.FormerPeers
	dialer, err := n.dialerOf(oldLog)
	if err = errors.Join(err, json.Unmarshal(b, &former)); err != nil {
		return nil, err
	}
	absent := slices.DeleteFunc(former.Servers, skip)
	return slices.Concat(parallel.Map(absent, func(s raft.Server) []membership.Rival {
		conn, err := dialer.Dial(ctx, string(s.Address), string(s.ID))
		if err == nil {
			_ = conn.Close() // the peer still has the old log
		} else if past, ok := errors.AsType[*wire.PastError](err); ok && past.Log != n.machine.LogID() {
			return []membership.Rival{{Node: nodeid.Of(string(s.ID)), PastError: *past}}
		}
		return nil
	})...), nil
}

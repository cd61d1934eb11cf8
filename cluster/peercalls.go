package cluster

import (
	"context"

	"github.com/hashicorp/raft"

	"cairn/cluster/membership"
	"cairn/cluster/wire"
)

// VoterAnswer is another voter's response to a call.
type VoterAnswer struct {
	Server string
	Body   []byte
	Err    error
}

// AskVoters concurrently invokes the Config.Calls handler name on all other voters. The channel receives one response
// per called voter, in arrival order, and need not be drained. others is the number of voters called, and voters is the
// total, including this node if it votes.
func (n *Node) AskVoters(ctx context.Context, name string, body []byte) (answers <-chan VoterAnswer, others, voters int, err error) {
	if !n.gate.enter() {
		return nil, 0, 0, wire.ErrClosed
	}
	defer n.gate.leave()
	all := membership.Servers(n.raft)
	given := make(chan VoterAnswer, len(all)) // buffered for all responses, so that senders never block
	for _, s := range all {
		if s.Suffrage != raft.Voter {
			continue
		}
		voters++
		if string(s.ID) == n.cfg.NodeID {
			continue
		}
		others++
		n.running.Go(func() {
			b, err := n.ask(ctx, s, name, body)
			given <- VoterAnswer{Server: string(s.ID), Body: b, Err: err}
		})
	}
	return given, others, voters, nil
}

// AskServer invokes the Config.Calls handler name on one server.
func (n *Node) AskServer(ctx context.Context, id, name string, body []byte) ([]byte, error) {
	if !n.gate.enter() {
		return nil, wire.ErrClosed
	}
	defer n.gate.leave()
	return n.ask(ctx, raft.Server{ID: raft.ServerID(id)}, name, body)
}

func (n *Node) ask(ctx context.Context, s raft.Server, name string, body []byte) ([]byte, error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(n.ending, cancel)()
	return n.peers.Call(ctx, n.peerAddress(s.ID), n.members.Pinned(string(s.ID), name), body)
}

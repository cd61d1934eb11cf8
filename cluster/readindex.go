package cluster

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"time"

	"github.com/hashicorp/raft"

	"cairn/cluster/wire"
)

// A linearizable read needs a read index: an index that is at least the commit index at some moment after the read
// began. The leader of term T knows such an index if it can prove that it was still the leader at that moment.
// raft.VerifyLeader is not sufficient, because it counts non-voters and responses to messages sent before the read.
//
//  1. After winning term T, the leader applies a barrier, so that its commit index covers
//     everything committed in earlier terms (leader.go).
//  2. For a read, it records its commit index c.
//  3. It then queries the voters' terms. If a quorum, including itself, is still in T, no later
//     leader had been elected at step 2, so no other node had committed anything (confirmterm.go).
//  4. The read index is that of the last command entry at or before c, because no-op, barrier and
//     configuration entries never reach the state machine.
//
// One execution of steps 2 to 4 is a round. Concurrent reads share rounds (readrounds.go).
const (
	callTerm      = wire.CallTerm
	callReadIndex = wire.CallReadIndex
	// roundTimeout bounds one read index round. A reader retries until its own deadline.
	roundTimeout = 2 * time.Second
)

// ErrOwnDiskFull is wrapped in the error of a linearizable read that timed out on a node whose disk is full.
var ErrOwnDiskFull = errors.New("this node's disk is full")

var (
	errDeposed   = errors.New("no longer the leader")
	errNoQuorum  = errors.New("no quorum of voters responded")
	errOtherNode = errors.New("a different node responded at this address")
)

// ReadIndex returns nil once the local state machine has applied everything that any node had acknowledged before the
// call, which makes a subsequent read linearizable. While no leader responds, it retries until ctx is done, for at most
// proposeTimeout, and then returns ErrNoLeader or ErrTimeout.
func (n *Node) ReadIndex(ctx context.Context) error {
	return n.gate.run(func() error { return n.readIndex(ctx) })
}

// readIndex implements ReadIndex. Background goroutines call it directly, so that Close cancels the call instead of
// waiting for it.
func (n *Node) readIndex(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, proposeTimeout) // an earlier deadline of ctx still applies
	defer cancel()
	defer context.AfterFunc(n.ending, cancel)()
	for pause := firstPause; ; pause = min(2*pause, longestPause) {
		v := n.leadership.load()
		index, err := n.askReadIndex(ctx, v)
		if err == nil {
			if err = n.sm.WaitIndex(ctx, index); err == nil {
				return nil
			}
			if ctx.Err() == nil {
				return fmt.Errorf("wait for index %d: %w", index, err)
			}
		}
		if n.isRaftBlocked() {
			return errRaftBlocked
		}
		if cause := n.leadership.await(ctx, v, pause); cause != nil {
			if n.ending.Err() != nil {
				cause = wire.ErrClosed // shutdown also cancels ctx, so report the real cause
			}
			if n.cfg.Room().Full {
				err = fmt.Errorf("%w: %w", ErrOwnDiskFull, err)
			}
			return n.timeoutError(cause, err)
		}
	}
}

// askReadIndex obtains a read index: locally if this node is the leader, and otherwise from the leader.
func (n *Node) askReadIndex(ctx context.Context, v *leadership) (uint64, error) {
	r := n.remoteReads
	switch {
	case v.accepts():
		r = n.localReads
	case v.forward == nil:
		return 0, wire.ErrNoLeader
	}
	return r.read(ctx)
}

// readRemote runs one read index round on a follower by querying the leader.
func (n *Node) readRemote(ctx context.Context) (uint64, error) {
	v := n.leadership.load()
	if v.forward == nil {
		return 0, wire.ErrNoLeader
	}
	// Cancel on a leader change, so that an unresponsive former leader does not delay readers.
	ctx, cancel := v.bound(ctx, &n.running)
	defer cancel()
	ctx, cancel = context.WithTimeout(ctx, roundTimeout)
	defer cancel()
	b, err := n.peers.Call(ctx, v.forward.addr(), v.forward.pinned(callReadIndex), n.ownTerm())
	if err != nil {
		return 0, err
	}
	if len(b) != 8 {
		return 0, errors.New("malformed read index")
	}
	return binary.LittleEndian.Uint64(b), nil
}

// serveReadIndex handles a follower's read index request.
func (n *Node) serveReadIndex(ctx context.Context, ownTerm []byte) ([]byte, error) {
	v := n.leadership.load()
	if !v.accepts() {
		return nil, wire.ErrNoLeader
	}
	var index uint64
	var err error
	committed := n.raft.CommitIndex() // step 2, which must precede the confirmation
	if n.confirmedBy(ownTerm, v.term) {
		index, err = lastCommand(n.cache, committed, n.sm.Applied)
	} else {
		index, err = n.localReads.read(ctx)
	}
	if err != nil {
		return nil, err
	}
	n.commits.Want(index)
	return binary.LittleEndian.AppendUint64(nil, index), nil
}

// readLocal runs one read index round on the leader: it records the commit index and confirms leadership with a quorum.
func (n *Node) readLocal(ctx context.Context) (uint64, error) {
	n.stats.readRounds.Inc()
	term := n.leadership.load().term
	if term == 0 || !n.leads(term) {
		return 0, errDeposed
	}
	// Take the index before confirming leadership. Otherwise readers on followers would also wait for entries committed
	// during the confirmation.
	committed := n.raft.CommitIndex()
	index, err := lastCommand(n.cache, committed, n.sm.Applied)
	if err != nil {
		return index, err
	}
	return index, n.confirmTerm(ctx, term)
}

func (n *Node) leads(term uint64) bool {
	return n.raft.State() == raft.Leader && n.raft.CurrentTerm() == term
}

// voterState is a voter's response to the term RPC, encoded as 16 little-endian bytes. The zero value means that the
// voter did not respond.
type voterState struct {
	term uint64
	last uint64 // index of the voter's last Raft entry
}

// askVoter queries a voter's Raft term and last index. The request body is the ID of the intended server.
func (n *Node) askVoter(ctx context.Context, s raft.Server) voterState {
	b, err := n.ask(ctx, s, callTerm, []byte(s.ID))
	if err != nil || len(b) != 16 {
		n.logger.Debug("voter did not report its term", "node_id", s.ID, "error", err)
		return voterState{}
	}
	return voterState{term: binary.LittleEndian.Uint64(b), last: binary.LittleEndian.Uint64(b[8:])}
}

// serveTerm returns this node's Raft term and last index. It rejects a request intended for another server, which can
// arrive after addresses change.
func (n *Node) serveTerm(_ context.Context, body []byte) ([]byte, error) {
	if string(body) != n.cfg.NodeID {
		return nil, errOtherNode
	}
	b := binary.LittleEndian.AppendUint64(nil, n.raft.CurrentTerm())
	return binary.LittleEndian.AppendUint64(b, n.raft.LastIndex()), nil
}

// lastCommand returns the index of the last command entry at or before committed. applied returns the index of the last
// applied command. If that is later, lastCommand returns it instead, because it is also committed and thus a valid read
// index.
func lastCommand(log raft.LogStore, committed uint64, applied func() (index, position uint64)) (uint64, error) {
	known, _ := applied()
	var l raft.Log
	for i := committed; i > known; i-- {
		switch err := log.GetLog(i, &l); {
		case errors.Is(err, raft.ErrLogNotFound):
			// Only applied entries are compacted, so this one was applied in the meantime. Reload the applied index.
			known, _ = applied()
			return known, nil
		case err != nil:
			return 0, err
		case l.Type == raft.LogCommand:
			return i, nil
		}
	}
	return known, nil
}

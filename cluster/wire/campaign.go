package wire

import (
	"context"
	"fmt"
	"strconv"
	"time"

	"github.com/hashicorp/raft"
)

// The Raft library has no call that starts an election or makes a follower forget its leader, and its own timers cannot be shorter
// than the leader lease. The methods in this file cause those steps with messages that Raft could also receive from a peer. Raft is
// safe whenever a server forgets its leader, adopts a later term or starts an election, so they affect only availability.

// recheckPause is how often deliver repeats its check while Raft is busy.
const recheckPause = time.Millisecond

// BecomeFollower makes the local Raft a follower without a leader in the given term, unless it is in a later one. It reports false
// if ctx is done, or wanted returns false, before Raft receives the request.
func (t *VoteTransport) BecomeFollower(ctx context.Context, term uint64, wanted func() bool) bool {
	return t.deliver(ctx, anonymousHeartbeat(term), wanted)
}

// StartElection makes the local Raft start an election, provided that it is still in the given term and knows no leader. Raft skips
// the pre-vote, and voters then ignore their leader, so the caller must have won a pre-vote.
func (t *VoteTransport) StartElection(ctx context.Context, r Follower, term uint64) {
	unchanged := func() bool {
		_, leader := r.LeaderWithID()
		return leader == "" && r.CurrentTerm() == term
	}
	if r.State() == raft.Candidate { // see leaveCandidacy
		if !t.BecomeFollower(ctx, term+1, unchanged) {
			return
		}
		term++
	}
	t.deliver(ctx, &raft.TimeoutNowRequest{RPCHeader: raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax}}, unchanged)
}

// leaveCandidacy prepares Raft for a leader's TimeoutNow request, which a candidate ignores. The loser of an election that TimeoutNow
// began remains a candidate until its timer fires or it sees a later term, even while it follows the winner.
func (t *VoteTransport) leaveCandidacy(end <-chan struct{}, r Follower) {
	select {
	case t.calls <- raft.RPC{Command: anonymousHeartbeat(r.CurrentTerm() + 1), RespChan: make(chan raft.RPCResponse, 1)}:
	case <-end:
	}
}

// anonymousHeartbeat returns a heartbeat that names no leader.
func anonymousHeartbeat(term uint64) *raft.AppendEntriesRequest {
	return &raft.AppendEntriesRequest{RPCHeader: raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax}, Term: term}
}

// deliver passes a request to the local Raft, and reports whether Raft has handled it. Whatever keeps Raft busy may make the request
// obsolete, so deliver keeps checking wanted while it waits.
func (t *VoteTransport) deliver(ctx context.Context, request any, wanted func() bool) bool {
	handled := make(chan raft.RPCResponse, 1)
	for ctx.Err() == nil && wanted() {
		select {
		case t.calls <- raft.RPC{Command: request, RespChan: handled}:
			select {
			case <-handled:
				return true
			case <-ctx.Done():
				return false
			}
		default:
			time.Sleep(recheckPause)
		}
	}
	return false
}

// PreVoteRequest returns the request with which a server would campaign after the given term. stats is the result of raft.Raft.Stats,
// which is the only source for the term of the last entry.
func (t *VoteTransport) PreVoteRequest(self raft.ServerID, term uint64, stats map[string]string) (*raft.RequestPreVoteRequest, error) {
	request := &raft.RequestPreVoteRequest{
		RPCHeader: raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: []byte(self), Addr: t.EncodePeer(self, t.LocalAddr())},
		Term:      term + 1,
	}
	for _, source := range []string{"last_snapshot", "last_log"} {
		index, err := strconv.ParseUint(stats[source+"_index"], 10, 64)
		if err != nil {
			return nil, fmt.Errorf("read %s_index: %w", source, err)
		}
		if index < request.LastLogIndex {
			continue
		}
		request.LastLogIndex = index
		if request.LastLogTerm, err = strconv.ParseUint(stats[source+"_term"], 10, 64); err != nil {
			return nil, fmt.Errorf("read %s_term: %w", source, err)
		}
	}
	return request, nil
}

// Transferred reports whether a leader asked this server to start the election of the given term.
func (t *VoteTransport) Transferred(term uint64) bool { return t.transferTerm.Load() == term }

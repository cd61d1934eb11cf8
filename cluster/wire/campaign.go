package wire

import (
	"context"
	"fmt"
	"strconv"
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

// The Raft library has no call that starts an election or makes a follower forget its leader, and its own timers cannot be shorter
// than the leader lease. The methods in this file cause those steps with messages that Raft could also receive from a peer. Raft is
// safe whenever a server forgets its leader, adopts a later term or starts an election, so they affect only availability.

// recheckPause is how often deliver repeats its check while Raft is busy.
const recheckPause = time.Millisecond

// contestTime is how long a pre-vote influences who starts an election. It is limited, because the chosen server may be unable to win.
const contestTime = 500 * time.Millisecond

// contest keeps two servers that have granted each other's pre-votes from both starting an election, which would split the votes.
// A server that has started one denies further pre-votes for that term. Until then, it yields to a rival with a lower ID.
type contest struct {
	mu        sync.Mutex // guards all fields
	ownTerm   uint64     // the term for which this server last won a pre-vote and did not yield
	enteredAt time.Time
	rival     string // the lowest ID that was recently granted a pre-vote for rivalTerm
	rivalTerm uint64
	grantedAt time.Time
}

// enter reports whether this server may start the election for which it has won a pre-vote.
func (c *contest) enter(self string, term uint64) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.hasRivalLocked(term) && c.rival < self {
		return false
	}
	c.ownTerm = term
	c.enteredAt = time.Now()
	return true
}

func (c *contest) hasRivalLocked(term uint64) bool {
	return c.rivalTerm == term && time.Since(c.grantedAt) < contestTime
}

// grant reports whether a pre-vote that Raft has granted may stand.
func (c *contest) grant(rival string, term uint64, arrival time.Time) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if term == c.ownTerm && arrival.Sub(c.enteredAt) < contestTime {
		return false
	}
	if !c.hasRivalLocked(term) || rival <= c.rival {
		c.rival, c.rivalTerm = rival, term
		c.grantedAt = time.Now()
	}
	return true
}

// relayPreVote passes Raft's response to a pre-vote request on to the rival, once the contest has seen it.
func (t *VoteTransport) relayPreVote(request *raft.RequestPreVoteRequest, fromRaft <-chan raft.RPCResponse, toRival chan<- raft.RPCResponse, end <-chan struct{}) {
	arrival := time.Now()
	select {
	case result := <-fromRaft:
		if response, ok := result.Response.(*raft.RequestPreVoteResponse); ok && response.Granted {
			response.Granted = t.contest.grant(string(request.ID), request.Term, arrival)
		}
		select {
		case toRival <- result:
		case <-end:
		}
	case <-end:
	}
}

// BecomeFollower makes the local Raft a follower without a leader in the given term, unless it is in a later one. It reports false
// if ctx is done, or wanted returns false, before Raft receives the request.
func (t *VoteTransport) BecomeFollower(ctx context.Context, term uint64, wanted func() bool) bool {
	return t.deliver(ctx, anonymousHeartbeat(term), wanted)
}

// StartElection makes the local Raft start an election, provided that it is still in the given term, knows no leader, and need not
// yield to a rival. Raft skips the pre-vote, and voters then ignore their leader, so the caller must have won a pre-vote.
func (t *VoteTransport) StartElection(ctx context.Context, r Follower, self raft.ServerID, term uint64) {
	if !t.contest.enter(string(self), term+1) {
		return
	}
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

// RequestElection makes another server start an election, as the last step of a leadership transfer. The request names the leader only
// if the transfer is planned, so that the winner counts an election after a fault as unplanned (see Transferred).
func (t *VoteTransport) RequestElection(self raft.ServerID, target raft.Server, planned bool) error {
	request := &raft.TimeoutNowRequest{RPCHeader: raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax}}
	if planned {
		request.ID = []byte(self)
	}
	return t.TimeoutNow(target.ID, target.Address, request, new(raft.TimeoutNowResponse))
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

// Transferred reports whether a leader asked this server to start the election of the given term, for a planned transfer.
func (t *VoteTransport) Transferred(term uint64) bool { return t.transferTerm.Load() == term }

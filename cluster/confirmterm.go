package cluster

import (
	"context"
	"encoding/binary"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"cairn/cluster/membership"
)

// To confirm its leadership for a linearizable read (step 3 in readindex.go), the leader needs the Raft terms of a
// quorum. Each RPC costs CPU time on two nodes, so a round queries only as many voters as it needs, choosing those that
// responded fastest before. It also queries the rest if one of those fails or is late, and periodically to find out
// which voters are now the fastest.
const (
	askAllEvery = time.Second
	// A voter's response counts as late after leastPatience plus four times the duration of the last round that queried
	// all voters.
	leastPatience = 5 * time.Millisecond
	// callsPerVoter limits the outstanding term RPCs per voter. An RPC may outlive its round, because a round
	// needs only a quorum.
	callsPerVoter = maxOverlap + 4
)

// termCalls tracks, across read index rounds, which voters respond fastest and how many term RPCs are outstanding.
type termCalls struct {
	mu       sync.Mutex
	quickest []raft.ServerID // voters that responded first when all were last queried; mu guards this group
	until    time.Time       // when quickest expires and all voters are queried again
	patience time.Duration
	open     map[raft.ServerID]int // number of outstanding RPCs per voter

	overlapping atomic.Bool // a round of BeginRead is under way
}

// split divides the other voters into those to query immediately and the rest, which are queried only after a failure
// or once patience has elapsed.
func (c *termCalls) split(others []raft.Server, needed int) (first, rest []raft.Server, patience time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, s := range others {
		if slices.Contains(c.quickest, s.ID) {
			first = append(first, s)
		} else {
			rest = append(rest, s)
		}
	}
	if len(first) < needed || time.Now().After(c.until) {
		return others, nil, roundTimeout
	}
	return first, rest, c.patience
}

// remember records the fastest voters of a round that queried all voters, and how long they took to respond.
func (c *termCalls) remember(quickest []raft.ServerID, took time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.quickest = quickest
	c.until = time.Now().Add(askAllEvery)
	c.patience = leastPatience + 4*took
}

// begin reserves an RPC slot for a voter and reports whether one was free. If so, the caller must release it with end.
func (c *termCalls) begin(id raft.ServerID) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.open[id] == callsPerVoter {
		return false
	}
	if c.open == nil {
		c.open = map[raft.ServerID]int{}
	}
	c.open[id]++
	return true
}

func (c *termCalls) end(id raft.ServerID) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.open[id]--
	if c.open[id] == 0 {
		delete(c.open, id)
	}
}

// termAnswer is the Raft term that a voter reported. The term is 0 if the voter did not respond.
type termAnswer struct {
	id   raft.ServerID
	term uint64
}

// askTerms queries the voters' Raft terms concurrently and sends one termAnswer per voter within roundTimeout. The
// channel must have capacity for all of them.
func (n *Node) askTerms(voters []raft.Server, answers chan<- termAnswer) {
	for _, s := range voters {
		if !n.termCalls.begin(s.ID) {
			answers <- termAnswer{id: s.ID}
			continue
		}
		n.running.Go(func() {
			ctx, cancel := context.WithTimeout(n.ending, roundTimeout)
			defer cancel()
			term := n.askVoter(ctx, s).term
			n.termCalls.end(s.ID)
			answers <- termAnswer{s.ID, term}
		})
	}
}

// otherVoters returns the voters other than this node, and how many of them are needed for a quorum, given that this
// node counts if it is a voter.
func (n *Node) otherVoters() (others []raft.Server, needed int) {
	voters := 0
	for _, s := range membership.Servers(n.raft) {
		if s.Suffrage != raft.Voter {
			continue
		}
		voters++
		if string(s.ID) != n.cfg.NodeID {
			others = append(others, s)
		}
	}

	quorum := voters/2 + 1
	ownVote := voters - len(others)
	return others, quorum - ownVote
}

// quorumRoundTrip returns the leader's distance from the nearest quorum, or 0 if it is unknown.
func (n *Node) quorumRoundTrip() time.Duration {
	others, needed := n.otherVoters()
	return n.distance.ToNearest(needed, others)
}

// confirmTerm returns nil once a quorum of voters, including this node, has reported the given Raft term and none has
// reported a later one. It uses only responses to RPCs sent after the call began. ctx ends the wait, but not the RPCs.
func (n *Node) confirmTerm(ctx context.Context, term uint64) error {
	others, needed := n.otherVoters()
	if !n.leads(term) {
		return errDeposed
	}
	if needed == 0 {
		return nil
	}

	first, rest, patience := n.termCalls.split(others, needed)
	answers := make(chan termAnswer, len(others))
	askedAt := time.Now()
	n.askTerms(first, answers)
	askRest := func() {
		if len(rest) > 0 {
			n.askTerms(rest, answers)
			askedAt = time.Now()
			rest = nil
		}
	}

	late := time.NewTimer(patience)
	defer late.Stop()
	var confirmed []raft.ServerID
	for unanswered := len(others); len(confirmed) < needed; {
		if unanswered == 0 {
			return errNoQuorum
		}
		select {
		case answer := <-answers:
			unanswered--
			switch {
			case answer.term > term:
				return errDeposed
			case answer.term == term:
				confirmed = append(confirmed, answer.id)
			default:
				askRest()
			}
		case <-ctx.Done():
			return ctx.Err()
		case <-late.C:
			askRest()
		}
	}
	if len(rest) == 0 {
		n.termCalls.remember(confirmed, time.Since(askedAt))
	}
	return nil
}

// ownTerm returns the body of a follower's read index request: its Raft term (8 bytes, little-endian) followed by its
// ID. The leader counts it as the follower's confirmation of leadership (step 3 in readindex.go), so it must be
// computed after the reads began. Leaders running older releases ignore it.
func (n *Node) ownTerm() []byte {
	return append(binary.LittleEndian.AppendUint64(nil, n.raft.CurrentTerm()), n.cfg.NodeID...)
}

// confirmedBy reports whether this leader and the requesting follower form a quorum in the given term, as two of three
// voters do. Both were in that term after the follower's reads began, so no later leader had been elected by then and
// no other voter needs to be queried.
func (n *Node) confirmedBy(ownTerm []byte, term uint64) bool {
	const termSize = 8
	if len(ownTerm) <= termSize || binary.LittleEndian.Uint64(ownTerm) != term {
		return false
	}
	others, needed := n.otherVoters()
	_, isVoter := membership.FindServer(others, string(ownTerm[termSize:]))
	return isVoter && needed == 1 && n.leads(term)
}

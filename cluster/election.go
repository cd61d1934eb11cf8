package cluster

import (
	"context"
	"math/rand/v2"
	"time"

	"github.com/hashicorp/raft"

	"cairn/cluster/membership"
)

// Raft's timers must be long, so that a stall causes no election (timeouts.go). A node that has no leader therefore does not wait for
// them. It holds a pre-vote of its own, and makes Raft start the election as soon as a quorum would vote for it. A voter that still
// has a leader denies the pre-vote, so a node that is wrong about the leader disrupts nothing. Raft's timers remain as a fallback.

// preVotePause is the shortest time after which a voter that denied a pre-vote is asked again.
const preVotePause = 50 * time.Millisecond

// runElections campaigns whenever this node is a voter and knows no leader. It runs until ctx is done.
func (n *Node) runElections(ctx context.Context) {
	base := n.cfg.baseTimeout()
	jitter := func() time.Duration { return 1 + rand.N(base/8) } // keeps the voters from campaigning simultaneously
	// Even a single node first waits for heartbeats, because its disk may have been rolled back and the cluster may have more
	// nodes by now.
	wait := base + rand.N(base)
	ownElectionTime := base / 2
	term := n.raft.CurrentTerm()
	for ctx.Err() == nil {
		currentTerm := n.raft.CurrentTerm()
		v := n.leadership.load()
		var timeout <-chan time.Time
		if v.leader == "" {
			timeout = time.After(wait)
		} else {
			term = currentTerm
			ownElectionTime = base / 2
		}
		select {
		case <-timeout:
		case <-n.bootstrapped:
			term = n.raft.CurrentTerm()
		case <-v.changed:
			wait = jitter()
			continue
		case <-ctx.Done():
			return
		}

		if current := n.raft.CurrentTerm(); current != term { // an election is in progress, and needs time to finish
			term = current
			wait = n.cfg.HeartbeatTimeout
			if n.raft.State() == raft.Candidate { // the votes may be split, so retry soon, but back off in case they are only slow
				wait = ownElectionTime
				ownElectionTime = min(2*ownElectionTime, n.cfg.HeartbeatTimeout)
			}
			wait = max(wait, n.timeouts.electionTime())
			wait += rand.N(wait)
			continue
		}
		term = n.campaign(ctx, v, term)
		wait = jitter()
	}
}

// elect starts the first election of a cluster that this node has just bootstrapped.
func (n *Node) elect() {
	select {
	case n.bootstrapped <- struct{}{}:
	default:
	}
}

// campaign starts an election if this node wins a pre-vote in time, and v and term are still current. It returns term, or the later one
// that it has adopted from a voter.
func (n *Node) campaign(ctx context.Context, v *leadership, term uint64) uint64 {
	ctx, cancel := v.bound(ctx, &n.running)
	defer cancel()
	ctx, cancel = context.WithTimeout(ctx, n.cfg.baseTimeout()) // an older grant says little about the voter's leader
	defer cancel()

	self, listed := membership.FindServer(membership.Servers(n.raft), n.cfg.NodeID)
	if !listed || self.Suffrage != raft.Voter || v.leader != "" || n.stopping.Load() {
		select {
		case <-n.bootstrapped:
			n.elect() // pass the signal on to runElections
		case <-ctx.Done():
		}
		return term
	}
	request, err := n.voteTransport.PreVoteRequest(self.ID, term, n.raft.Stats())
	if err != nil {
		n.logger.Warn("could not start an election early", "error", err)
		<-ctx.Done()
		return term
	}

	others, needed := n.otherVoters()
	responses := make(chan raft.RequestPreVoteResponse, len(others))
	for _, s := range others {
		n.running.Go(func() { n.askPreVote(ctx, s, *request, responses) })
	}
	for ; needed > 0; needed-- {
		select {
		case response := <-responses:
			if response.Granted {
				continue
			}
			if n.voteTransport.BecomeFollower(ctx, response.Term, func() bool { return n.raft.CurrentTerm() == term }) {
				return response.Term
			}
			return term
		case <-ctx.Done():
			return term
		}
	}
	n.voteTransport.StartElection(ctx, n.raft, self.ID, term)
	return term
}

// askPreVote sends a voter's response to responses once the voter grants the pre-vote or reports a later term. It repeats the request
// until ctx is done, because voters give up on a leader at slightly different times.
func (n *Node) askPreVote(ctx context.Context, s raft.Server, request raft.RequestPreVoteRequest, responses chan<- raft.RequestPreVoteResponse) {
	for {
		var response raft.RequestPreVoteResponse
		err := n.voteTransport.RequestPreVote(s.ID, s.Address, &request, &response)
		if err != nil {
			n.logger.Debug("pre-vote failed", "node_id", s.ID, "error", err)
		} else if response.Granted || response.Term > request.Term {
			responses <- response
			return
		}
		if !membership.Pause(ctx, max(preVotePause, n.Leaderless()/2), nil) {
			return
		}
	}
}

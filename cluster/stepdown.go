package cluster

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"cairn/cluster/membership"
	"cairn/cluster/storage"
	"cairn/internal/nodeid"
)

// stallMeter notices when the leader's process does not run, from the gaps between the ticks of keepPace.
type stallMeter struct {
	mu          sync.Mutex // guards all fields
	nextTick    time.Time  // when the next tick is due; zero unless this node leads
	stallEnd    time.Time
	stallLength time.Duration
}

// expect records a tick, and when the next one is due. A stall is remembered for the given time.
func (m *stallMeter) expect(nextTick time.Time, memory time.Duration) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.updateLocked(memory)
	m.nextTick = nextTick
}

// longest returns the longest stall that ended within the given time. It includes one that keepPace has not noticed yet.
func (m *stallMeter) longest(memory time.Duration) time.Duration {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.updateLocked(memory)
	return m.stallLength
}

func (m *stallMeter) updateLocked(memory time.Duration) {
	now := time.Now()
	if now.Sub(m.stallEnd) > memory {
		m.stallLength = 0
	}
	if delay := now.Sub(m.nextTick); !m.nextTick.IsZero() && delay > m.stallLength {
		m.stallLength = delay
		m.stallEnd = now
	}
}

// keepPace runs on the leader until ctx is done. It measures the stalls of this process, and sends the heartbeats for which Raft
// would wait too long, because Raft's interval grows with its timeout.
func (n *Node) keepPace(ctx context.Context) {
	interval := n.cfg.heartbeatInterval()
	defer n.stalls.expect(time.Time{}, 0)
	for {
		n.stalls.expect(time.Now().Add(interval), n.cfg.raftTimeout())
		if !membership.Pause(ctx, interval, nil) {
			return
		}
		if n.cfg.extraTimeout() > 0 {
			n.requestHeartbeats()
		}
	}
}

// requestHeartbeats makes Raft send a heartbeat to each follower now. It does not block, and has at most one request pending.
func (n *Node) requestHeartbeats() {
	if n.heartbeatsRequested.CompareAndSwap(false, true) {
		n.running.Go(func() {
			defer n.heartbeatsRequested.Store(false)
			n.raft.VerifyLeader() // only its heartbeats matter, not its result
		})
	}
}

// silentVoters returns the nodes of the voters that have not responded to this leader for the given time, and whether the others
// are too few for a quorum.
func (n *Node) silentVoters(silence time.Duration) (silent []string, lacksQuorum bool) {
	others, needed := n.otherVoters()
	for _, s := range others {
		if n.leaderTransport.Silence(s.ID) >= silence {
			silent = append(silent, nodeid.Of(string(s.ID)))
		}
	}
	return silent, len(others)-len(silent) < needed
}

// resignWithoutQuorum makes a leader that is shutting down step down once it has lacked a quorum for the default timeout. Its entries
// in flight end only then, and Close does not wait for a longer lease to expire. It runs until ctx is done.
func (n *Node) resignWithoutQuorum(ctx context.Context) {
	isIsolated := func() bool {
		_, lacksQuorum := n.silentVoters(n.cfg.raftTimeout() - n.cfg.extraTimeout())
		return lacksQuorum && n.raft.State() == raft.Leader
	}
	for membership.Pause(ctx, probePause, nil) {
		n.voteTransport.BecomeFollower(ctx, n.raft.CurrentTerm(), isIsolated)
	}
}

// logStepDown logs why this node has just stopped being the leader. Raft's main goroutine calls it before it acts in its new state.
func (n *Node) logStepDown() {
	term := n.raft.CurrentTerm()
	stall := n.stalls.longest(n.cfg.raftTimeout())
	silent, lacksQuorum := n.silentVoters(n.cfg.HeartbeatTimeout)

	stalled := fmt.Sprintf("its process did not run for at least %s", stall.Round(10*time.Millisecond))
	transfer := n.transferring.Load()
	writeErr := n.log.WriteError()
	self, listed := membership.FindServer(membership.Servers(n.raft), n.cfg.NodeID)
	var reason string
	switch {
	case errors.Is(writeErr, storage.ErrNoSpace):
		reason = "its disk is full"
	case writeErr != nil:
		reason = "it could not write its Raft log: " + writeErr.Error()
	case transfer != nil && transfer.fault != "":
		reason = transfer.fault
	case transfer != nil && n.cfg.Room().Full && n.members.DiskFull() == nil: // membership.checkDiskSpace transfers in this state
		reason = "its disk is full, so it transferred leadership"
	case transfer != nil && !lacksQuorum:
		n.logger.Info("no longer leading", "term", term, "reason", "it transferred leadership")
		return
	case !listed || self.Suffrage != raft.Voter:
		n.logger.Info("no longer leading", "term", term, "reason", "it is no longer a voter")
		return
	case n.stopping.Load() || n.ending.Err() != nil:
		n.logger.Info("no longer leading", "term", term, "reason", "it is shutting down")
		return
	case stall >= n.cfg.HeartbeatTimeout/2:
		reason = stalled
	case n.health.Unfit(n.cfg.NodeID):
		reason = "it is slow, or it lacks working links to a quorum"
	case lacksQuorum:
		reason = fmt.Sprintf("it lost its quorum: no response from %s for %s", strings.Join(silent, ", "), n.cfg.HeartbeatTimeout)
	case stall >= n.cfg.baseTimeout()/2: // the other voters may have a shorter timeout
		reason = stalled
	default:
		reason = "another voter started an election, and may have logged why"
	}
	n.logger.Warn("no longer leading", "term", endedTerm(term), "reason", reason)
}

// endedTerm is logged as a number. Unlike a plain one, it makes each line distinct, so that the server's log does not suppress a
// step-down as the repetition of an earlier one.
type endedTerm uint64

package cluster

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"time"

	"cairn/cluster/membership"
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

// logStepDown logs why this node has just stopped being the leader. Raft's main goroutine calls it before it acts in its new state.
func (n *Node) logStepDown() {
	term := n.raft.CurrentTerm()
	stall := n.stalls.longest(n.cfg.raftTimeout())
	others, needed := n.otherVoters()
	var silent []string
	for _, s := range others {
		if n.leaderTransport.Silence(s.ID) >= n.cfg.HeartbeatTimeout {
			silent = append(silent, nodeid.Of(string(s.ID)))
		}
	}

	var reason string
	switch {
	case n.transferring.Load():
		n.logger.Info("no longer leading", "term", term, "reason", "it transferred leadership")
		return
	case n.stopping.Load() || n.ending.Err() != nil:
		n.logger.Info("no longer leading", "term", term, "reason", "it is shutting down")
		return
	case stall >= n.cfg.HeartbeatTimeout/2:
		reason = fmt.Sprintf("its process did not run for at least %s", stall.Round(10*time.Millisecond))
	case n.health.Unfit(n.cfg.NodeID):
		reason = "it is slow, or it lacks working links to a quorum"
	case len(others)-len(silent) < needed:
		reason = fmt.Sprintf("it lost its quorum: no response from %s for %s", strings.Join(silent, ", "), n.cfg.HeartbeatTimeout)
	default:
		reason = "another voter started an election, and may have logged why"
	}
	n.logger.Warn("no longer leading", "term", term, "reason", reason)
}

package cluster

import (
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

// DefaultHeartbeatTimeout is the default of Config.HeartbeatTimeout.
const DefaultHeartbeatTimeout = time.Second

// baseTimeout scales the waits that need not outlast a stall, so that a longer heartbeat timeout does not slow down startup, or the
// failover after a crash.
func (c *Config) baseTimeout() time.Duration { return min(c.HeartbeatTimeout, DefaultHeartbeatTimeout) }

// extraTimeout is added to fixed timeouts that must outlast a stall. It is 0 unless the heartbeat timeout exceeds its default.
func (c *Config) extraTimeout() time.Duration { return c.HeartbeatTimeout - c.baseTimeout() }

// heartbeatInterval is the longest time between two heartbeats. Heartbeats are most of the work of an idle cluster.
func (c *Config) heartbeatInterval() time.Duration { return c.baseTimeout() / 4 }

// raftTimeout is how long after their last contact a leader and its followers give up on each other. It allows for a stall that begins
// just before a heartbeat. Raft uses it as its leader lease, heartbeat timeout and election timeout. The lease only makes an isolated
// leader step down: no read or append relies on it.
func (c *Config) raftTimeout() time.Duration { return c.HeartbeatTimeout + c.heartbeatInterval() }

// An election requires sequential writes on several disks: the candidate stores the new term and its own vote, and then
// each voter does the same. If these writes exceed the election timeout, every candidate times out, and the cluster has
// no leader while the disks are slow. So a node that observes a slow write or a late vote extends its election timeout
// until a leader is elected.
const (
	electionWrites     = 4 // sequential disk writes that the election timeout allows for, including one as a margin
	voteWrites         = 2 // disk writes that a voter needs to grant a vote
	maxElectionTimeout = 30 * time.Second
)

// timeouts holds the inputs for extending the election timeout at runtime.
type timeouts struct {
	mu    sync.Mutex    // also held while Raft reloads its configuration
	write time.Duration // guarded by mu; latency of the last term or vote write; reset when a leader is elected
	vote  time.Duration // guarded by mu; latency of the slowest vote response; reset when a leader is elected
}

// electionTime returns how long the disk writes of an election may take.
func (t *timeouts) electionTime() time.Duration {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.electionTimeLocked()
}

func (t *timeouts) electionTimeLocked() time.Duration {
	slowestWrite := max(t.write, t.vote/voteWrites)
	return min(electionWrites*slowestWrite, maxElectionTimeout)
}

// noteWrite adjusts the election timeout to the latency of a term or vote write.
func (n *Node) noteWrite(took time.Duration) {
	n.changeTimeouts(func(t *timeouts) { t.write = took })
}

// noteVote adjusts the election timeout to the latency of a vote response. The voter has just responded to a pre-vote,
// so the latency reflects its disk. Responses that arrive after the election are ignored.
func (n *Node) noteVote(took time.Duration) {
	n.changeTimeouts(func(t *timeouts) {
		// Checked under the lock, because another vote may win the election meanwhile, and noteElected must come last.
		if n.raft.State() == raft.Candidate && n.leadership.load().leader == "" {
			t.vote = max(t.vote, took)
		}
	})
}

// noteElected resets the election timeout after a leader is elected.
func (n *Node) noteElected() {
	n.changeTimeouts(func(t *timeouts) { t.write, t.vote = 0, 0 })
}

func (n *Node) changeTimeouts(change func(*timeouts)) {
	t := &n.timeouts
	t.mu.Lock()
	defer t.mu.Unlock()
	change(t)

	before := n.raft.ReloadableConfig()
	c := before
	c.ElectionTimeout = max(c.HeartbeatTimeout, t.electionTimeLocked())
	if c == before {
		return
	}
	if err := n.raft.ReloadConfig(c); err != nil {
		n.logger.Warn("raft rejected the new timeouts", "heartbeat", c.HeartbeatTimeout, "election", c.ElectionTimeout, "error", err)
	}
}

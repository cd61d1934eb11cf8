package cluster

import (
	"cmp"
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

// An election requires sequential writes on several disks: the candidate stores the new term and its own vote, and then
// each voter does the same. If these writes exceed the election timeout, every candidate times out, and the cluster has
// no leader while the disks are slow. So a node that observes a slow write or a late vote extends its election timeout
// until a leader is elected.
const (
	electionWrites     = 4 // sequential disk writes that the election timeout allows for, including one as a margin
	voteWrites         = 2 // disk writes that a voter needs to grant a vote
	maxElectionTimeout = 30 * time.Second
)

// timeouts holds the inputs for adjusting Raft's heartbeat and election timeouts at runtime. The baseline is
// Config.HeartbeatTimeout, which also determines the leader's heartbeat interval.
type timeouts struct {
	mu        sync.Mutex    // also held while Raft reloads its configuration
	heartbeat time.Duration // guarded by mu; overrides Config.HeartbeatTimeout unless 0
	write     time.Duration // guarded by mu; latency of the last term or vote write; reset when a leader is elected
	vote      time.Duration // guarded by mu; latency of the slowest vote response; reset when a leader is elected
}

// setTimeouts overrides the heartbeat timeout, after which this node starts an election. Zero restores the configured
// value.
func (n *Node) setTimeouts(heartbeat time.Duration) {
	n.changeTimeouts(func(t *timeouts) { t.heartbeat = heartbeat })
}

// elect starts an election immediately in a newly bootstrapped cluster, by briefly reducing the heartbeat timeout,
// which makes Raft check it. A restarted single node must instead wait for heartbeats, because its disk may have been
// rolled back and the cluster may have more nodes by now.
func (n *Node) elect() {
	n.setTimeouts(n.cfg.LeaseTimeout)
	n.setTimeouts(0)
}

// noteWrite adjusts the election timeout to the latency of a term or vote write.
func (n *Node) noteWrite(took time.Duration) {
	n.changeTimeouts(func(t *timeouts) { t.write = took })
}

// noteVote adjusts the election timeout to the latency of a vote response. The voter has just responded to a pre-vote,
// so the latency reflects its disk. Responses that arrive after the election are ignored.
func (n *Node) noteVote(took time.Duration) {
	if n.raft.State() == raft.Candidate {
		n.changeTimeouts(func(t *timeouts) { t.vote = max(t.vote, took) })
	}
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

	slowestWrite := max(t.write, t.vote/voteWrites)
	electionTime := min(electionWrites*slowestWrite, maxElectionTimeout)

	before := n.raft.ReloadableConfig()
	c := before
	c.HeartbeatTimeout = cmp.Or(t.heartbeat, n.cfg.HeartbeatTimeout)
	c.ElectionTimeout = max(c.HeartbeatTimeout, electionTime)
	if c == before {
		return
	}
	if err := n.raft.ReloadConfig(c); err != nil {
		n.logger.Warn("raft rejected the new timeouts", "heartbeat", c.HeartbeatTimeout, "election", c.ElectionTimeout, "error", err)
	}
}

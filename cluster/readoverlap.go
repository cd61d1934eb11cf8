package cluster

import (
	"encoding/binary"
	"slices"
	"time"

	"github.com/hashicorp/raft"
)

// maxOverlapWait limits the wait for a voter, which no context can cancel. Overlapping a slower round would gain little.
const maxOverlapWait = 50 * time.Millisecond

// BeginRead starts a read index round without waiting for it, so that the caller can read the state meanwhile. The
// caller must call confirmed once, and discard what it has read unless the result is true. BeginRead returns nil if
// the caller must use ReadIndex instead: on a follower, while committed entries are unapplied, and under load, when
// shared rounds are cheaper.
//
// This saves a single caller about a tenth of a load's latency, as the job load1 of bench/peers shows without it.
//
// The steps are those of readindex.go, and no clock affects their safety. The state already covers the commit index of
// step 2 when the caller starts to read it, and step 3 proves afterwards that this index was the latest.
func (n *Node) BeginRead() (confirmed func() bool) {
	v := n.leadership.load()
	if !v.accepts() || n.localReads.isRunning() || n.health.Diagnosis().Impairment != "" {
		return nil
	}
	applied, _ := n.sm.Applied()
	if index, err := lastCommand(n.cache, n.raft.CommitIndex(), n.sm.Applied); err != nil || index > applied {
		return nil
	}
	others, needed := n.otherVoters()
	voters, patience, expired := n.termCalls.fastest(others)
	if needed == 0 || len(voters) != needed || patience > maxOverlapWait {
		return nil
	}
	if !n.leads(v.term) || n.termCalls.overlapping.Swap(true) {
		return nil
	}
	var calls []func() []byte
	for _, s := range voters {
		call := n.members.Pinned(string(s.ID), callTerm)
		if wait := n.peers.Begin(n.peerAddress(s.ID), call, []byte(s.ID), patience); wait != nil {
			calls = append(calls, wait)
		}
	}
	if calls == nil {
		n.termCalls.overlapping.Store(false)
		return nil
	}
	n.stats.readRounds.Inc()
	return func() bool {
		defer n.termCalls.overlapping.Store(false)
		agreed := 0
		for _, wait := range calls {
			if b := wait(); len(b) == 16 && binary.LittleEndian.Uint64(b) == v.term {
				agreed++
			}
		}
		if agreed < needed || expired {
			n.termCalls.remember(nil, 0) // the next round queries all voters at once
		}
		return agreed == needed
	}
}

// fastest returns those of voters that responded first when all were last queried, and whether it is time to repeat that.
func (c *termCalls) fastest(voters []raft.Server) (_ []raft.Server, patience time.Duration, expired bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	voters = slices.DeleteFunc(voters, func(s raft.Server) bool { return !slices.Contains(c.quickest, s.ID) })
	return voters, c.patience, time.Now().After(c.until)
}

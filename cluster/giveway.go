package cluster

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"cairn/cluster/wire"
)

// A leader whose disk or state machine hangs still sends heartbeats, so no follower gives up on it. The leader must therefore notice
// the fault itself. It has the evidence, because the other voters store and apply the same entries at the same time. It gives way if
// an entry has waited for its own disk or state machine for the heartbeat timeout, and slownessFactor times as long as the other
// voters needed for it. The same rule covers the winner of an election that is behind with applying its entries.
//
// Time is counted in heartbeat intervals, which a paused or overloaded process skips. A stall is therefore no fault, and
// nodes that are equally slow never satisfy the factor. A delay that comes from the leader's own work would follow the leadership, so
// the leader waits slownessFactor times as long before it gives way to a voter that was recently a slow leader itself.
const slownessFactor = 4

// The reasons for which a leader gives way.
const (
	reasonSlowWrite = "its disk did not store an entry that a quorum of the other voters had stored"
	reasonSlowApply = "it did not apply an entry that another voter had applied"
)

// backlog tracks the entries that the leader has yet to store, or yet to apply. Its times are in ticks.
type backlog struct {
	marks []backlogMark // ascending by index and by time
}

// backlogMark is the end of the backlog at one tick.
type backlogMark struct {
	index     uint64
	tick      int
	peerTicks int // how long the other voters needed to reach index; 0 until they have
}

// observe records that at a tick the leader had finished the entries up to done, and had those up to due.
func (b *backlog) observe(tick int, done, due uint64) {
	b.marks = slices.DeleteFunc(b.marks, func(m backlogMark) bool { return m.index <= done })
	if due > done && (len(b.marks) == 0 || due > b.marks[len(b.marks)-1].index) {
		b.marks = append(b.marks, backlogMark{index: due, tick: tick})
	}
}

// peersReached records that enough of the other voters had finished the entries up to an index at a tick.
func (b *backlog) peersReached(tick int, index uint64) {
	for i, m := range b.marks {
		if m.index <= index && m.peerTicks == 0 {
			b.marks[i].peerTicks = max(1, tick-m.tick)
		}
	}
}

// age returns how long the oldest entry has waited.
func (b *backlog) age(tick int) int {
	if len(b.marks) == 0 {
		return 0
	}
	return tick - b.marks[0].tick
}

// overdue returns the index of the oldest entry if the leader should give way because of it, and 0 otherwise.
func (b *backlog) overdue(tick, timeoutTicks int) uint64 {
	if len(b.marks) == 0 {
		return 0
	}
	oldest := b.marks[0]
	if oldest.peerTicks == 0 || b.age(tick) < max(timeoutTicks, slownessFactor*oldest.peerTicks) {
		return 0
	}
	return oldest.index
}

// progressByVoter holds the latest responses of the other voters.
type progressByVoter map[raft.ServerID]voterProgress

// reachedBy returns the highest index that at least count of the voters have reached.
func (p progressByVoter) reachedBy(count int, voters []raft.Server, index func(voterProgress) uint64) uint64 {
	if count > len(voters) {
		return 0
	}
	indexes := make([]uint64, len(voters))
	for i, s := range voters {
		indexes[i] = index(p[s.ID])
	}
	slices.Sort(indexes)
	return indexes[len(indexes)-count]
}

// progressWatch is the state of watchOwnProgress, whose goroutine owns it.
type progressWatch struct {
	node            *Node
	tick            int
	writes, applies backlog
	peers           progressByVoter
	asking          map[raft.ServerID]bool // the voters with an outstanding RPC
	responses       chan progressResponse
	calls           sync.WaitGroup
}

// progressResponse is the result of asking a voter. progress is zero if the voter did not respond.
type progressResponse struct {
	voter    raft.ServerID
	progress voterProgress
}

// watchOwnProgress runs on the leader until ctx is done, and transfers leadership if this node cannot serve but another voter can.
// It sends no messages while entries finish within a heartbeat interval.
func (n *Node) watchOwnProgress(ctx context.Context) {
	w := &progressWatch{node: n, peers: progressByVoter{}, asking: map[raft.ServerID]bool{}, responses: make(chan progressResponse)}
	defer w.calls.Wait()
	next := time.NewTimer(n.cfg.heartbeatInterval())
	defer next.Stop()
	for {
		select {
		case <-next.C:
			w.advance(ctx)
			next.Reset(n.cfg.heartbeatInterval())
		case response := <-w.responses:
			w.receive(response)
		case <-ctx.Done():
			return
		}
	}
}

// advance records the leader's progress at the next tick, and acts on it.
func (w *progressWatch) advance(ctx context.Context) {
	n := w.node
	w.tick++
	w.writes.observe(w.tick, n.log.Written(), n.raft.LastIndex())
	due, err := lastCommand(n.cache, n.raft.CommitIndex(), n.sm.Applied)
	if err != nil {
		n.logger.Debug("could not read the last committed entry", "error", err) // Raft reports it when it applies the entry
	}
	applied, _ := n.sm.Applied()
	w.applies.observe(w.tick, applied, due)

	// The state machine waits for the disk too. While the disk is slow, only a quorum without this node can do better.
	late, index, reason := &w.writes, voterProgress.stored, reasonSlowWrite
	if late.age(w.tick) == 0 {
		late, index, reason = &w.applies, voterProgress.applied, reasonSlowApply
	}
	if late.age(w.tick) == 0 {
		return
	}

	others, _ := n.otherVoters()
	interval := n.cfg.heartbeatInterval()
	timeoutTicks := int((n.cfg.HeartbeatTimeout + interval - 1) / interval)
	if overdue := late.overdue(w.tick, timeoutTicks); overdue != 0 {
		diagnosis := n.health.Diagnosis()
		isUrgent := late.age(w.tick) >= slownessFactor*timeoutTicks
		var excluded []string
		for _, s := range others {
			if index(w.peers[s.ID]) < overdue || diagnosis.WasSlowLeader(string(s.ID)) && !isUrgent {
				excluded = append(excluded, string(s.ID))
			}
		}
		if len(excluded) < len(others) {
			n.giveWay(ctx, reason, excluded)
			*late = backlog{} // if this node still leads, it tries again after another timeout
			return
		}
	}
	for _, s := range others {
		w.ask(ctx, s)
	}
}

// ask requests a voter's progress in the background, unless an earlier request is outstanding.
func (w *progressWatch) ask(ctx context.Context, s raft.Server) {
	if w.asking[s.ID] {
		return
	}
	w.asking[s.ID] = true
	w.calls.Go(func() {
		call, cancel := context.WithTimeout(ctx, roundTimeout)
		defer cancel()
		progress, err := decodeProgress(w.node.ask(call, s, callProgress, []byte(s.ID)))
		if err != nil {
			w.node.logger.Debug("voter did not report its progress", "node_id", s.ID, "error", err)
		}
		select {
		case w.responses <- progressResponse{s.ID, progress}:
		case <-ctx.Done():
		}
	})
}

// receive records a voter's progress.
func (w *progressWatch) receive(response progressResponse) {
	delete(w.asking, response.voter)
	w.peers[response.voter] = response.progress
	others, _ := w.node.otherVoters()
	quorum := (len(others)+1)/2 + 1
	w.writes.peersReached(w.tick, w.peers.reachedBy(quorum, others, voterProgress.stored))
	w.applies.peersReached(w.tick, w.peers.reachedBy(1, others, voterProgress.applied))
}

// giveWay transfers leadership to a voter that is not excluded. The entries in flight cannot finish here, so it does not wait for them,
// and tells their callers that the outcome is unknown.
func (n *Node) giveWay(ctx context.Context, reason string, excluded []string) {
	err := n.transfer(ctx, transferPlan{excluded: excluded, fault: reason, stuck: true})
	if n.leadership.load().won == 0 {
		n.health.NoteSlowLeader()
		n.proposer.queue.releaseCallers()
	} else if err != nil && ctx.Err() == nil {
		n.logger.Warn("leadership not transferred", "reason", reason, "error", err)
	}
}

// resign steps down after a successor has been asked to start an election. The successor's vote request may not arrive, because the
// handshake before it can wait for this node's disk. If Raft's main goroutine is blocked, this node stops acting as the leader at once,
// and resign waits for Raft to follow, which can take as long as the fault lasts.
func (n *Node) resign(won, term uint64) {
	stillLeads := func() bool { return n.leads(term) }
	brief, cancel := context.WithTimeout(n.ending, n.cfg.heartbeatInterval())
	defer cancel()
	n.voteTransport.BecomeFollower(brief, term, stillLeads)
	if n.leadership.load().won == won && stillLeads() {
		n.logStepDown()
		n.leadership.resign(won)
		n.voteTransport.BecomeFollower(n.ending, term, stillLeads)
	}
}

// errRaftBlocked wraps ErrTimeout for the same reason as in Admit.
var errRaftBlocked = fmt.Errorf("%w: this node has lost leadership, and waits for its disk or its state machine; use another node", wire.ErrTimeout)

// isRaftBlocked reports whether this node has given up leadership, and Raft's main goroutine still waits for its writes or its state
// machine. The node cannot learn of the next leader meanwhile, so requests should not wait for one here.
func (n *Node) isRaftBlocked() bool {
	if n.Leaderless() <= abandonAfter {
		return false
	}
	return n.log.Written() < n.raft.LastIndex() || n.leadership.load().resigned
}

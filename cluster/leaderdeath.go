package cluster

import (
	"context"
	"errors"
	"syscall"
	"time"

	"github.com/hashicorp/raft"

	"cairn/cluster/membership"
	"cairn/cluster/wire"
)

// A follower can detect that the leader's process has died long before the heartbeat timeout. It keeps a watch RPC
// open, to which the leader does not respond while it leads. The leader's operating system closes that connection when the process
// exits. If the leader's port then refuses connections, or the process there responds that it does not lead, no more heartbeats can
// come, so the follower soon gives up on the leader, and campaigns (election.go).
//
// A leader that is partitioned, paused or slow does neither, so the normal timeout applies (watchSilence).
// Raft is safe with any timeout, and pre-vote prevents disruption if the follower is wrong.
const (
	callWatch    = "watch"
	watchTimeout = 40 * time.Second // duration of one watch RPC, after which the follower starts another
	watchPause   = 50 * time.Millisecond
	// refusedTimeout bounds the check whether the leader is gone.
	refusedTimeout = 250 * time.Millisecond
	// lastMessagesTimeout is how long a follower waits for the messages of a failed leader to end.
	lastMessagesTimeout = 5 * time.Second
)

// watchLeader gives up on the leader whenever its process dies or stops leading. It runs until ctx is done.
func (n *Node) watchLeader(ctx context.Context) {
	for ctx.Err() == nil {
		v := n.leadership.load()
		if v.forward == nil {
			_ = n.leadership.await(ctx, v, watchTimeout) // the loop condition handles cancellation
			continue
		}
		if fate := n.awaitLeaderGone(ctx, v); fate != "" && n.leadership.load() == v {
			n.logger.Info(fate, "leader", string(v.leader))
			n.forgetFailedLeader(ctx, v)
		}
		_ = n.leadership.await(ctx, v, watchPause)
	}
}

// The log messages of a follower whose leader is gone.
const (
	leaderDied     = "leader died"
	leaderResigned = "leader has restarted or stepped down"
)

// awaitLeaderGone blocks on a watch RPC, and returns leaderDied or leaderResigned if that has happened. It returns "" if the leader
// changes, the RPC times out, or the leader may still lead.
func (n *Node) awaitLeaderGone(ctx context.Context, v *leadership) (fate string) {
	watch, cancel := v.bound(ctx, &n.running)
	defer cancel()
	watch, cancel = context.WithTimeout(watch, watchTimeout)
	defer cancel()
	_, _ = n.peers.Call(watch, v.forward.addr(), callWatch, nil) // however it ends, the next RPC finds out why
	if watch.Err() != nil {
		return ""
	}
	probe, cancel := context.WithTimeout(ctx, refusedTimeout)
	defer cancel()
	leads, err := n.askLeads(probe, v)
	switch {
	case errors.Is(err, syscall.ECONNREFUSED) || wire.Repairing(err) != "":
		return leaderDied
	case err == nil && !leads:
		return leaderResigned
	}
	return ""
}

// watchSilence gives up on the leader as soon as it has been silent for Raft's timeout, which Raft's own timer notices up to two
// timeouts later. The leader must also fail to confirm that it leads, because a pause or a slow write on this node delays heartbeats too.
// It runs until ctx is done.
func (n *Node) watchSilence(ctx context.Context) {
	timeout := n.cfg.raftTimeout()
	for membership.Pause(ctx, max(timeout/4, timeout/2-time.Since(n.raft.LastContact())), nil) {
		v := n.leadership.load()
		lastContact := n.raft.LastContact()
		silence := time.Since(lastContact)
		if v.forward == nil || silence < timeout/2 {
			continue
		}
		probeTimeout := timeout - silence
		if probeTimeout < timeout/8 { // this node has stalled too, so the silence says little about the leader
			probeTimeout = timeout / 2
		}
		probe, cancel := context.WithTimeout(ctx, probeTimeout)
		leads, err := n.askLeads(probe, v)
		if hasResigned := err == nil && !leads; !hasResigned {
			<-probe.Done()
		}
		cancel()
		hasNoTimer := n.raft.State() == raft.Candidate // Raft never makes a candidate forget its leader
		if (!leads || hasNoTimer) && n.forgetLeader(ctx, v, lastContact) {
			n.logger.Info("leader is silent", "leader", string(v.leader), "silence", time.Since(lastContact).Round(time.Millisecond))
		}
	}
}

// serveWatch blocks until the caller cancels, or this node stops leading or shuts down. Followers use the open RPC to detect a crash of
// the leader.
func (n *Node) serveWatch(ctx context.Context, _ []byte) ([]byte, error) {
	for l := n.leadership.load(); l.won != 0; l = n.leadership.load() {
		select {
		case <-l.changed:
		case <-ctx.Done():
			return nil, nil
		case <-n.ending.Done():
			return nil, nil
		}
	}
	return nil, nil
}

// forgetFailedLeader gives up on a leader that is gone or unfit, once two of its heartbeats are missing. If they continue, the
// diagnosis was wrong, as when a firewall refuses only this node's connections.
func (n *Node) forgetFailedLeader(ctx context.Context, failed *leadership) {
	deadline := time.Now().Add(lastMessagesTimeout)
	for n.leadership.load() == failed && time.Now().Before(deadline) {
		lastContact := n.raft.LastContact()
		if n.leadership.await(ctx, failed, 2*n.cfg.heartbeatInterval()-time.Since(lastContact)) != nil {
			return
		}
		if n.forgetLeader(ctx, failed, lastContact) || ctx.Err() != nil {
			return
		}
	}
}

// forgetLeader makes Raft forget the leader of v, so that this node campaigns and grants pre-votes. It does nothing, and returns
// false, if the leader has changed or has made contact after lastContact.
func (n *Node) forgetLeader(ctx context.Context, v *leadership, lastContact time.Time) bool {
	stillSilent := func() bool { return n.leadership.load() == v && n.raft.LastContact().Equal(lastContact) }
	return n.voteTransport.BecomeFollower(ctx, n.raft.CurrentTerm(), stillSilent)
}

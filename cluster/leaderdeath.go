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
// open, to which the leader does not respond. The leader's operating system closes that connection when the process
// exits. If the leader's port then refuses connections, no more heartbeats can come, so the follower soon gives up
// on the leader, and campaigns (election.go).
//
// A leader that is partitioned, paused or slow does not refuse connections, so the normal timeout applies (watchSilence).
// Raft is safe with any timeout, and pre-vote prevents disruption if the follower is wrong.
const (
	callWatch    = "watch"
	watchTimeout = 40 * time.Second // duration of one watch RPC, after which the follower starts another
	watchPause   = 50 * time.Millisecond
	// refusedTimeout bounds the check whether the leader's port refuses connections.
	refusedTimeout = 250 * time.Millisecond
	// lastMessagesTimeout is how long a follower waits for the messages of a failed leader to end.
	lastMessagesTimeout = 5 * time.Second
)

// watchLeader gives up on the leader whenever its process dies. It runs until ctx is done.
func (n *Node) watchLeader(ctx context.Context) {
	for ctx.Err() == nil {
		v := n.leadership.load()
		if v.forward == nil {
			_ = n.leadership.await(ctx, v, watchTimeout) // the loop condition handles cancellation
			continue
		}
		if n.leaderDied(ctx, v) {
			n.logger.Info("leader died", "leader", string(v.leader))
			n.forgetFailedLeader(ctx, v)
		}
		_ = n.leadership.await(ctx, v, watchPause)
	}
}

// leaderDied blocks on a watch RPC and returns true if the leader's process has exited. It returns false if the leader
// changes, the RPC times out or completes, or the leader may still be alive.
func (n *Node) leaderDied(ctx context.Context, v *leadership) bool {
	watch, cancel := v.bound(ctx, &n.running)
	defer cancel()
	watch, cancel = context.WithTimeout(watch, watchTimeout)
	defer cancel()
	_, err := n.peers.Call(watch, v.forward.addr(), callWatch, nil)
	if err == nil || watch.Err() != nil {
		return false
	}
	probe, cancel := context.WithTimeout(ctx, refusedTimeout)
	defer cancel()
	_, err = n.peers.Call(probe, v.forward.addr(), callTerm, []byte(v.leader))
	return errors.Is(err, syscall.ECONNREFUSED) || wire.Repairing(err) != ""
}

// watchSilence gives up on the leader as soon as it has been silent for Raft's timeout, which Raft's own timer notices up to two
// timeouts later. The leader must also leave an RPC unanswered, because a pause or a slow write on this node delays heartbeats too.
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
		_, err := n.network.Call(probe, v.forward.addr(), callTerm, []byte(v.leader))
		<-probe.Done()
		cancel()
		hasNoTimer := n.raft.State() == raft.Candidate // Raft never makes a candidate forget its leader
		if (err != nil || hasNoTimer) && n.forgetLeader(ctx, v, lastContact) {
			n.logger.Info("leader is silent", "leader", string(v.leader), "silence", time.Since(lastContact).Round(time.Millisecond))
		}
	}
}

// serveWatch blocks until the caller cancels or this node shuts down. Followers use the open RPC to detect a crash of
// the leader.
func (n *Node) serveWatch(ctx context.Context, _ []byte) ([]byte, error) {
	select {
	case <-ctx.Done():
	case <-n.ending.Done():
	}
	return nil, nil
}

// forgetFailedLeader gives up on a leader that has died or is unfit, once two of its heartbeats are missing. If they continue, the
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

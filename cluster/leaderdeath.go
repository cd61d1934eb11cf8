package cluster

import (
	"context"
	"errors"
	"math/rand/v2"
	"syscall"
	"time"

	"cairn/cluster/membership"
	"cairn/cluster/wire"
)

// A follower can detect that the leader's process has died long before the heartbeat timeout. It keeps a watch RPC
// open, to which the leader does not respond. The leader's operating system closes that connection when the process
// exits. If the leader's port then refuses connections, no more heartbeats can come, so the follower shortens its
// timeouts to the leader lease.
//
// A leader that is partitioned, paused or slow does not refuse connections, so the normal timeout applies (watchSilence).
// Raft is safe with any timeout, and pre-vote prevents disruption if the follower is wrong.
const (
	callWatch    = "watch"
	watchTimeout = 40 * time.Second // duration of one watch RPC, after which the follower starts another
	watchPause   = 50 * time.Millisecond
	// refusedTimeout bounds the check whether the leader's port refuses connections.
	refusedTimeout = 250 * time.Millisecond
	// shortTimeoutLimit is how long a follower keeps the short timeouts without a new leader.
	shortTimeoutLimit = 5 * time.Second
)

// watchLeader shortens the election timeouts whenever the leader's process dies. It runs until ctx is done.
func (n *Node) watchLeader(ctx context.Context) {
	for ctx.Err() == nil {
		v := n.leadership.load()
		if v.forward == nil {
			_ = n.leadership.await(ctx, v, watchTimeout) // the loop condition handles cancellation
			continue
		}
		if n.leaderDied(ctx, v) {
			n.logger.Info("leader died", "leader", string(v.leader))
			n.shortenTimeouts(ctx, v)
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

// watchSilence starts an election as soon as the leader has been silent for the heartbeat timeout, which Raft's own timer
// notices up to two timeouts later. The leader must also leave an RPC unanswered, because a pause or a slow write on this
// node delays heartbeats too. Jitter keeps the followers from campaigning simultaneously. It runs until ctx is done.
func (n *Node) watchSilence(ctx context.Context) {
	halfTimeout := n.cfg.HeartbeatTimeout / 2
	for membership.Pause(ctx, max(halfTimeout/2, halfTimeout-time.Since(n.raft.LastContact())), nil) {
		v := n.leadership.load()
		lastContact := n.raft.LastContact()
		if v.forward == nil || time.Since(lastContact) < halfTimeout {
			continue
		}
		probe, cancel := context.WithTimeout(ctx, halfTimeout+rand.N(halfTimeout/2))
		_, err := n.network.Call(probe, v.forward.addr(), callTerm, []byte(v.leader))
		<-probe.Done()
		if err != nil && ctx.Err() == nil && n.raft.LastContact().Equal(lastContact) {
			n.shortenTimeouts(ctx, v)
		}
		cancel()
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

// shortenTimeouts makes this node start an election when a dead leader's lease expires, instead of one to two heartbeat
// timeouts after its last message. The timeouts stay short until a new leader is elected, for at most
// shortTimeoutLimit. Jitter keeps the followers from campaigning simultaneously.
func (n *Node) shortenTimeouts(ctx context.Context, dead *leadership) {
	lease := n.cfg.LeaseTimeout
	shortTimeout := min(lease+time.Millisecond+rand.N(lease/4), n.cfg.HeartbeatTimeout)
	n.setTimeouts(shortTimeout)
	defer n.setTimeouts(0)
	// Raft checks the heartbeat timeout only when its timer fires or the timeout is reduced. Wait until the timeout has
	// elapsed and then reduce it again, to force an immediate check.
	if n.leadership.await(ctx, dead, shortTimeout-time.Since(n.raft.LastContact())) != nil {
		return
	}
	n.setTimeouts(shortTimeout - time.Millisecond)
	deadline := time.Now().Add(shortTimeoutLimit)
	for v := n.leadership.load(); time.Now().Before(deadline); v = n.leadership.load() {
		hasSuccessor := v.leader != "" && v.leader != dead.leader
		if v.accepts() || hasSuccessor || n.leadership.await(ctx, v, watchPause) != nil {
			return
		}
	}
}

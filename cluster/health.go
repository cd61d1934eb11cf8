package cluster

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"cairn/cluster/health"
	"cairn/cluster/membership"
	"cairn/cluster/storage"
	"cairn/cluster/wire"
)

const callHealth = "health"

// newMonitor connects a health monitor to this node. It must not run before Raft does.
func (n *Node) newMonitor() *health.Monitor {
	interval := max(time.Second, n.cfg.HeartbeatTimeout/3) // a fault takes over three intervals, so a tolerated stall is none
	return health.NewMonitor(health.Config{
		Server: n.cfg.NodeID, Interval: interval, Sync: n.probeDisk, CPU: n.cpuTime, Diagnosed: n.diagnosed,
		State: func() health.State {
			s := health.State{Servers: membership.Servers(n.raft), Term: n.raft.CurrentTerm(), Leader: string(n.leadership.load().leader)}
			s.Applied, _ = n.sm.Applied()
			s.Full = !n.members.AcceptsEntries() || errors.Is(n.log.WriteError(), storage.ErrNoSpace)
			return s
		},
		Call: func(ctx context.Context, to raft.Server, body []byte) ([]byte, error) {
			return n.network.Call(ctx, n.peerAddress(to.ID), callHealth, body)
		},
		Reach: func(ctx context.Context, to raft.Server) bool {
			d, hasConnections := n.network.(wire.Dialer)
			return !hasConnections || d.Reach(ctx, n.peerAddress(to.ID)) == nil
		},
		Ping: func(server string) bool { return n.members.Ping(server) },
	})
}

// stored records a write to the Raft log. With many entries in flight, one node may write at once what another writes piece by
// piece, so health compares the time per full entry. The number of entries is no measure, because small ones share a sync.
func (n *Node) stored(entries int, bytes int64, took time.Duration) {
	n.stats.stored(entries, bytes, took)
	n.health.Writes.Record(took / time.Duration(max(1, bytes/entryBytes)))
}

// probeDisk syncs one byte next to the Raft log. The file is never read, so an error is not fatal.
func (n *Node) probeDisk() (ok bool) {
	if given := n.cfg.Stores; given != nil {
		if given.Probe != nil {
			given.Probe()
		}
		return true
	}
	f, err := os.OpenFile(filepath.Join(filepath.Dir(n.cfg.StableDB), "probe"), os.O_WRONLY|os.O_CREATE, 0o600)
	if err == nil {
		_, err = f.Write([]byte{0})
		err = errors.Join(err, f.Sync(), f.Close())
	}
	if err != nil && !n.cfg.Room().Low { // a full disk has its own warning
		n.logger.Warn("could not probe the disk", "error", err, "hint", "check the disk of the data directory")
	}
	return err == nil
}

// diagnosed logs and acts on a diagnosis. The transports drop the messages of an unfit leader, so its followers need
// not wait for the heartbeat timeout.
func (n *Node) diagnosed(before, now *health.Diagnosis) {
	const hint = "'cairn cluster status' names the suspected node or link; see docs/recovery.md, 'Partial faults'"
	if now.Impairment != "" && before.Impairment == "" {
		n.logger.Warn("this node rejects requests", "reason", "it "+now.Impairment, "hint", hint)
	} else if now.Impairment == "" && before.Impairment != "" {
		n.logger.Info("this node accepts requests again")
	}
	n.logBehind(before.BehindFor() > 0, now.BehindFor() > 0, hint)
	v := n.leadership.load()
	if leader := string(v.leader); slices.Contains(now.Unfit, leader) && !slices.Contains(before.Unfit, leader) {
		if now.Leader() == leader { // otherwise it has already stepped down, perhaps because this node did not run
			n.logger.Warn("replacing the leader: it is slow, or it lacks working links to a quorum", "leader", leader, "hint", hint)
		}
		if v.forward != nil {
			n.running.Go(func() { n.forgetFailedLeader(n.ending, v) })
		}
	}
	if now.Successor != "" {
		n.logger.Warn("transferring leadership: this node is slow, but the quorum needs its vote", "to", now.Successor, "hint", hint)
		n.running.Go(func() {
			ctx, cancel := context.WithTimeout(n.ending, drainTimeout+longestElection)
			defer cancel()
			if err := n.transfer(ctx, transferPlan{to: now.Successor, fault: "it is slow, but the quorum needs its vote"}); err != nil {
				n.logger.Warn("leadership not transferred", "error", err)
			}
		})
	}
}

// logBehind logs that this node has fallen behind or caught up, except during startup, when that is expected.
func (n *Node) logBehind(was, is bool, hint string) {
	switch {
	case was == is || !n.caughtUp.Load():
	case is:
		n.logger.Warn("this node is not ready", "reason", "it "+errBehind.Error(), "hint", hint)
	default:
		n.logger.Info("this node is no longer behind")
	}
}

// Admit rejects a client's request if this node is impaired. It first waits briefly, in case the fault has just ended and so
// that callers that retry do not spin. The error wraps ErrTimeout, because clients of every release avoid a node after
// that error, whereas they return to it after ErrNoLeader.
//
// The node's background tasks must not call it. They cannot use another node, and erasures wait for them.
func (n *Node) Admit(ctx context.Context) error {
	if n.health.Diagnosis().Impairment != "" {
		membership.Pause(ctx, longestPause, nil)
	}
	if why := n.health.Diagnosis().Impairment; why != "" {
		return fmt.Errorf("%w: this node %s; use another node", wire.ErrTimeout, why)
	}
	return nil
}

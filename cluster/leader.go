package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"

	"github.com/hashicorp/raft"

	"cairn/cluster/membership"
	"cairn/cluster/wire"
	"cairn/event"
)

// noteLeader counts and logs this node's part in a change of the leader. It runs on Raft's main goroutine, before the change is published.
func (n *Node) noteLeader(leader raft.ServerID) {
	self := raft.ServerID(n.cfg.NodeID)
	led := n.leadership.load().leader == self
	switch {
	case led && leader != self:
		n.logStepDown()
		n.voteTransport.NoteLeaderContact()
	case !led && leader == self && !n.voteTransport.Transferred(n.raft.CurrentTerm()):
		n.stats.unplannedElections.Inc()
	}
}

// followElections runs lead once for each election that this node wins, and cancels it when leadership is lost.
func (n *Node) followElections(ctx context.Context) {
	stop := func() {}
	defer func() { stop() }()
	won := uint64(0) // sequence number of the election win that lead is running for; 0 if lead is not running
	for ctx.Err() == nil {
		l := n.leadership.load()
		if l.won != won {
			stop() // even if this node was re-elected, because the Raft term has changed
			stop = func() {}
			won = l.won
			n.stats.leadershipChanges.Inc()
			if won != 0 {
				stop = n.startLeading(ctx)
			}
		}
		select {
		case <-l.changed:
		case <-ctx.Done():
		}
	}
}

// startLeading starts the goroutines of a leader, and returns a function that cancels them and waits for them.
func (n *Node) startLeading(ctx context.Context) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var leading sync.WaitGroup
	leading.Go(func() { n.lead(ctx) })
	leading.Go(func() { n.keepPace(ctx) })
	leading.Go(func() { n.watchOwnProgress(ctx) })
	return func() {
		cancel()
		n.leadership.accept(0)
		n.proposer.queue.shut()
		leading.Wait()
	}
}

// lead prepares a newly elected leader for appends and reads, and then manages membership until ctx is done. The leader
// is ready once it has applied every entry committed before its election.
func (n *Node) lead(ctx context.Context) {
	term, err := n.takeOver(ctx)
	if err != nil {
		if ctx.Err() == nil {
			n.logger.Warn("could not take over as leader", "error", err)
		}
		return
	}
	if n.transfers.Acquire(ctx, 1) != nil { // a transfer that began meanwhile has ended the term
		return
	}
	n.logger.Info("leading", "term", term)
	n.acceptAppends(term)
	n.transfers.Release(1)
	n.members.Lead(ctx)
}

// acceptAppends begins or resumes to accept appends, if this node still leads in the term. The caller holds Node.transfers.
func (n *Node) acceptAppends(term uint64) {
	if n.ending.Err() == nil && n.leadership.load().won != 0 && n.leads(term) {
		n.proposer.queue.reopen()
		n.leadership.accept(term)
	}
}

// takeOver applies a Raft barrier and initializes the event log if it is empty. It retries until leadership is lost,
// which cancels ctx.
func (n *Node) takeOver(ctx context.Context) (term uint64, err error) {
	for {
		if term, err = n.barrier(ctx); err == nil {
			n.proposer.queue.reopen()
			if err = n.createLog(ctx); err == nil {
				return term, nil
			}
			n.proposer.queue.shut()
		}
		if ctx.Err() != nil || !n.transient(err) {
			return 0, err
		}
		if !membership.Pause(ctx, probePause, nil) {
			return 0, ctx.Err()
		}
	}
}

// transient reports whether takeOver should retry after err, which it should while this node is still a healthy leader.
func (n *Node) transient(err error) bool {
	return !errors.Is(err, raft.ErrRaftShutdown) && n.fatal.Check() == nil && n.raft.State() == raft.Leader
}

// barrier waits until all entries in the Raft log are applied and returns the current term. It fails unless this node
// was the leader of that term throughout.
func (n *Node) barrier(ctx context.Context) (uint64, error) {
	term := n.raft.CurrentTerm()
	if err := n.waitFuture(ctx, func() raft.Future { return n.raft.Barrier(enqueueTimeout) }); err != nil {
		return 0, fmt.Errorf("barrier: %w", err)
	}
	if !n.leads(term) {
		return 0, errDeposed
	}
	return term, nil
}

// createLog proposes the log's first event if there is none. If two leaders propose one, the state
// machine accepts the first.
func (n *Node) createLog(ctx context.Context) error {
	if n.sm.LogID() != "" {
		return nil
	}
	logID, version, size := n.members.Founding()
	created, err := event.SystemCommand(event.StreamLog, event.TypeLogCreated, event.LogCreated{
		LogID: cmp.Or(logID, event.NewID()), SegmentSize: n.cfg.SegmentSize, ClusterVersion: version,
	})
	if err != nil {
		return err
	}
	commands := [][]byte{event.EncodeCommand(nil, &created)}
	if size != 0 { // use the same entry, because a successor would not know the cluster size if this leader failed in between
		c, err := event.SystemCommand(event.StreamMembers, event.TypeClusterSize, event.ClusterSize{Size: size})
		if err != nil {
			return err
		}
		commands = append(commands, event.EncodeCommand(nil, &c))
	}
	outcomes, err := joinResults(n.proposer.queue.proposeAll(ctx, commands...))
	if err != nil {
		return fmt.Errorf("create the log: %w", err)
	}
	for _, o := range outcomes {
		if !o.OK() {
			return fmt.Errorf("create the log: refused: %s", o.Reason)
		}
	}
	n.logger.Info("log created", "log", n.sm.LogID(), "segment_size", n.cfg.SegmentSize, "cluster_version", version)
	return nil
}

// waitFuture starts a Raft operation and waits for its future or for ctx, because most futures never resolve once Raft
// is shut down. Close waits for pending futures before it shuts Raft down.
func (n *Node) waitFuture(ctx context.Context, ask func() raft.Future) error {
	n.futures.Add(1) // increment first, so that either Close sees this future or the check below sees the shutdown
	if n.ending.Err() != nil {
		n.futures.Add(-1)
		return wire.ErrClosed
	}
	done := make(chan error, 1)
	go func() {
		defer n.futures.Add(-1)
		done <- ask().Error()
	}()
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}

package cluster

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"cairn/cluster/membership"
)

// Close stops the node. It first transfers leadership, so that the other nodes need not wait for an election timeout,
// and then lets in-flight calls finish until ctx is done. Calls that are still running then have an unknown outcome.
// The caller closes the state machine and the snapshot store afterwards.
func (n *Node) Close(ctx context.Context) error {
	n.closeOnce.Do(func() { n.closeErr = n.shutDown(ctx) })
	return n.closeErr
}

func (n *Node) shutDown(ctx context.Context) error {
	n.stopping.Store(true)
	if n.cfg.extraTimeout() > 0 {
		closing, stop := context.WithCancel(context.Background())
		var resigning sync.WaitGroup
		resigning.Go(func() { n.resignWithoutQuorum(closing) })
		defer resigning.Wait()
		defer stop()
	}

	// During the transfer this node still accepts appends: it forwards them as soon as it knows the
	// next leader.
	hand, cancel := context.WithTimeout(ctx, transferTimeout+n.cfg.extraTimeout())
	defer cancel()
	if err := n.giveUpLeadership(hand); err != nil {
		n.logger.Info("closing without a transfer of leadership", "reason", err)
	}
	n.gate.close()
	ending, cancel := context.WithTimeout(ctx, endTimeout)
	defer cancel()
	if err := n.gate.wait(ending); err != nil {
		n.logger.Warn("closing with calls in progress", "error", err)
	}
	return n.undo()
}

// undo stops the components that Start started, in reverse order. It also handles a Start that failed partway.
func (n *Node) undo() error {
	var errs []error
	n.sm.End() // otherwise the entry being applied could spend hours building a projection
	within := func(f func(ctx context.Context) error) {
		ctx, cancel := context.WithTimeout(context.Background(), endTimeout)
		defer cancel()
		errs = append(errs, f(ctx))
	}
	if n.members != nil {
		errs = append(errs, n.members.Close())
	}
	n.end()
	n.leadership.close()
	if n.proposer != nil {
		within(n.proposer.close)
	}
	close(n.stopped)
	if !n.gate.closed {
		n.gate.close()
	}
	within(n.gate.wait)
	var shut raft.Future
	if n.raft != nil {
		within(n.awaitFutures)
		shut = n.raft.Shutdown()
	}
	n.served.close()
	// Close the network before waiting for Raft to shut down, because Raft's goroutines may be blocked in RPCs to
	// unreachable nodes.
	if n.network != nil {
		errs = append(errs, n.network.Close())
	}
	if shut != nil {
		// Wait for Raft's goroutines with a timeout: one may be stuck in a disk write, and the process is about to exit
		// anyway.
		within(func(ctx context.Context) error {
			if _, err := membership.RaftWait(ctx, func() raft.Future { return shut }); err != nil {
				return fmt.Errorf("shut Raft down: %w", err)
			}
			return nil
		})
	}
	within(n.served.wait)
	n.running.Wait()
	if n.unregister != nil {
		n.unregister()
	}
	if n.stores != nil {
		errs = append(errs, n.stores.Close())
	}
	return errors.Join(errs...)
}

// awaitFutures waits for pending Raft futures, which may never resolve once Raft is shut down.
func (n *Node) awaitFutures(ctx context.Context) error {
	if await(ctx, func() bool { return n.futures.Load() == 0 }) != nil {
		n.logger.Warn("closing with unresolved raft futures", "count", n.futures.Load())
	}
	return nil
}

// await polls until done returns true or ctx is done.
func await(ctx context.Context, done func() bool) error {
	for !done() {
		if !membership.Pause(ctx, time.Millisecond, nil) {
			return ctx.Err()
		}
	}
	return nil
}

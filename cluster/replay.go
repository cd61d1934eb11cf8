package cluster

import (
	"context"
	"errors"
	"fmt"

	"github.com/hashicorp/raft"

	"cairn/cluster/storage"
)

// replay reapplies, at startup, the entries after the savepoint (the local durable checkpoint) that this node had
// applied before it stopped. They must be committed, because the event log contained their frames. Raft treats them as
// applied (RaftSnapshots.List) and continues after them. Raft could apply them itself, but only after finding a leader,
// and it would read them while the leader waits for a response. After a crash of all nodes, that can take long enough
// for the leader to step down.
//
// replay must finish before Raft starts. Raft does not pass barriers to the state machine, so it could otherwise
// complete a barrier, and take a snapshot there, while earlier entries are still unapplied.
func (n *Node) replay(ctx context.Context, _ storage.Snapshots) error {
	if n.replayed == nil {
		return nil
	}
	defer context.AfterFunc(ctx, n.sm.End)()
	durable, _ := n.sm.Durable()
	first, err := n.cache.FirstIndex()
	if err != nil {
		return err
	}
	last := n.replayed.Index + 1 // include the entry that Raft resumes with: Raft may never reach it, and applying it twice is harmless
	batch := make([]*raft.Log, 0, maxAppendEntries)
	for i := max(first, durable+1); i <= last; i++ {
		l := new(raft.Log)
		if err := n.cache.GetLog(i, l); err != nil {
			return fmt.Errorf("apply the entries after the savepoint again: %w", err)
		}
		if batch = append(batch, l); len(batch) < cap(batch) && i < last {
			continue
		}
		n.machine.ApplyBatch(batch)
		if err := errors.Join(n.fatal.Check(), ctx.Err()); err != nil {
			return err
		}
		batch = batch[:0]
	}
	return nil
}

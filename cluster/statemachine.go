package cluster

import (
	"context"

	"github.com/hashicorp/raft"

	"cairn/cluster/membership"
	"cairn/cluster/storage"
	"cairn/event"
)

// StateMachine is the state machine that a node replicates.
type StateMachine interface {
	// BatchingFSM: the response to an entry is []event.Outcome, one for each command. It is nil if
	// the entry was applied before or the node is closing. If it is an error, the node ends.
	raft.BatchingFSM

	// StateMachine is what the start of a node needs.
	storage.StateMachine
	// Log is what the log says about the cluster.
	membership.Log

	// End announces that the node ends soon: from now on, applying an entry must not take long.
	End()

	// WaitIndex returns nil when a command with this or a greater index is applied and visible to
	// reads, or the error of ctx.
	WaitIndex(ctx context.Context, index uint64) error

	// Check refuses, on any node, an append whose data does not conform to the schemas of its
	// types. Otherwise it adds the numbers of the schemas that it has used.
	Check(a *event.Append) (refused *event.Outcome, err error)
	// Precheck decides, on the leader and as of what is applied, whether an append must be refused
	// now. Otherwise Apply may assume that the append's query conditions were checked up to
	// verifiedTo. A later state may undo a refusal of Check or Precheck, so the node confirms it.
	Precheck(ctx context.Context, a *event.Append) (verifiedTo uint64, refused *event.Outcome, err error)
	// Own says of an event of a '$' stream whether nodes may send it to the leader, and whether it may use the reserve of a
	// full disk.
	Own(e *event.Event) (forwarded, reserve bool)
	// Overloaded reports that the leader must not accept more appends for now.
	Overloaded() bool
}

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
	// The BatchingFSM responds to an entry with an []event.Outcome, one per command. The response is nil if the entry
	// was already applied or the node is closing. An error response is fatal.
	raft.BatchingFSM

	// storage.StateMachine provides the methods needed for recovery at startup.
	storage.StateMachine
	// membership.Log provides the cluster metadata recorded in the event log.
	membership.Log

	// End signals that the node is shutting down. From then on, applying an entry must return promptly.
	End()

	// WaitIndex returns nil when a command with this or a greater index is applied and visible to
	// reads, or the error of ctx.
	WaitIndex(ctx context.Context, index uint64) error

	// Check validates an append's data against the schemas of its event types, on any node. It returns a rejection, or
	// records in the append which schema versions it used.
	Check(a *event.Append) (refused *event.Outcome, err error)
	// Precheck evaluates an append's conditions on the leader, against the applied state. If they pass, Apply may
	// assume that the query conditions hold up to position verifiedTo. The applied state may be stale, so the node
	// confirms rejections by Check and Precheck after ReadIndex.
	Precheck(ctx context.Context, a *event.Append) (verifiedTo uint64, refused *event.Outcome, err error)
	// StripErased removes erased and deleted payloads from encoded commands without changing their outcomes, unless
	// there is no removal after position checked. It returns the position of the newest removal.
	StripErased(commands [][]byte, checked uint64) (uint64, error)
	// Own reports, for a system event (one in a '$' stream), whether followers may forward it to the leader, and
	// whether it may use reserved space when the disk is full.
	Own(e *event.Event) (forwarded, reserve bool)
	// Overloaded reports that the leader must not accept more appends for now.
	Overloaded() bool
}

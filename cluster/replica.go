package cluster

import (
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/hashicorp/raft"

	"cairn/cluster/health"
	"cairn/cluster/storage"
	"cairn/cluster/wire"
)

// replica wraps the state machine as the FSM given to Raft. It applies only entries whose checksum matches, and none
// after a fatal error.
type replica struct {
	StateMachine
	fatal   *fatal
	log     *storage.Log
	news    *wire.News
	commits *wire.Commits
	stats   *metrics
	timer   *health.Stopwatch
	changed func() // called when the cluster version may have changed
	// installed is storage.RaftLog.Installed. It is set before Raft starts.
	installed func(end storage.EntryID) error
}

var _ raft.BatchingFSM = (*replica)(nil)

// Apply applies one entry.
func (r *replica) Apply(l *raft.Log) any { return r.ApplyBatch([]*raft.Log{l})[0] }

// ApplyBatch verifies all entries, waits until they are on the local disk, and applies them. Any error is fatal,
// because the node must not skip an entry that other nodes have applied.
func (r *replica) ApplyBatch(logs []*raft.Log) []any {
	defer r.timer.Start(len(logs))()
	if err := r.fatal.Check(); err != nil {
		return allErrors(len(logs), err)
	}
	for _, l := range logs {
		if err := storage.VerifyEntry(l); err != nil {
			return allErrors(len(logs), r.fatal.Fail(fmt.Errorf("apply %w", err)))
		}
	}
	if err := r.log.Await(logs[len(logs)-1].Index); err != nil {
		return allErrors(len(logs), err)
	}
	r.news.Add() // wake the replication senders, because followers may now apply these entries
	r.commits.Add(logs[len(logs)-1])
	responses := r.StateMachine.ApplyBatch(logs)
	for i, response := range responses {
		if err, ok := response.(error); ok {
			_ = r.fatal.Fail(fmt.Errorf("apply entry %d: %w", logs[i].Index, err)) // the response already carries the error
			break
		}
	}
	r.changed()
	return responses
}

func allErrors(n int, err error) []any { return slices.Repeat([]any{err}, n) }

// Snapshot takes a snapshot of the state machine, unless a fatal error has occurred. In that case Raft counts entries
// as applied that replica rejected, and would compact them although the snapshot lacks them.
func (r *replica) Snapshot() (raft.FSMSnapshot, error) {
	defer r.timer.Block()() // entries wait meanwhile
	if err := r.fatal.Check(); err != nil {
		return nil, err
	}
	return r.StateMachine.Snapshot()
}

// Restore installs a snapshot from the leader, and empties the Raft log that it replaces. Any error is fatal, because the
// snapshot is already stored. The next start completes the install.
func (r *replica) Restore(source io.ReadCloser) error {
	if err := r.fatal.Check(); err != nil {
		return err
	}
	if err := r.install(source); err != nil {
		return r.fatal.Fail(fmt.Errorf("install a snapshot: %w", err))
	}
	r.changed()
	r.stats.installs.Inc()
	return nil
}

func (r *replica) install(source io.ReadCloser) error {
	meta, ok := wire.SnapshotMeta(source)
	if !ok {
		return errors.New("its index and term are unknown")
	}
	if err := r.StateMachine.Restore(source); err != nil {
		return err
	}
	return r.installed(storage.EntryID{Term: meta.Term, Index: meta.Index})
}

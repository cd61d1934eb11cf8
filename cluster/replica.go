package cluster

import (
	"fmt"
	"io"
	"slices"
	"time"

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

	installed install   // the last installed snapshot; Raft's FSM goroutine owns this and the next two fields
	begun     time.Time // when the last snapshot install began
	again     int       // number of times the same snapshot was reinstalled with no entry in between
}

// maxAgain is how many consecutive reinstalls of the same snapshot are tolerated. Some are normal, because the leader
// resends a snapshot if the response was lost.
const maxAgain = 3

// answerTimeout is how long leaders running older releases wait for a snapshot install before resending it. A repeat
// after this time does not indicate a mismatched log.
const answerTimeout = 10 * time.Second

var _ raft.BatchingFSM = (*replica)(nil)

// install identifies an installed snapshot.
type install struct {
	index, term uint64
	stores      uint64 // number of Raft log writes before the install
}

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

// Restore installs a snapshot from the leader. If the same snapshot arrives repeatedly with no entry in between, this
// node's Raft log conflicts with it and the leader would resend it forever (hashicorp/raft#697). Restore then fails the
// node, and the next start repairs the log.
func (r *replica) Restore(source io.ReadCloser) error {
	if err := r.fatal.Check(); err != nil {
		return err
	}
	next := install{stores: r.log.Stores.Load()}
	again := 0
	begun := time.Now()
	if meta, ok := wire.SnapshotMeta(source); ok {
		next.index, next.term = meta.Index, meta.Term
		if next == r.installed && begun.Sub(r.begun) < answerTimeout {
			again = r.again + 1
		}
		if again > maxAgain {
			return r.fatal.Fail(fmt.Errorf("the snapshot of index %d, term %d came %d times in a row", meta.Index, meta.Term, again+1))
		}
	}
	if err := r.StateMachine.Restore(source); err != nil {
		return r.fatal.Fail(fmt.Errorf("install a snapshot: %w", err))
	}
	r.changed()
	r.stats.installs.Inc()
	r.installed = next
	r.again = again
	r.begun = begun
	return nil
}

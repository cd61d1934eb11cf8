package cluster

import (
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"cairn/cluster/storage"
	"cairn/cluster/wire"
)

// replica is the state machine as Raft sees it. It passes on only entries whose checksum matches,
// and none after a fatal error.
type replica struct {
	StateMachine
	fatal   *fatal
	log     *storage.Log
	news    *wire.News
	commits *wire.Commits
	stats   *metrics

	installed install   // owned by Raft's state machine goroutine, as are the next two
	begun     time.Time // when that install began
	again     int       // how often the same snapshot came again, with no entry between
}

// maxAgain is how often the same snapshot may come again directly. The leader also repeats it when
// the response was lost.
const maxAgain = 3

// answerTimeout is how long leaders with older programs wait for the end of an install. Then they
// send the snapshot again, which is no sign of a wrong log.
const answerTimeout = 10 * time.Second

var _ raft.BatchingFSM = (*replica)(nil)

// install identifies an installed snapshot.
type install struct {
	index, term uint64
	stores      uint64 // number of writes to Raft's log up to then
}

// Apply applies one entry.
func (r *replica) Apply(l *raft.Log) any { return r.ApplyBatch([]*raft.Log{l})[0] }

// ApplyBatch applies entries, either all of them or, after an error, none. An error ends the node:
// it must not skip an entry that the others have applied.
func (r *replica) ApplyBatch(logs []*raft.Log) []any {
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
	r.news.Add() // followers may apply them now
	r.commits.Add(logs[len(logs)-1])
	responses := r.StateMachine.ApplyBatch(logs)
	for i, response := range responses {
		if err, ok := response.(error); ok {
			_ = r.fatal.Fail(fmt.Errorf("apply entry %d: %w", logs[i].Index, err)) // the response has the error, too
			break
		}
	}
	return responses
}

func allErrors(n int, err error) []any { return slices.Repeat([]any{err}, n) }

// Snapshot returns an error after a fatal error. Raft counts entries as applied although replica
// has refused them. It would drop these entries, although the snapshot does not include them.
func (r *replica) Snapshot() (raft.FSMSnapshot, error) {
	if err := r.fatal.Check(); err != nil {
		return nil, err
	}
	return r.StateMachine.Snapshot()
}

// Restore installs a snapshot from the leader. If the same one comes again and again, without any
// entry between, this node's log does not fit to it, and the leader will send it forever
// (hashicorp/raft#697). Then the node ends: the next start corrects the log.
func (r *replica) Restore(source io.ReadCloser) error {
	if err := r.fatal.Check(); err != nil {
		return err
	}
	next, again, begun := install{stores: r.log.Stores.Load()}, 0, time.Now()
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
	r.stats.installs.Inc()
	r.installed, r.again, r.begun = next, again, begun
	return nil
}

package fsm

import (
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/hashicorp/raft"

	"cairn/event"
	"cairn/fsm/fold"
	"cairn/fsm/index"
	"cairn/fsm/projection"
	"cairn/fsm/removed"
	eventlog "cairn/log"
)

// The tests are in an external package because fsmtest imports this one. This file exports the internals that they need.

const (
	CacheBytes    = cacheBytes
	FoldShare     = foldShare
	MaxIDScan     = maxIDScan
	MaxLooked     = maxLooked
	MaxSearched   = maxSearched
	ProgressEvery = progressEvery
	ShareOf       = shareOf
	SubtreeLevel  = subtreeLevel
	UpperLevel    = upperLevel
)

var (
	SubtreeKey = subtreeKey
	ToLogID    = toLogID
)

func (m *Machine) RawIndex() *index.Index { return m.image.index }
func (m *Machine) RawLog() *eventlog.Log  { return m.image.log }
func (m *Machine) Fail(err error) error   { return m.fail(err) }

func (m *Machine) SetAncestors(all []event.Ancestor) { m.decider.state.ancestors = all }

func (m *Machine) FromBefore(c *projection.Catalog, e *event.Event, place int) *event.Outcome {
	return m.fromBefore(c, e, place)
}

func (v *View) VersionSince(stream string, last uint64, time int64) (uint64, error) {
	return v.versionSince(stream, last, time)
}

// TreeNodes returns the number of Merkle tree nodes that the view keeps in memory.
func (v *View) TreeNodes() int { return len(v.tree) }

// RangesToPurge returns the key ranges that PurgeRows would compact for all removals after a position.
func (m *Machine) RangesToPurge(ctx context.Context, after uint64) ([]index.KeyRange, error) {
	m.image.refoldedKeys.notePurged(after)
	return m.Storage().rangesToPurge(ctx, m.image, m.decider.state.position, AllRows)
}

// TreeRoot returns the root of the tree that Apply has built.
func (m *Machine) TreeRoot() []byte {
	root, err := m.decider.state.tree.root()
	if err != nil {
		panic(err)
	}
	return root
}

// LoadedCatalog returns the projection and schema definitions that a restart would load from the log.
func (m *Machine) LoadedCatalog() (*projection.Catalog, error) {
	st := state{position: m.decider.state.position}
	err := st.load(m.image.index, m.image.log, removed.Checkpoint{}, removed.Summary{})
	return st.catalog, err
}

// EventsLoaded returns the number of system events that the machine read when it was opened.
func (m *Machine) EventsLoaded() int { return m.decider.state.eventsLoaded }

// AcceptUnseen appends a command's events without validating them.
func (m *Machine) AcceptUnseen(entry *raft.Log, c *event.Command, now int64) error {
	m.decider.begin(entry, now)
	if _, err := m.decider.accept(c, now, nil); err != nil {
		return err
	}
	defer m.published.advance(&m.decider.state)
	return m.decider.end(entry, now)
}

// BeginBatch applies entries like ApplyBatch, but publishes them only when the caller ends the batch.
func (m *Machine) BeginBatch(entries []*raft.Log) (end func(), err error) {
	for _, entry := range entries {
		if _, err := m.decider.apply(entry); err != nil {
			return nil, err
		}
	}
	return func() { m.published.advance(&m.decider.state) }, nil
}

// WrongStates has functions that make the state differ from the log, keyed by the prefix of the expected message.
var WrongStates = map[string]func(m *Machine){
	"members":                 func(m *Machine) { m.decider.state.removed = append(m.decider.state.removed, "node-9") },
	"size of the":             func(m *Machine) { m.decider.state.size++ },
	"time":                    func(m *Machine) { m.decider.state.time++ },
	"log id":                  func(m *Machine) { m.decider.state.logID = strings.Replace(m.decider.state.logID, "1", "2", 1) },
	"segment size":            func(m *Machine) { m.decider.state.segmentSize++ },
	"index of the last entry": func(m *Machine) { m.decider.state.index = 3 },
	"state machine records":   func(m *Machine) { m.image.index.Put(subtreeKey(3), []byte("root")) },
	"Merkle tree": func(m *Machine) {
		m.decider.state.tree = newTree()
		for range m.decider.state.position {
			if err := m.decider.state.tree.add([32]byte{1}, func(_, _ []byte) {}); err != nil {
				panic(err)
			}
		}
	},
}

const MaxWatched = maxWatched

// Waiters returns the number of goroutines that are registered for an index or a position.
func (m *Machine) Waiters() int {
	m.published.mu.Lock()
	defer m.published.mu.Unlock()
	return len(m.published.indexes) + len(m.published.positions)
}

// These methods let tests control durable checkpoints (savepoints).

func (m *Machine) BeginSavepoint()      { m.savepoint.freeze(false) }
func (m *Machine) LastSavepoint() error { return m.savepoint.last() }
func (m *Machine) Savepoints() uint64   { return m.stats.savepoints.Load() }

// SavepointDone returns a channel that is closed when the newest savepoint is written.
func (m *Machine) SavepointDone() <-chan struct{} { return m.savepoint.current.done }

// StateToSave returns what a savepoint would store now.
func (m *Machine) StateToSave() index.Savepoint {
	return index.Savepoint{Index: m.decider.state.index, Position: m.decider.state.position, Extra: m.decider.state.encode()}
}

// StartFolds starts the background loop that updates projections.

func (m *Machine) StartFolds() {
	m.folds = startFolds(&m.core, m.saveThrough)
	m.decider.folds, m.storage.folds = m.folds, m.folds
}

func (m *Machine) TakeOver(c *projection.Catalog, g *projection.Generation) error {
	return m.decider.takeOver(c, []*projection.Generation{g})
}

// Fold takes one turn of the loop, and waits for a window that it starts.
func (f *Folds) Fold() (bool, time.Duration, error) {
	more, rest, err := f.fold()
	for _, job := range f.jobs {
		<-job.done
	}
	return more, rest, err
}

func (f *Folds) Stop()                         { f.stop() }
func (f *Folds) Sweep() error                  { return f.sweep() }
func (f *Folds) Begin(generation uint64) bool  { return f.begin(generation) }
func (f *Folds) End()                          { f.end() }
func (f *Folds) TakeOver(generation uint64)    { f.takeOver(generation) }
func (f *Folds) IsRead(generation uint64) bool { return f.read(generation) }
func (f *Folds) Turns() int                    { return f.schedule.taken }
func (f *Folds) ResetTurns()                   { f.schedule.taken = 0 }

func (f *Folds) Reached(generation uint64) uint64 { return f.reached(generation) }

// Cache returns the row cache that the last batch of a projection build used.
func (f *Folds) Cache(generation uint64) *fold.Cache { return f.caches[generation].Cache }

// Await waits until a projection build, active or not, has reached position.
func (f *Folds) Await(ctx context.Context, generation, position uint64) error {
	return f.await(ctx, generation, position, nil)
}

// ReportElsewhere records progress for a state other than the machine's current one, as after a snapshot install.
func (f *Folds) ReportElsewhere(position uint64, g *projection.Generation) {
	f.report(&image{}, position, g)
}

// IsAwaited reports whether a reader is waiting for any projection to catch up.
func (f *Folds) IsAwaited() bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return len(f.waits) > 0
}

// Notes returns the number of bookkeeping entries that the loop holds for projection builds, to detect leaks.
func (f *Folds) Notes() int { return len(f.gone) + len(f.taken) + len(f.progress) + len(f.readers) }

// StopFolds stops the loop that updates projections. The returned function runs it until it is idle, and reproduces a race: the
// loop's first batch sees an empty log, but also the projections that were defined later.
func (m *Machine) StopFolds() (resume func() error) {
	f := m.Folds()
	f.stop()
	empty := m.View(0)
	return func() (err error) {
		defer empty.Close()
		for _, g := range m.Catalog().Generations() {
			if err := f.foldBatch(empty, g); err != nil {
				return err
			}
		}
		for more := true; more && err == nil; {
			more, _, err = f.Fold()
		}
		return err
	}
}

// ChunksOf returns the reader of a background replay.
func (m *Machine) ChunksOf(all []*projection.Generation) func(after, through uint64) (*fold.Chunk, error) {
	return m.chunksOf(m.image, all, func(v *View) (fold.Resolver, error) { return v.Resolver(), nil })
}

// HasCancelledWindow reports whether a window has been told to stop, and is not collected yet.
func (f *Folds) HasCancelledWindow() bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return slices.ContainsFunc(f.jobs, func(job *replayJob) bool { return job.isCancelled.Load() })
}

// InterruptWindow collects a window of g that was cancelled.
func (f *Folds) InterruptWindow(g *projection.Generation) error {
	v := f.core.View(0)
	defer v.Close()
	return f.collect(v, &replayJob{to: v.Position(), reached: []fold.Target{{Generation: g}}, err: errInterrupted})
}

// HeldFolds is the loop that updates projections, stopped after it has taken its view and its catalog.
type HeldFolds struct {
	folds *Folds
	view  *View
}

func (m *Machine) HoldFolds() HeldFolds {
	f := m.Folds()
	f.stop()
	v := m.View(0)
	f.adoptCatalog(m.Catalog(), v)
	return HeldFolds{f, v}
}

func (h HeldFolds) Close() { h.view.Close() }

// Batch folds a batch of g, or takes a step of its refold. An interruption is no error.
func (h HeldFolds) Batch(g *projection.Generation) error {
	return unlessInterrupted(h.folds.foldBatch(h.view, g))
}

// Window is like Batch for a window.
func (h HeldFolds) Window(g *projection.Generation) error {
	if started, err := h.folds.startReplay(h.view, g); !started {
		return errors.Join(errors.New("no window has started"), err)
	}
	job := h.folds.jobs[0]
	<-job.done
	return unlessInterrupted(job.err)
}

func unlessInterrupted(err error) error {
	if errors.Is(err, errInterrupted) {
		return nil
	}
	return err
}

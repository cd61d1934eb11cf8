package fsm

import (
	"strings"
	"time"

	"github.com/hashicorp/raft"

	"cairn/event"
	"cairn/fsm/index"
	"cairn/fsm/projection"
	eventlog "cairn/log"
)

// The tests of this package use package fsmtest, which imports this one. So they stand outside, and see the inside through this file.

const (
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

func (m *Machine) SetAncestors(all []event.Ancestor) { m.state.ancestors = all }

func (m *Machine) FromBefore(c *projection.Catalog, e *event.Event, place int) *event.Outcome {
	return m.fromBefore(c, e, place)
}

func (v *View) VersionSince(stream string, last uint64, time int64) (uint64, error) {
	return v.versionSince(stream, last, time)
}

// TreeRoot returns the root of the tree that Apply has built.
func (m *Machine) TreeRoot() []byte {
	root, err := m.state.tree.root()
	if err != nil {
		panic(err)
	}
	return root
}

// LoadedCatalog returns the catalog that a start would read from the log.
func (m *Machine) LoadedCatalog() (*projection.Catalog, error) {
	st := state{position: m.state.position}
	err := st.load(m.image.index, m.image.log)
	return st.catalog, err
}

// AcceptUnseen adds the events of a command to the log without a decision.
func (m *Machine) AcceptUnseen(entry *raft.Log, c *event.Command, now int64) error {
	m.begin(entry, now)
	if _, err := m.accept(c, now, nil); err != nil {
		return err
	}
	defer m.published.advance(&m.state)
	return m.end(entry, now)
}

// WrongStates has ways to make the state differ from the log, by how the message about it begins.
var WrongStates = map[string]func(m *Machine){
	"members":                 func(m *Machine) { m.state.removed = append(m.state.removed, "node-9") },
	"size of the":             func(m *Machine) { m.state.size++ },
	"time":                    func(m *Machine) { m.state.time++ },
	"log id":                  func(m *Machine) { m.state.logID = strings.Replace(m.state.logID, "1", "2", 1) },
	"segment size":            func(m *Machine) { m.state.segmentSize++ },
	"index of the last entry": func(m *Machine) { m.state.index = 3 },
	"state machine records":   func(m *Machine) { m.image.index.Put(subtreeKey(3), []byte("root")) },
	"Merkle tree": func(m *Machine) {
		m.state.tree = newTree()
		for range m.state.position {
			if err := m.state.tree.add([32]byte{1}, func(_, _ []byte) {}); err != nil {
				panic(err)
			}
		}
	},
}

// Savepoints.

func (m *Machine) BeginSavepoint()      { m.savepoint.freeze(false) }
func (m *Machine) LastSavepoint() error { return m.savepoint.last() }
func (m *Machine) Savepoints() uint64   { return m.stats.savepoints.Load() }

// SavepointDone returns a channel that is closed when the newest savepoint is written.
func (m *Machine) SavepointDone() <-chan struct{} { return m.savepoint.current.done }

// StateToSave returns what a savepoint would store now.
func (m *Machine) StateToSave() index.Savepoint {
	return index.Savepoint{Index: m.state.index, Position: m.state.position, Extra: m.state.encode()}
}

// The loop that folds projections.

func (m *Machine) Folds() *folds { return m.folds }
func (m *Machine) StartFolds()   { m.folds = startFolds(m) }

func (m *Machine) TakeOver(c *projection.Catalog, g *projection.Generation) ([]index.Pair, error) {
	return m.takeOver(c, g)
}

func (f *folds) Stop()                              { f.stop() }
func (f *folds) Fold() (bool, time.Duration, error) { return f.fold() }
func (f *folds) Sweep() error                       { return f.sweep() }
func (f *folds) Begin(generation uint64) bool       { return f.begin(generation) }
func (f *folds) End()                               { f.end() }
func (f *folds) TakeOver(generation uint64)         { f.takeOver(generation) }
func (f *folds) IsRead(generation uint64) bool      { return f.read(generation) }
func (f *folds) Turns() int                         { return f.schedule.taken }
func (f *folds) ResetTurns()                        { f.schedule.taken = 0 }

func (f *folds) Reached(generation uint64) (uint64, <-chan struct{}) { return f.reached(generation) }

// ReportElsewhere notes progress in another image.
func (f *folds) ReportElsewhere(position uint64, g *projection.Generation) {
	f.report(&image{}, position, g)
}

// IsAwaited reports whether a reader waits for any generation.
func (f *folds) IsAwaited() bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return len(f.waits) > 0
}

// Notes returns how much the loop remembers about generations.
func (f *folds) Notes() int { return len(f.gone) + len(f.taken) + len(f.progress) + len(f.readers) }

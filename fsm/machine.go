package fsm

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/google/uuid"

	"cairn/event"
	"cairn/fsm/fold"
	"cairn/fsm/group"
	"cairn/fsm/streamcache"
	"cairn/internal/sleep"
	"cairn/internal/space"
	eventlog "cairn/log"
	"cairn/snapshot"
)

// SupportedVersion is the highest cluster version that this binary supports.
const SupportedVersion = event.ClusterVersionNewest

// Options configures a Machine.
type Options struct {
	FS     vfs.FS
	Images *snapshot.Images
	// SavepointBytes is the size of the in-memory index changes that triggers a savepoint (a local checkpoint). 0 means
	// 40 MiB. With events of about 300 bytes, a Raft snapshot usually triggers a savepoint before this limit is
	// reached.
	SavepointBytes int64
	// SavepointEvents is the number of events that triggers a savepoint. 0 means 400,000, which a restart replays in
	// one or two seconds, or proportionally more if SavepointBytes is above its default.
	SavepointEvents uint64
	// ConditionSteps limits the index steps spent on the query conditions of one append. 0 means 2^27, which takes a
	// few seconds. For scale, intersecting two disjoint tags of ten million events each takes 20 million steps.
	ConditionSteps int
	// CacheBytes limits the memory of the index's block cache. 0 means 128 MiB.
	CacheBytes int64
	// StreamCacheBytes limits the memory of the stream cache. 0 or less disables it.
	StreamCacheBytes int64
	// OpenFiles limits how many tables of the index are open at the same time. 0 means 500.
	OpenFiles int
	// OpenSegments is the number of idle segment files that are kept open. 0 means 256.
	OpenSegments int
	// Replay limits the resources for building projections. Tests lower them.
	Replay fold.ReplayLimits
	// Room returns the free disk space, for which projections pause (foldspace.go). nil means that there is always enough.
	Room   func() space.Room
	Logger *slog.Logger
	// OnFatal is called once, with the first unrecoverable error. The process should then exit, because the machine
	// applies no more entries.
	OnFatal func(error)
	// OnBirth is called when the log's id is known: at the start, or when the log is created.
	// Nothing more is applied before it returns.
	OnBirth func(logID string) error
	// RaiseVersion is called before the first savepoint under a new cluster version. It must have
	// stored the version durably when it returns.
	RaiseVersion func(version uint32) error
}

func (o *Options) setDefaults() {
	o.SavepointBytes = cmp.Or(o.SavepointBytes, 40<<20)
	o.SavepointEvents = cmp.Or(o.SavepointEvents, 10_000*uint64(max(40, o.SavepointBytes>>20)))
	o.ConditionSteps = cmp.Or(o.ConditionSteps, 1<<27)
	if o.Room == nil {
		o.Room = func() space.Room { return space.Room{} }
	}
	if o.OnFatal == nil {
		o.OnFatal = func(error) {}
	}
	if o.OnBirth == nil {
		o.OnBirth = func(string) error { return nil }
	}
	if o.RaiseVersion == nil {
		o.RaiseVersion = func(uint32) error { return nil }
	}
}

// ErrClosed is returned after the machine has been closed or stopped by a fatal error.
var ErrClosed = errors.New("the state machine is closed")

// Machine is the state machine of one node. It implements raft.BatchingFSM.
type Machine struct {
	core

	decider decider // owned by the Apply goroutine
	storage Storage

	streams    *streamcache.Cache
	rowSums    rowSums
	savepoint  *savepointer
	idle       idleGroups
	timerBound group.TimerBound
	tailIndex  uint64 // result of TailIndex, set by Open
	loaded     <-chan struct{}

	applying sleep.Mutex // held while Raft's goroutine uses the machine; Close waits for it
	unfolded atomic.Bool // FoldToSnapshot had a write error
}

// Open opens the current log and index as of their latest savepoint. The log may contain later frames (see TailIndex),
// which the caller must truncate with Cut before starting Raft.
func Open(o Options) (*Machine, error) {
	o.setDefaults()
	m := &Machine{core: core{opts: o, logger: o.Logger}, streams: streamcache.New(int(o.StreamCacheBytes))}
	m.decider = decider{core: &m.core, streams: m.streams, rowSums: &m.rowSums, timerBound: &m.timerBound}
	m.published.init()
	img, st, saved, err := m.openImage()
	if err != nil {
		return nil, err
	}
	m.image = img
	m.decider.state = st
	m.tailIndex = img.log.TailIndex()
	m.loaded = img.index.Loaded()
	m.durable.Store(&saved)
	m.published.setMembers(st.membership)
	m.published.advance(&st)
	m.rowSums.begin(st.rowSum)
	if st.logID != "" {
		if err := o.OnBirth(st.logID); err != nil {
			return nil, errors.Join(err, img.close())
		}
	}
	m.savepoint = startSavepointer(&m.core, &m.decider.state)
	m.folds = startFolds(&m.core, m.saveThrough)
	m.decider.savepoint, m.decider.folds = m.savepoint, m.folds
	m.storage = Storage{core: &m.core, folds: m.folds}
	return m, nil
}

// Storage returns the component that maintains the machine's files.
func (m *Machine) Storage() *Storage { return &m.storage }

// Folds returns the component that updates projections in the background.
func (m *Machine) Folds() *Folds { return m.folds }

// Loaded reports whether the machine has loaded everything that it needs to apply appends at full speed.
func (m *Machine) Loaded() bool {
	select {
	case <-m.loaded:
		return true
	default:
		return false
	}
}

// TailIndex returns the Raft index of the last intact frame after the savepoint, as of when the log
// was opened. It is 0 if there was none.
func (m *Machine) TailIndex() uint64 { return m.tailIndex }

// Cut removes everything after the savepoint from the log. It must be called once, before the first
// Apply.
func (m *Machine) Cut() error {
	if err := m.image.log.Cut(); err != nil {
		return fmt.Errorf("cut the log after its savepoint: %w", err)
	}
	return nil
}

// Time returns the time of the newest event in Unix nanoseconds, or 0 if the log is empty.
func (m *Machine) Time() int64 { return m.published.get().time }

// Ancestors returns the logs from which this one was restored or recovered, oldest first. They are available as soon as
// LogID is.
func (m *Machine) Ancestors() []event.Ancestor { return m.published.get().lineage.ancestors }

// WaitIndex returns nil once the entry at that Raft index is applied.
func (m *Machine) WaitIndex(ctx context.Context, index uint64) error {
	return m.published.wait(ctx, &m.published.indexes, &m.published.now.index, index, nil)
}

// WaitPosition returns nil once the event at that position can be read.
func (m *Machine) WaitPosition(ctx context.Context, position uint64) error {
	return m.published.wait(ctx, &m.published.positions, &m.published.now.position, position, nil)
}

// ClusterVersion returns the cluster version, or 0 before the log is created.
func (m *Machine) ClusterVersion() uint32 { return m.published.get().member.version }

// Size returns the cluster's target number of voters, or 0 if it was never set.
func (m *Machine) Size() int { return m.published.get().member.size }

// RemovedServers returns the servers that were permanently removed from the cluster, sorted.
func (m *Machine) RemovedServers() []string { return slices.Clone(m.published.get().member.removed) }

// Removed reports whether a server was permanently removed from the cluster.
func (m *Machine) Removed(server string) bool {
	return slices.Contains(m.published.get().member.removed, server)
}

// Overloaded reports whether Apply may soon block on a savepoint. The leader then rejects appends as backpressure.
func (m *Machine) Overloaded() bool { return m.savepoint.pressed() }

// End announces a shutdown. Call it before shutting down Raft and calling Close. Entries are still applied, but
// projections no longer catch up, and Apply stops at an entry that requires them to. Catching up could take hours on a
// node that is far behind, and would block Raft's shutdown.
func (m *Machine) End() { m.ending.Store(true) }

// Close takes a last savepoint, unless the machine has failed, and closes all files. Raft must have
// been shut down before. Close waits for an Apply that is still running, and no other may follow.
func (m *Machine) Close() error {
	if m.closed.Swap(true) {
		return nil
	}
	m.folds.stop()
	m.applying.Lock()
	defer m.applying.Unlock()
	var err error
	if m.failed.Load() == nil {
		err = m.savepoint.last()
	}
	m.savepoint.stop()
	m.published.close()
	m.imageMu.Lock()
	img := m.image
	m.imageMu.Unlock()
	img.release()
	return errors.Join(err, img.wait())
}

// toLogID converts a log's id from a UUID's text to the bytes in segments.
func toLogID(id string) (eventlog.LogID, error) {
	u, err := uuid.Parse(id)
	if err != nil {
		return eventlog.LogID{}, fmt.Errorf("log id %q: %w", id, err)
	}
	return eventlog.LogID(u), nil
}

// logStats returns the statistics of the current event log.
func (m *Machine) logStats() eventlog.Stats {
	m.imageMu.RLock()
	defer m.imageMu.RUnlock()
	return m.image.log.Stats()
}

// Package index is an inverted index over the event log. It finds events by stream and version, category, type, tag,
// correlation ID, causation ID and client-supplied event ID. It also stores the rows of projections (see rows.go).
//
// # Terms
//
// An index term is a searchable value, such as a stream name or a tag. Its postings are the positions of the events
// that have it. A term's head record holds the posting count and the newest postings (the tail); older postings are
// stored in blocks. A savepoint is the Raft index and position up to which the index is durable.
//
// The index has three layers. A Pebble database (the store) holds everything up to the last savepoint. Two in-memory
// overlays, similar to memtables, hold the rest: the frozen overlay is being committed, and the active overlay receives
// new events.
//
// # Guarantees
//
// When Commit returns nil, the frozen overlay, including its state machine records and rows, is durable together with
// the savepoint. After a crash, Open finds either the last committed savepoint or the one whose Commit was in progress.
// Later events exist only in memory and must be added again after a restart. A View is a consistent snapshot as of one
// position, unaffected by concurrent additions and commits.
//
// # Concurrency
//
// Only the Apply goroutine may call Add, AddAll, AddAppend, Put, Freeze, Lookup, Version and WarmVersions. A second
// goroutine may call Commit and Checkpoint, one at a time. The other methods of Index are safe for concurrent use.
package index

import (
	"errors"
	"fmt"
	"log/slog"
	"math"
	"math/bits"
	"sync"
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2/vfs"

	"cairn/event"
)

// Options configures Open.
type Options struct {
	FS  vfs.FS
	Dir string // created if missing, with its parents
	// CacheBytes limits Pebble's block cache and memtables; the memtables use up to half of it. Zero means 128 MiB. The
	// caches of stream versions, recent IDs and rows are sized from it, and need up to 70 % more.
	CacheBytes int64
	// LoadVersions preloads the versions of as many streams as fit into the cache in the background. Set it if
	// many versions will be looked up.
	LoadVersions bool
	// ReadOnly opens an existing index and writes nothing. No method that adds or writes may be
	// called.
	ReadOnly bool
	// OpenFiles limits the number of open sstables. Zero means 500.
	OpenFiles int
	Logger    *slog.Logger // nil disables logging
	// SeparateRows returns the key ranges that must not share new sstables with other rows, so that Purge can rewrite each of
	// them alone. It may be nil. Any goroutine may call it, and it must not call the index.
	SeparateRows func() []KeyRange
	// SpareBytes returns the disk space that a compaction may use. It may be nil, which means no limit. Any goroutine may call it.
	SpareBytes func() int64
	// OnError is called once, on the first storage failure. It may run on any goroutine while Pebble holds locks, so it
	// must not call the index. Afterwards no write is durable and the process must exit, because some of Pebble's
	// goroutines are blocked permanently.
	OnError func(error)
}

// limits holds thresholds that tests can lower.
type limits struct {
	spill     uint64 // a commit that reads a head record with this many inline postings moves them to a block
	block     uint64 // maximum number of postings per block
	readNew   uint64 // a commit that adds this many postings to a term reads its head record (see committer.unread)
	readShare uint64 // below readNew, each new posting triggers a head read with probability 1/readShare
	memTable  uint64 // Pebble memtable size in bytes

	versionSets uint64 // maximum number of sets in the stream version cache; a power of two
}

var defaultLimits = limits{spill: 512, block: 4096, readNew: 256, readShare: 4096, memTable: 16 << 20, versionSets: maxVersionSets}

// Savepoint identifies the last Raft entry and the last event that a commit includes.
type Savepoint struct {
	Index    uint64 // Raft index of the last applied entry
	Position uint64 // position of the last event
	Extra    []byte // opaque state machine data
}

// Head is a stream's version and its last event.
type Head struct {
	Version uint64 // 0 if the stream has no events
	Last    uint64 // position of its last event
}

// Index is the inverted index of one event log.
type Index struct {
	store  store
	limits limits
	views  atomic.Int64 // number of open views

	// mu guards the fields below and the contents of the active overlay. Apply holds the write lock for one append or
	// maxAddsLocked events at a time. Readers hold the read lock to look up an index term, but never during I/O.
	mu        sync.RWMutex
	active    *overlay
	frozen    *overlay // the overlay awaiting Commit, or nil
	committed *committed
	appendEnd uint64 // last position of the last fully added append
	closed    bool
	recent    recentIDs

	// open keeps Pebble from being closed while it is used without a View. Those users hold the read lock, and Close
	// takes the write lock. It is acquired before mu.
	open            sync.RWMutex
	versions        *versionCache        // nil until first used or loaded; this and the next two fields belong to the Apply goroutine
	loading         <-chan *versionCache // delivers the preloaded cache; nil if no load is pending
	pendingVersions map[string]uint64    // stream versions recorded while the cache is loading
	stop            chan struct{}        // closed by Close

	loaded     chan struct{} // closed when stream versions are preloaded, or immediately if preloading is off
	writing    chan struct{} // closed by the first Commit or WriteRows
	firstWrite sync.Once
	janitor    sync.WaitGroup
	counts     counters
	rowCache   rowCache
	rowGaps    rowGaps
}

// maxAddsLocked is the maximum number of events that AddAll adds before releasing the lock to readers.
const maxAddsLocked = 64

// Open opens the index in o.Dir, or creates one. It returns its savepoint, which is zero if nothing
// was ever committed.
func Open(o Options) (*Index, Savepoint, error) {
	lim := defaultLimits
	if o.CacheBytes > 0 {
		sets := max(minVersionSets, uint64(o.CacheBytes)/(defaultCacheBytes/maxVersionSets))
		lim.memTable = min(max(lim.memTable, uint64(o.CacheBytes)/8), 128<<20)
		lim.versionSets = 1 << (bits.Len64(sets) - 1) // rounds down to a power of two
	}
	return open(o, lim)
}

func open(o Options, lim limits) (*Index, Savepoint, error) {
	x := &Index{limits: lim, stop: make(chan struct{}), loaded: make(chan struct{}), writing: make(chan struct{})}
	x.store.logger = o.Logger
	if x.store.logger == nil {
		x.store.logger = slog.New(slog.DiscardHandler)
	}
	x.store.flushed = make(chan struct{}, 1)
	x.store.compacted = make(chan struct{}, 1)
	x.store.dead = make(chan struct{})
	x.store.stop = x.stop
	if err := x.store.open(&o, x.limits.memTable); err != nil {
		return nil, Savepoint{}, fmt.Errorf("open index %s: %w", o.Dir, err)
	}
	x.recent.size = int(x.store.cacheBytes / recentShare / recentBytes)
	x.rowCache.limitBytes = int(x.store.cacheBytes / rowCacheShare)
	sp, err := x.start(o.OnError)
	if err != nil {
		err = errors.Join(err, x.store.close())
		return nil, Savepoint{}, fmt.Errorf("open index %s: %w", o.Dir, err)
	}
	x.janitor.Go(x.dropIdleIterators)
	if o.LoadVersions {
		x.beginLoading()
	} else {
		close(x.loaded)
		x.startCompactions()
	}
	return x, sp, nil
}

func (x *Index) startCompactions() {
	if err := x.store.guard(func() error { x.store.compactions.start(); return nil }); err != nil {
		x.store.logger.Warn("the index is not compacted", "error", err)
	}
}

// start reads the stored savepoint and initializes the active overlay at the next position.
func (x *Index) start(onError func(error)) (sp Savepoint, err error) {
	x.committed, err = x.store.newCommitted(0)
	if err != nil {
		return sp, err
	}
	key := []byte{prefixSavepoint}
	value, ok, err := x.committed.get(key, nil)
	if err == nil && ok {
		sp, err = decodeSavepoint(key, value)
	}
	if err == nil {
		err = x.store.opened(onError)
	}
	if err != nil {
		return sp, errors.Join(err, x.committed.release())
	}
	x.committed.base = sp.Position
	x.active = newOverlay(sp.Position + 1)
	x.appendEnd = sp.Position
	return sp, nil
}

// dropIdleIterators closes pooled iterators after each flush or compaction, because they would pin obsolete memtables
// and sstables. It runs until Close.
func (x *Index) dropIdleIterators() {
	for {
		select {
		case <-x.stop:
			return
		case <-x.store.flushed:
		}
		x.mu.RLock()
		committed := x.committed
		x.mu.RUnlock()
		if err := x.store.guard(committed.dropIdle); err != nil {
			x.store.fail(fmt.Errorf("close iterator: %w", err))
		}
	}
}

// Add indexes an accepted event, which must have the next position. The event is immediately visible to new views at or
// after that position.
func (x *Index) Add(e *event.Event) {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.gatherLocked(e)
	x.active.post()
	x.appendEnd = e.Position
}

// AddAll is like calling Add for each event, but takes the lock once per batch.
func (x *Index) AddAll(events []event.Event) {
	for len(events) > 0 {
		n := min(len(events), maxAddsLocked)
		x.addBatch(events[:n], n == len(events))
		events = events[n:]
	}
}

func (x *Index) addBatch(events []event.Event, last bool) {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.addLocked(events)
	if last {
		x.appendEnd = x.active.through()
	}
}

func (x *Index) addLocked(events []event.Event) {
	for i := range events {
		x.gatherLocked(&events[i])
	}
	x.active.post()
}

func (x *Index) gatherLocked(e *event.Event) {
	if want := x.active.through() + 1; e.Position != want {
		panic(fmt.Sprintf("index: added position %d, not %d", e.Position, want))
	}
	x.active.gather(e)
	x.recent.add(e)
	if x.versions != nil || x.loading != nil {
		x.noteVersion(e.Stream, e.Version)
	}
}

// Put stores a state machine record, replacing any earlier value of the key. It is committed together with the events
// added before the next Freeze.
func (x *Index) Put(key, value []byte) {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.active.put(key, value)
}

// OverlayBytes returns the approximate memory used by the changes since the last Freeze.
func (x *Index) OverlayBytes() int64 {
	x.mu.RLock()
	defer x.mu.RUnlock()
	return x.active.size()
}

// OverlayEvents returns the number of events added since the last Freeze.
func (x *Index) OverlayEvents() uint64 {
	x.mu.RLock()
	defer x.mu.RUnlock()
	return x.active.events
}

// Freeze sets aside everything added since the last Freeze for the next Commit, in constant time. It panics if the
// previously frozen overlay has not been committed.
func (x *Index) Freeze() {
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.frozen != nil {
		panic("index: Freeze before the frozen overlay is committed")
	}
	x.frozen = x.active
	x.active = newOverlay(x.active.through() + 1)
}

func (x *Index) isClosed() bool {
	x.mu.RLock()
	defer x.mu.RUnlock()
	return x.closed
}

// latest returns a view of everything added.
func (x *Index) latest() *View { return x.View(math.MaxUint64) }

// Version returns the current version of a stream, 0 if it has no event.
func (x *Index) Version(stream string) (uint64, error) {
	if version, ok := x.knownVersion(stream); ok {
		return version, nil
	}
	v := x.latest()
	defer v.Close()
	version, err := v.Version(stream)
	if err == nil {
		x.noteVersion(stream, version)
	}
	return version, err
}

// Loaded returns a channel that is closed when the preload requested by Options.LoadVersions has finished. Until then,
// most stream version lookups are slower.
func (x *Index) Loaded() <-chan struct{} { return x.loaded }

// Conflict returns the position of the first event after the given position that matches q. An empty query matches
// every event outside the system ('$') streams. If after is at or beyond the last savepoint, Conflict does not read
// from Pebble.
func (x *Index) Conflict(q event.Query, after uint64) (position uint64, ok bool, err error) {
	v := x.latest()
	defer v.Close()
	return v.Conflict(q, after)
}

// Close closes the index and discards uncommitted changes. If any view is still open, it returns an error and leaves
// the index open. It must not run concurrently with Commit or Checkpoint.
func (x *Index) Close() error {
	x.open.Lock()
	defer x.open.Unlock()
	x.versions = nil
	x.loading = nil
	x.pendingVersions = nil
	x.mu.Lock()
	if x.closed {
		x.mu.Unlock()
		return nil
	}
	if n := x.views.Load(); n > 0 {
		x.mu.Unlock()
		return fmt.Errorf("close index: %d views are open", n)
	}
	x.closed = true
	x.mu.Unlock()
	close(x.stop)
	x.janitor.Wait()
	if err := errors.Join(x.committed.release(), x.store.close()); err != nil {
		return fmt.Errorf("close index: %w", err)
	}
	return nil
}

package eventlog

import (
	"cmp"
	"errors"
	"fmt"
	"hash"
	"log/slog"
	"slices"
	"sort"
	"sync"
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2/vfs"

	"cairn/internal/sleep"
)

// Options configures Open.
type Options struct {
	FS  vfs.FS
	Dir string // the directory of the segments; created if it is missing
	// Through is the savepoint position: the last position known to be durable. Events up to it must be intact; later
	// ones need not be. It must be the last position of a frame.
	Through uint64
	// Flush is the number of written bytes that triggers a background sync, which keeps Sync calls short. Zero means 4
	// MiB, and a negative value disables background syncs.
	Flush  int64
	Logger *slog.Logger // nil disables logging
	// OnError, if not nil, is called once from the background goroutine when a background sync fails. It must not call
	// Close.
	OnError func(error)
	// SmallBlocks reports whether segments may be compressed in small blocks, which binaries older than
	// event.ClusterVersionSmallBlocks cannot read. It must be safe for concurrent use. If it is nil, only large blocks
	// are used.
	SmallBlocks func() bool
	// LZ4 is like SmallBlocks for the codec that requires event.ClusterVersionLZ4.
	LZ4 func() bool
	// OpenFiles is the maximum number of idle segment files kept open. Zero means 256.
	OpenFiles int
}

const defaultFlush = 4 << 20

// Log is an event log. See the package documentation for the concurrency rules.
type Log struct {
	options Options
	logger  *slog.Logger
	dir     directory
	handles *handles
	flusher *flusher

	// last is the highest readable position. It advances only after segments has been updated under mu, so a reader can
	// find every event up to the value it loaded.
	last     atomic.Uint64
	identity atomic.Pointer[segmentHeader] // log ID and segment size, with base 0; nil until the log is created
	failed   atomic.Pointer[error]         // first write or sync error
	closed   atomic.Bool

	// mu guards the segments slice and the fields of each segment.
	mu       sync.RWMutex
	segments []*segment // ascending, without gaps; only the last may be unsealed

	// These fields need no lock: only Open, Cut, Create and Append write them, and those calls are serialized.
	tailIndex uint64
	applied   uint64    // last position before the first missing or torn frame; may exceed the savepoint
	todo      *cut      // pending recovery work; nil once Cut has run
	active    *segment  // the unsealed segment that receives appends, or nil; added to segments with its first frame
	file      vfs.File  // write handle of the active segment
	hash      hash.Hash // running hash of the active segment, stored in its footer
	times     int64     // time of the last frame
	footer    []byte    // reusable buffer for encoding footers

	// syncMu is held while files are synced.
	syncMu    sleep.Mutex
	dirSynced uint64        // value of created at the last directory sync; guarded by syncMu
	created   atomic.Uint64 // number of segment files created since Open

	hashed   hashed
	suspects sync.Map // the keys are the names of segments in which a read has found corruption

	hidden         atomic.Pointer[Erased] // selects the payloads that reads omit; set by Hide
	progressAtOpen *wipeProgress          // payloads that a crash left partially overwritten; set by Open
	wipeProgressMu sync.Mutex             // serializes writes of the ERASED file
	wipeProgress   wipeProgress           // contents of the ERASED file; guarded by wipeProgressMu

	rewrites rewrites // held while files of sealed segments are changed or replaced
	block    int64    // compression block size forced by tests; 0 lets packer.choose decide

	unsynced atomic.Int64
	bytes    atomic.Int64
	saved    atomic.Int64 // bytes saved by compression
	rolls    atomic.Uint64
	syncs    atomic.Uint64
}

// Open opens and verifies the log in o.Dir. It checks only the headers and footers of segments before the one that
// contains o.Through, and every frame from that segment on. It modifies nothing, except that it creates a missing
// directory.
//
// Open returns a *CorruptError if it finds corruption at or before o.Through, or if the log ends earlier. Events up to
// o.Through are readable immediately. Later events are not visible, and Cut removes them.
func Open(o Options) (*Log, error) {
	l := &Log{options: o, logger: o.Logger}
	if l.logger == nil {
		l.logger = slog.New(slog.DiscardHandler)
	}
	if o.FS == nil || o.Dir == "" {
		return nil, errors.New("open event log: no file system or directory given")
	}
	var err error
	if l.dir, err = openDirectory(Unpacked(o.FS), o.Dir); err != nil {
		return nil, fmt.Errorf("open event log: %w", err)
	}
	l.handles = newHandles(l.dir, cmp.Or(o.OpenFiles, idleHandles))
	if err := l.recover(); err != nil {
		return nil, fmt.Errorf("open event log: %w", err)
	}
	l.last.Store(o.Through)
	return l, nil
}

// OpenApplied opens the log of a stopped node for reading. Unlike Open, it also exposes the applied events after
// o.Through, up to the first missing or torn frame.
func OpenApplied(o Options) (*Log, error) {
	savepoint := o.Through
	l, err := Open(o)
	if err != nil || l.applied == savepoint {
		return l, err
	}
	bases, _, err := l.dir.list()
	if err = errors.Join(err, l.Close()); err != nil {
		return nil, err
	}
	o.Through = l.applied
	for {
		l, err = Open(o)
		if !isCorrupt(err) || o.Through == savepoint {
			return l, err
		}
		// A power failure can persist a segment's frames but lose the previous segment's footer. Retry without the last
		// segment.
		n, _ := slices.BinarySearch(bases, o.Through+1)
		o.Through = max(savepoint, bases[n-1]-1)
	}
}

// TailIndex returns the highest Raft index of the intact frames that Open found after
// Options.Through, 0 if there were none. Cut does not change it.
func (l *Log) TailIndex() uint64 { return l.tailIndex }

// Identity returns the current log id and the segment size; ok is false for an empty log that was
// not created.
func (l *Log) Identity() (id LogID, segmentSize int64, ok bool) {
	h := l.identity.Load()
	if h == nil {
		return LogID{}, 0, false
	}
	return h.logID, h.segmentSize, true
}

// Last returns the position of the last event that can be read, 0 if there is
// none.
func (l *Log) Last() uint64 { return l.last.Load() }

// Unsynced returns how many appended bytes are not known to be durable.
func (l *Log) Unsynced() int64 { return l.unsynced.Load() }

// Stats holds the log's metrics.
type Stats struct {
	Segments int
	Bytes    int64  // total uncompressed size of all segments
	Saved    int64  // bytes saved by compressing segments
	Rolls    uint64 // segments sealed since Open
	Syncs    uint64 // files synced since Open, in Sync and in the background
}

// Stats returns the current metrics.
func (l *Log) Stats() Stats {
	l.mu.RLock()
	n := len(l.segments)
	l.mu.RUnlock()
	return Stats{Segments: n, Bytes: l.bytes.Load(), Saved: l.saved.Load(), Rolls: l.rolls.Load(), Syncs: l.syncs.Load()}
}

// findLocked returns the segment that contains position, or nil. The caller must hold l.mu.
func (l *Log) findLocked(position uint64) *segment {
	i := sort.Search(len(l.segments), func(i int) bool { return l.segments[i].base > position })
	if i == 0 || !l.segments[i-1].has(position) {
		return nil
	}
	return l.segments[i-1]
}

// writable returns an error if the log is closed or an earlier write or sync failed.
func (l *Log) writable() error {
	if l.closed.Load() {
		return ErrClosed
	}
	if cause := l.failed.Load(); cause != nil {
		return fmt.Errorf("%w: %w", ErrPoisoned, *cause)
	}
	return nil
}

// Poisoned reports whether a write or sync has failed, in which case the log rejects further writes.
func (l *Log) Poisoned() bool { return l.failed.Load() != nil }

// poison makes the log reject all further writes, records the first cause, and returns err.
func (l *Log) poison(err error) error {
	l.failed.CompareAndSwap(nil, &err)
	return err
}

// Close stops the background goroutine and closes all files. It does not sync: call Sync first. No
// Append may be running; later reads return ErrClosed.
func (l *Log) Close() error {
	if l.closed.Swap(true) {
		return nil
	}
	if l.flusher != nil {
		l.flusher.stop()
	}
	l.syncMu.Lock()
	defer l.syncMu.Unlock()
	var err error
	if l.file != nil {
		err = l.file.Close()
		l.file = nil
	}
	l.handles.close()
	if l.active != nil { // the active segment is not in l.segments if its first write failed
		l.unpin(l.active)
	}
	l.mu.RLock()
	segments := l.segments
	l.mu.RUnlock()
	for _, s := range segments {
		l.unpin(s)
	}
	return err
}

// unpin releases the handle that keeps an unsynced segment open. The caller must hold l.syncMu, but not l.mu.
func (l *Log) unpin(s *segment) {
	if s.pin != nil {
		l.handles.release(s.pin)
		l.mu.Lock() // readers copy whole segments under this lock
		s.pin = nil
		l.mu.Unlock()
	}
}

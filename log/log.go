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
)

// Options of Open.
type Options struct {
	FS  vfs.FS
	Dir string // the directory of the segments; created if it is missing
	// Through is the position of the savepoint. Events up to it must be intact; later ones need not
	// be. It must be the last position of a frame.
	Through uint64
	// Flush is after how many bytes a background goroutine syncs the active segment, so that Sync
	// has little left to do. 0 = 4 MiB, < 0 = never.
	Flush  int64
	Logger *slog.Logger // nil = none
	// OnError is called once, on a goroutine of the log, when that background sync fails. It must
	// not call Close. nil = nothing.
	OnError func(error)
	// SmallBlocks reports whether segments may be packed in small blocks, which programs before
	// event.ClusterVersionSmallBlocks can't read. Any goroutine may call it. nil = never.
	SmallBlocks func() bool
	// OpenFiles is how many segments stay open while nobody reads them. 0 = 256.
	OpenFiles int
}

const defaultFlush = 4 << 20

// Log is an event log. The package comment says which calls may run concurrently.
type Log struct {
	options Options
	logger  *slog.Logger
	dir     directory
	handles *handles
	flusher *flusher

	// last is the last position that can be read. It is raised after mu is released with the events
	// up to it in place, so a reader that has loaded it finds them.
	last     atomic.Uint64
	identity atomic.Pointer[segmentHeader] // base is 0; nil = not created
	failed   atomic.Pointer[error]         // the first error of writing
	closed   atomic.Bool

	// mu guards the list and the fields of its segments.
	mu       sync.RWMutex
	segments []*segment // ascending, without gaps; only the last may be unsealed

	// Only Open, Cut, Create and Append write these, hence one goroutine at a time.
	tailIndex uint64
	applied   uint64    // last position before the first missing or torn frame, also after the savepoint
	todo      *cut      // what Cut must do; nil when it is done
	active    *segment  // the last of segments unless that is sealed, or a new one without a frame
	file      vfs.File  // of active, for writing
	hash      hash.Hash // of active, for its footer
	times     int64     // time of the last frame
	footer    []byte    // buffer

	// syncMu is held while files are synced.
	syncMu    syncLock
	dirSynced uint64        // how many of the created files are durable in the directory; guarded by syncMu
	created   atomic.Uint64 // files created

	hashed hashed

	hidden atomic.Pointer[Erased] // set by Hide
	torn   *wiping                // payloads that a crash left half overwritten; set by Open
	wipes  sync.Mutex             // held while ERASED is written
	noted  wiping                 // under wipes: the contents of ERASED

	rewrites rewrites // held while files of sealed segments are changed or replaced
	block    int64    // see packer.choose; 0, except in tests

	unsynced atomic.Int64
	bytes    atomic.Int64
	saved    atomic.Int64 // bytes that packing frees
	rolls    atomic.Uint64
	syncs    atomic.Uint64
}

// Open opens the log in o.Dir and checks it: of segments before the one with o.Through only headers
// and footers, of the others every frame. It changes nothing, except that it creates the directory.
// Damage at or before o.Through, or a log that ends before it, is a *CorruptError. Events up to
// o.Through can be read at once. Later ones stay invisible, and Cut removes them.
func Open(o Options) (*Log, error) {
	l := &Log{options: o, logger: o.Logger, syncMu: make(syncLock, 1), rewrites: rewrites{files: make(syncLock, 1)}}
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

// OpenApplied opens the log of a stopped node for reading, with all events that the node had
// applied as far as they are on disk: up to o.Through, and after that up to the first frame that is
// missing or torn.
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
		// A power failure may have left the frames of a file, but not the footer of the file
		// before.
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

// Stats are figures for metrics.
type Stats struct {
	Segments int
	Bytes    int64  // of all segments
	Saved    int64  // of these, the bytes that take no space, because segments are packed
	Rolls    uint64 // segments sealed since Open
	Syncs    uint64 // files synced since Open, in Sync and in the background
}

// Stats returns the figures as they are now.
func (l *Log) Stats() Stats {
	l.mu.RLock()
	n := len(l.segments)
	l.mu.RUnlock()
	return Stats{Segments: n, Bytes: l.bytes.Load(), Saved: l.saved.Load(), Rolls: l.rolls.Load(), Syncs: l.syncs.Load()}
}

// findLocked returns the segment with the event at position. l.mu is held.
func (l *Log) findLocked(position uint64) *segment {
	i := sort.Search(len(l.segments), func(i int) bool { return l.segments[i].base > position })
	if i == 0 || !l.segments[i-1].has(position) {
		return nil
	}
	return l.segments[i-1]
}

// writable returns why nothing can be written, or nil.
func (l *Log) writable() error {
	if l.closed.Load() {
		return ErrClosed
	}
	if cause := l.failed.Load(); cause != nil {
		return fmt.Errorf("%w: %w", ErrPoisoned, *cause)
	}
	return nil
}

// Poisoned reports whether a write or sync has failed, after which nothing is written.
func (l *Log) Poisoned() bool { return l.failed.Load() != nil }

// poison stops all writing because of err, and returns err.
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
	if l.active != nil { // it is not in segments if its first write failed
		l.unpin(l.active)
	}
	l.mu.RLock()
	defer l.mu.RUnlock()
	for _, s := range l.segments {
		l.unpin(s)
	}
	return err
}

// unpin allows the file of a segment to be closed. l.syncMu is held.
func (l *Log) unpin(s *segment) {
	if s.pin != nil {
		l.handles.release(s.pin)
		s.pin = nil
	}
}

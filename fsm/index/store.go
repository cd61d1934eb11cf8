package index

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/bloom"
	"github.com/cockroachdb/pebble/v2/vfs"

	"cairn/internal/sleep"
)

// formatMajorVersion is Pebble's on-disk format version. Raising it requires a new cluster version, because older
// binaries cannot open a newer format. V6 is the first with a checksum in the sstable footer. It includes WAL sync
// chunks, which distinguish a corrupt WAL from a torn tail.
const formatMajorVersion = pebble.FormatTableFormatV6

const (
	defaultCacheBytes = 128 << 20
	// stopWrites is the number of unflushed memtables at which WriteRows stalls.
	stopWrites = 4
	// l0Threshold lets L0 grow to 8 sublevels before it is compacted, compared with two at Pebble's default of 4.
	// Index terms are spread over the whole key space, so each L0 compaction rewrites the entire level below. But each
	// sublevel adds a few microseconds to every lookup, even if its Bloom filter rules the key out.
	l0Threshold  = 16
	l0StopWrites = 128 // commits stall at this many L0 sublevels
	// baseBytes is Pebble's LBaseMaxBytes: the database size at which a level is added between L0 and the last level,
	// and that level's size. Each L0 compaction rewrites this level and merges its overflow into part of the last
	// level. Until the last level is much larger, rewriting it directly is cheaper.
	baseBytes  = 512 << 20
	blockBytes = 8 << 10
	openFiles  = 500
	syncBytes  = 512 << 10 // data is synced in pieces of this size, so that the last fsync is short
	filterBits = 10
	// manifestBytes is minimal so that Pebble rotates its MANIFEST as early as it can, after as many entries as there
	// are sstables. An old MANIFEST contains keys of deleted sstables, so purge must be able to replace it.
	manifestBytes = 1
	// retryPause slows down Pebble, which otherwise retries a failed flush without a pause for as
	// long as the process lives.
	retryPause = 20 * time.Millisecond
)

// store wraps the Pebble database and tracks whether it has failed.
type store struct {
	db      any // *pebble.DB; see opaque.go
	fs      vfs.FS
	dir     string
	options any // *pebble.Options
	logger  *slog.Logger
	stalls  atomic.Uint64
	above   atomic.Int64    // number of L0 sublevels at the last commit
	waiting atomic.Int64    // number of writers waiting for a compaction
	stop    <-chan struct{} // closed when Index.Close begins shutting down
	// separateRows is Options.SeparateRows.
	separateRows func() []KeyRange
	isOpen       atomic.Bool // pebble.Open has returned
	// onCompactionWrite is called for each write of a compaction while Purge runs, and is nil otherwise.
	onCompactionWrite atomic.Pointer[func()]
	// spareBytes is Options.SpareBytes.
	spareBytes func() int64
	// purges is the number of running calls of Purge and CompactDropped.
	purges atomic.Int32
	// isFreeingSpace is set while CompactDropped runs.
	isFreeingSpace atomic.Bool
	// isPurgingTables is the lock of lockTables.
	isPurgingTables atomic.Bool
	// hasUnflushedDrop is true if the tombstone of a DropRows may be in no table yet.
	hasUnflushedDrop atomic.Bool
	// urgent is the function passed to HurryWhile, or nil.
	urgent atomic.Pointer[func() bool]
	// wroteRows is true if the WAL may contain unsynced rows.
	wroteRows atomic.Bool
	// rowWritesBegun and rowWritesEnded count direct writes of rows, which invalidate pooled iterators.
	rowWritesBegun, rowWritesEnded atomic.Uint64
	cacheBytes                     int64

	temporaries atomic.Uint64 // number of temporary files created since Open
	// ingesting excludes IngestRows from a checkpoint. Pebble lists the sstables before it copies the WAL, so the checkpoint could
	// otherwise lack ingested rows, but include the later writes that build on them.
	ingesting sleep.Mutex

	synced      syncedLogs
	compactions compactions
	jobs        jobs
	manifests   atomic.Uint64 // number of MANIFEST files created since Open

	// flushed is signaled after each flush or compaction, so that idle iterators, which pin obsolete sstables, get
	// closed (see committed.dropIdle). epoch counts these events.
	flushed chan struct{}
	// compacted is signaled after each compaction, to wake awaitCompaction.
	compacted chan struct{}
	epoch     atomic.Uint64

	failure atomic.Pointer[error]
	dead    chan struct{} // closed when failure is set

	mu      sync.Mutex  // guards onError
	onError func(error) // called by fail; nil until Open has succeeded
}

// fail records the first failure. From then on nothing may be reported as durable. It may be called
// while Pebble holds locks.
func (s *store) fail(err error) {
	if !s.failure.CompareAndSwap(nil, &err) {
		return
	}
	close(s.dead)
	s.mu.Lock()
	onError := s.onError
	s.mu.Unlock()
	if onError != nil {
		onError(err)
	}
}

// failed returns the failure that stopped the store, or nil.
func (s *store) failed() error {
	if p := s.failure.Load(); p != nil {
		return *p
	}
	return nil
}

// opened installs the failure callback. If a failure has already occurred, it returns that error for Open to report.
func (s *store) opened(onError func(error)) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if err := s.failed(); err != nil {
		return err
	}
	s.onError = onError
	return nil
}

// open opens or creates the database.
func (s *store) open(opts *Options, memTable uint64) error {
	if err := s.synced.check(opts.FS, opts.Dir); err != nil {
		return err
	}
	s.cacheBytes = cmp.Or(opts.CacheBytes, defaultCacheBytes)
	cache := pebble.NewCache(s.cacheBytes)
	defer cache.Unref()
	o := &pebble.Options{
		FS:                          newGuardedFS(opts.FS, opts.Dir, s),
		Cache:                       cache,
		FormatMajorVersion:          formatMajorVersion,
		Merger:                      headMerger,
		ReadOnly:                    opts.ReadOnly,
		MemTableSize:                memTable,
		MemTableStopWritesThreshold: stopWrites,
		L0CompactionThreshold:       l0Threshold,
		L0StopWritesThreshold:       l0StopWrites,
		MaxManifestFileSize:         manifestBytes,
		LBaseMaxBytes:               baseBytes,
		MaxOpenFiles:                cmp.Or(opts.OpenFiles, openFiles),
		BytesPerSync:                syncBytes,
		WALBytesPerSync:             syncBytes,
		Logger:                      pebbleLogger{s},
		EventListener: &pebble.EventListener{
			BackgroundError: func(err error) {
				if !errors.Is(err, pebble.ErrCancelledCompaction) && !errors.Is(err, errNoSpace) {
					s.fail(fmt.Errorf("pebble: background: %w", err))
					time.Sleep(retryPause)
				}
			},
			DataCorruption: func(info pebble.DataCorruptionInfo) {
				s.fail(fmt.Errorf("%w: %s: %v", pebble.ErrCorruption, info.Path, info.Details))
			},
			ManifestCreated: func(pebble.ManifestCreateInfo) { s.manifests.Add(1) },
			FlushEnd:        func(pebble.FlushInfo) { s.noteFlushed() },
			CompactionBegin: s.jobs.begin,
			TableCreated:    s.jobs.noteOutput,
			CompactionEnd:   s.noteCompacted,
			WriteStallBegin: func(pebble.WriteStallBeginInfo) { s.stalled() },
			WriteStallEnd:   func() { s.waiting.Add(-1) },
		},
	}
	o.Experimental.CompactionScheduler = &s.compactions
	s.separateRows = opts.SeparateRows
	s.spareBytes = opts.SpareBytes
	o.Experimental.SpanPolicyFunc = func(first []byte) (pebble.SpanPolicy, []byte, error) {
		return pebble.SpanPolicy{}, s.tableEnd(first), nil
	}
	for i := range o.Levels {
		o.Levels[i].BlockSize = blockBytes
		o.Levels[i].FilterPolicy = bloom.FilterPolicy(filterBits)
		o.Levels[i].FilterType = pebble.TableFilter
	}
	o.EnsureDefaults()
	s.fs = opts.FS
	s.dir = opts.Dir
	s.options = o
	return s.guard(func() (err error) {
		s.db, err = pebble.Open(opts.Dir, o)
		s.isOpen.Store(true)
		return err
	})
}

// checkpoint creates a Pebble checkpoint. Pebble copies only the MANIFEST data written since Open, so if it has written
// none, checkpoint first forces a flush to avoid an empty MANIFEST.
func (s *store) checkpoint(dir string) error {
	s.ingesting.Lock()
	defer s.ingesting.Unlock()
	return s.guard(func() error {
		if s.manifests.Load() == 0 {
			if err := dbOf(s).Flush(); err != nil {
				return err
			}
		}
		return dbOf(s).Checkpoint(dir, pebble.WithFlushedWAL())
	})
}

func (s *store) noteCompacted(info pebble.CompactionInfo) {
	s.jobs.end(info)
	s.noteFlushed()
	select {
	case s.compacted <- struct{}{}:
	default:
	}
}

func (s *store) noteFlushed() {
	s.epoch.Add(1)
	select {
	case s.flushed <- struct{}{}:
	default:
	}
}

// guard runs a Pebble call that may write in a separate goroutine. It returns when the call returns or the store fails.
// After a failure, guardedFS may block the call permanently, so its goroutine is deliberately leaked.
func (s *store) guard(call func() error) error {
	done := make(chan error, 1)
	go func() {
		var err error
		defer func() {
			if r := recover(); r != nil {
				s.fail(fmt.Errorf("pebble: panic: %v", r))
				return
			}
			done <- err
		}()
		err = call()
	}()
	var err error
	select {
	case err = <-done:
	case <-s.dead:
	}
	if failed := s.failed(); failed != nil {
		return failed
	}
	return err
}

// pebbleLogger forwards Pebble's error messages to the logger and turns fatal errors into a store failure.
type pebbleLogger struct{ s *store }

func (l pebbleLogger) Infof(string, ...any) {}

func (l pebbleLogger) Errorf(format string, args ...any) {
	l.s.logger.Warn("pebble", "message", fmt.Sprintf(format, args...))
}

// Fatalf must not return: Pebble would continue, and could delete files that its MANIFEST doesn't
// list.
func (l pebbleLogger) Fatalf(format string, args ...any) {
	l.s.fail(fmt.Errorf(format, args...))
	blockForever()
}

// close closes the database. After a failure it does nothing, because Pebble goroutines may be permanently blocked
// while holding locks.
func (s *store) close() error {
	if s.failed() != nil {
		return nil
	}
	return s.guard(func() error {
		err := dbOf(s).Close()
		s.wrote("close", syncedFile, s.synced.close())
		return err
	})
}

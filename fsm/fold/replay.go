package fold

import (
	"cmp"
	"errors"
	"math"
	"runtime"
	"sync"
	"sync/atomic"
	"time"

	"cairn/fsm/index"
	"cairn/fsm/projection"
	"cairn/internal/extsort"
	eventlog "cairn/log"
)

// Replay applies a long range of the log to several generations. It stores the same records as Append would, but in another order:
// a row depends only on its own events, so it can receive all of them in succession.
//
// It works through the log in windows, each of which has three stages that use all cores:
//
//  1. Scan (replayscan.go). Workers read chunks of the log once for all generations. For each row of an event, they produce an
//     item with the fields that the rules read. The items are sorted by row key and position.
//  2. Fold (replayrows.go). Workers take one row at a time, apply its items, and produce its records, which are sorted too.
//  3. Store (replaystore.go). The records and the generations' cursors are stored atomically.
//
// A window thus reads and writes each row and index entry at most once. Both sorts spill to temporary files, so the rows need not
// fit into memory. An interrupted window stores nothing, and the next one starts at the cursors.
//
// The functions in its fields are called concurrently.
type Replay struct {
	Catalog *projection.Catalog
	Targets []Target
	// Open returns the events in the position range (after, through]. It may omit those that no target matches.
	Open   func(after, through uint64) (*Chunk, error)
	Limits ReplayLimits
	// ScanShare is the share of the scan in the time of a window, by which Progress weighs the stages. Each stored window sets it
	// for the next one. Zero means that it is unknown.
	ScanShare float64

	Large    *LargeRows                 // is notified of changed rows; may be nil
	Stop     func() error               // called before each event; an error aborts the window
	Rest     func(worked time.Duration) // lets a worker sleep after about each restEvery of work; may be nil
	Progress func(position uint64)      // receives the position that is equivalent to the work so far; may be nil
}

// Target is a generation in a Replay.
type Target struct {
	*projection.Generation
	Folded uint64    // position up to which its rows are folded
	Table  *RowTable // set only for Fill, which computes the rows of that table, and no other records
}

// wants reports whether a row is computed. A table's range changes only after the scan, so no lock is needed.
func (t *Target) wants(key string) bool { return t.Table == nil || t.Table.Covers(key) }

// Chunk is a range of the log. Each has its own Resolver, because payloads may be wiped during a long window.
type Chunk struct {
	Resolver
	Events eventSource // must return erased payloads that are still stored
	Log    DeletionReader
	Close  func()
}

// ChunksOf returns a Replay.Open that reads all events of a log whose removals do not change.
func ChunksOf(log *eventlog.Log, r Resolver) func(after, through uint64) (*Chunk, error) {
	return func(after, _ uint64) (*Chunk, error) {
		events := log.ScanStored(after + 1).Serial()
		return &Chunk{Resolver: r, Events: events, Log: log, Close: events.Close}, nil
	}
}

// ReplayLimits bound the resources of a Replay. They do not affect its results. Zero selects the default.
type ReplayLimits struct {
	Workers        int    // default: the number of cores, up to 16
	ChunkPositions uint64 // positions that a worker reads in succession; default: 16,384
	FirstWindow    uint64 // positions in the first window; default: about a million
	WindowBytes    int64  // size of the items at which a window ends early; default: 1 GiB
	MemoryBytes    int64  // size of the items that stay in memory; other buffers total up to about as much again; default: 32 MiB

	// WindowTime is how long a window should take. Longer windows write each row less often. Shorter ones lose less work in a
	// restart, and delay the wipe of an erasure less. The default is 20 seconds.
	WindowTime time.Duration
}

// WithDefaults replaces the limits that are zero.
func (l ReplayLimits) WithDefaults() ReplayLimits {
	return ReplayLimits{
		Workers:        cmp.Or(l.Workers, min(runtime.NumCPU(), runtime.GOMAXPROCS(0), 16)),
		ChunkPositions: cmp.Or(l.ChunkPositions, 1<<14),
		FirstWindow:    cmp.Or(l.FirstWindow, 1<<20),
		WindowBytes:    cmp.Or(l.WindowBytes, 1<<30),
		MemoryBytes:    cmp.Or(l.MemoryBytes, 32<<20),
		WindowTime:     cmp.Or(l.WindowTime, 20*time.Second),
	}
}

const (
	// windowGrowth limits the size of a window as a multiple of the previous one, whose events may have been cheaper.
	windowGrowth = 16
	// diskShare is the free disk space divided by the size of the items, or of the records, that a window may spill.
	diskShare = 16
)

// NextWindow returns the number of positions for the window after one of the given size and duration.
func (l ReplayLimits) NextWindow(positions uint64, took time.Duration) uint64 {
	factor := min(l.WithDefaults().WindowTime.Seconds()/took.Seconds(), windowGrowth)
	return uint64(math.Ceil(float64(positions) * factor))
}

// Folded returns the position up to which all targets are folded.
func (r *Replay) Folded() uint64 {
	least := uint64(math.MaxUint64)
	for _, t := range r.Targets {
		least = min(least, t.Folded)
	}
	return least
}

// CatchUp brings generations that have no readers from their stored cursors to position through. It sets r.Targets, and calls
// stored after each window.
func (r *Replay) CatchUp(store *index.Index, all []*projection.Generation, through uint64, stored func(position uint64)) error {
	r.Targets = nil
	for _, g := range all {
		cursor, err := StoredCursor(store, g)
		if err != nil {
			return err
		}
		r.Targets = append(r.Targets, Target{Generation: g, Folded: cursor})
	}
	size := r.Limits.WithDefaults().FirstWindow
	for from := r.Folded(); from < through; from = r.Folded() {
		begun := time.Now()
		if err := r.Window(store, min(through, from+size)); err != nil {
			return err
		}
		size = r.Limits.NextWindow(r.Folded()-from, time.Since(begun))
		stored(r.Folded())
	}
	return nil
}

// Window folds the events up to position through, which must exceed r.Folded, and advances r.Targets. It may end earlier, at a
// position that BatchEnd allows.
func (r *Replay) Window(store *index.Index, through uint64) error {
	maxPositions := through - r.Folded()
	for {
		w := r.newStoredWindow(store, through, maxPositions)
		if err := w.run(store); !errors.Is(err, errOversized) {
			return err
		}
		maxPositions = w.positions() / shrinkFactor
	}
}

// errOversized aborts a window whose rules turn out to need too much time or disk space. The scan cannot foresee that.
var errOversized = errors.New("the window is too large")

const shrinkFactor = 8

// newStoredWindow returns a window that spills to the disk of store.
func (r *Replay) newStoredWindow(store *index.Index, through, maxPositions uint64) *window {
	createFile := func() (extsort.File, error) {
		file, err := store.CreateTemporary()
		if err != nil {
			return nil, err
		}
		return file, nil
	}
	w := r.newWindow(through, createFile)
	w.maxPositions = maxPositions
	w.maxSpill = max(store.FreeBytes()/diskShare, w.limits.MemoryBytes/4)
	w.limits.WindowBytes = min(w.limits.WindowBytes, w.maxSpill)
	w.records = w.newSorter(len(r.Targets)*keyRanges, w.limits.MemoryBytes/2, createFile)
	return w
}

// run performs the three stages, and deletes the temporary files.
func (w *window) run(store *index.Index) (err error) {
	defer func() { err = errors.Join(err, w.items.Close(), w.records.Close()) }()

	if err := w.scan(); err != nil {
		return err
	}
	w.scanEnded = time.Now()
	if err := w.foldRecords(store); err != nil {
		return err
	}
	if err := w.items.Close(); err != nil {
		return err
	}
	if err := w.store(store); err != nil {
		return err
	}
	w.advanceTargets()
	if took := time.Since(w.begun); took > 0 {
		w.ScanShare = w.scanEnded.Sub(w.begun).Seconds() / took.Seconds()
	}
	return nil
}

// window is the state that the workers of one window share.
type window struct {
	*Replay
	limits  ReplayLimits
	from    uint64
	through atomic.Uint64 // decreases if the window fills up; items after it are ignored

	begun        time.Time
	scanEnded    time.Time
	maxPositions uint64 // the window is full after this many
	maxSpill     int64  // limit for the size of its records

	// items has one section for each worker and target. A row's key determines the worker.
	items   *extsort.Sorter
	records *extsort.Sorter // see keyRanges; nil if the targets have tables

	mu           sync.Mutex            // guards decoded, and changes of through, during the scan
	decoded      []*projection.Decoded // the events that are too large for items
	decodedBytes atomic.Int64

	scannedPositions, scannedItems, foldedItems atomic.Uint64
	sectionItems                                []uint64 // number of items in each section; set by the scan
}

func (r *Replay) newWindow(through uint64, createFile func() (extsort.File, error)) *window {
	w := &window{Replay: r, limits: r.Limits.WithDefaults(), from: r.Folded(), begun: time.Now(), maxPositions: through}
	w.through.Store(through)
	w.items = w.newSorter(len(r.Targets)*w.limits.Workers, w.limits.MemoryBytes, createFile)
	return w
}

func (w *window) newSorter(sections int, memoryBytes int64, createFile func() (extsort.File, error)) *extsort.Sorter {
	bufferBytes := int(w.limits.MemoryBytes) / max(w.limits.Workers, 8)
	return extsort.New(extsort.Options{Sections: sections, BufferBytes: bufferBytes, MemoryBytes: memoryBytes, CreateFile: createFile})
}

// positions returns the size of the window after its scan, which may have ended it early. The result never exceeds maxPositions, so
// that retries end even if a single append is too large.
func (w *window) positions() uint64 { return min(w.through.Load()-w.from, w.maxPositions) }

// isOversized reports whether the second stage should give up, given that a worker has folded a share of its section since begun.
// It extrapolates only within that section, because the rules of the other targets may be much cheaper or much slower.
func (w *window) isOversized(begun time.Time, share float64) bool {
	if w.records == nil || w.positions() <= BatchEvents {
		return false
	}
	elapsed := time.Since(begun).Seconds()
	secondsLeft := elapsed/share - elapsed
	limit := w.limits.WindowTime.Seconds()
	isTooSlow := elapsed > limit/20 && secondsLeft > limit*1.5
	isOverdue := time.Since(w.scanEnded).Seconds() > limit*3
	return isTooSlow || isOverdue || w.records.Size() > w.maxSpill
}

func (w *window) advanceTargets() {
	for i := range w.Targets {
		w.Targets[i].Folded = max(w.Targets[i].Folded, w.through.Load())
	}
}

const (
	// unknownScanShare is low, because the scan takes almost no part of a window whose rules are slow. With cheap rules it takes
	// about half, so the first estimate errs towards more time.
	unknownScanShare = 0.1
	// foldShare is the typical share of the second stage in the time after the scan.
	foldShare = 0.9
)

func (w *window) foldedShare() float64 {
	return float64(w.foldedItems.Load()) / float64(max(w.scannedItems.Load(), 1))
}

func (w *window) reportProgress() {
	if w.Progress == nil {
		return
	}
	scanned := min(w.scannedPositions.Load(), w.through.Load()-w.from)
	scanShare := cmp.Or(w.ScanShare, unknownScanShare)
	share := scanShare + (1-scanShare)*foldShare*w.foldedShare()
	w.Progress(w.from + uint64(float64(scanned)*share))
}

const (
	restEvery = 250 * time.Microsecond
	// clockEvery is the number of steps after which a worker reads the clock.
	clockEvery = 32
)

// pacer calls Replay.Stop and Replay.Rest for one worker.
type pacer struct {
	replay *Replay
	steps  int
	since  time.Time // end of the last rest
}

func (r *Replay) newPacer() pacer { return pacer{replay: r, since: time.Now()} }

// step must be called before each event, item or record.
func (p *pacer) step() error {
	p.steps++
	if p.steps%clockEvery == 0 && p.replay.Rest != nil {
		if worked := time.Since(p.since); worked >= restEvery {
			p.replay.Rest(worked)
			p.since = time.Now()
		}
	}
	return p.replay.Stop()
}

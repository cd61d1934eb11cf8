package fsm

import (
	"errors"
	"fmt"
	"log/slog"
	"math"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"

	"github.com/cockroachdb/pebble/v2/vfs"

	"cairn/event"
	"cairn/fsm/index"
	"cairn/fsm/removed"
	"cairn/internal/sleep"
	eventlog "cairn/log"
	"cairn/snapshot"
)

// image is an open directory that holds the event log and the state derived from it. It is reference-counted, and is
// closed once the machine and all views have released it.
type image struct {
	dir    string
	logDir string
	log    *eventlog.Log
	index  *index.Index

	commits sync.Mutex // held while the index commits or creates a checkpoint
	upper   upper      // cached upper levels of the Merkle tree

	replacing        sleep.Mutex   // serializes segment replacement with RecordWiped's check and write
	replacementCount atomic.Uint64 // value of Storage.ReplacementCount while this image is current
	// Replacing a segment resets the log's WipedPosition. Until the node restarts, these two limit what must be checked again.
	repairedSegments  []string // segments replaced since the last RecordWiped; guarded by replacing
	wipedBeforeRepair uint64   // highest value of SweptPosition before a replacement; guarded by replacing

	// The log's WipedPosition stores the progress that these two have in common. They are written under replacing.
	swept     atomic.Uint64 // the last value passed to RecordWiped, or 0 after a replacement
	reclaimed atomic.Uint64 // no segment, except repairedSegments, has payloads of the deletions permitted up to this position

	postponedPermit atomic.Uint64                     // the first wipe permit whose rows PostponeDeletedRows has left in the state, or 0
	unreclaimed     atomic.Pointer[permittedPayloads] // the last result of unreclaimedPayloads

	extractsChanged atomic.Uint64 // position of the last event that changed an extract since the image was opened

	refoldedKeys  refoldedKeys
	timerIndexing sleep.Mutex // held while a timerIndex is updated
	timerPruneKey []byte      // where timerIndex.pruneTypes continues; guarded by timerIndexing

	refs       atomic.Int64
	superseded atomic.Bool // a snapshot replaced it; its directory is removed when it is closed
	fs         vfs.FS
	images     *snapshot.Images
	logger     *slog.Logger
	closed     chan struct{} // closed after all files are closed and err is set
	err        error
}

// ErrStateCorrupt means that the state must be rebuilt from the event log.
var ErrStateCorrupt = errors.New("the state is corrupt")

// openImage opens the current image as of its savepoint.
func (m *Machine) openImage() (*image, state, index.Savepoint, error) {
	fail := func(err error) (*image, state, index.Savepoint, error) {
		return nil, state{}, index.Savepoint{}, err
	}
	fs := m.opts.FS
	dir := m.opts.Images.Dir()
	expected, err := readSavepoint(fs, dir)
	if err != nil {
		return fail(err)
	}

	stateIndex, saved, err := index.Open(index.Options{
		FS: fs, Dir: m.opts.Images.StateDir(), CacheBytes: m.opts.CacheBytes, Logger: m.logger,
		LoadVersions: true,
		OpenFiles:    m.opts.OpenFiles,
		SeparateRows: m.projectionRanges,
		SpareBytes:   func() int64 { return m.opts.Room().Spare() },
		OnError:      func(err error) { _ = m.fail(fmt.Errorf("index: %w", err)) },
	})
	if err != nil {
		// Pebble does not mark all invalid contents as corruption, so only errors of the operating system are excluded.
		if !errors.As(err, new(syscall.Errno)) || errors.Is(err, os.ErrNotExist) {
			err = fmt.Errorf("%w: %w", ErrStateCorrupt, err)
		}
		return fail(fmt.Errorf("open the state in %s: %w (if it is corrupt, 'cairn rebuild' rebuilds it from the log)", dir, err))
	}
	if saved.Index < expected.Index || saved.Position < expected.Position {
		return fail(errors.Join(fmt.Errorf("%s: %w: it ends at position %d, but its savepoint was at %d, so a part of it was lost: "+
			"rebuild it from the log with 'cairn rebuild'", dir, ErrStateCorrupt, saved.Position, expected.Position), stateIndex.Close()))
	}
	st, err := decodeState(saved.Index, saved.Position, saved.Extra)
	if err != nil {
		return fail(errors.Join(err, stateIndex.Close()))
	}

	log, err := eventlog.Open(eventlog.Options{
		FS: fs, Dir: m.opts.Images.LogDir(), Through: saved.Position, Logger: m.logger,
		OnError:     func(err error) { _ = m.fail(fmt.Errorf("log: %w", err)) },
		SmallBlocks: func() bool { return m.ClusterVersion() >= event.ClusterVersionSmallBlocks },
		LZ4:         func() bool { return m.ClusterVersion() >= event.ClusterVersionLZ4 },
		OpenFiles:   m.opts.OpenSegments,
	})
	if err != nil {
		return fail(errors.Join(err, stateIndex.Close()))
	}
	if st.logID != "" {
		if err := supports(st.version); err != nil {
			return fail(errors.Join(err, stateIndex.Close(), log.Close()))
		}
	}

	img := &image{
		dir:    dir,
		logDir: m.opts.Images.LogDir(),
		log:    log,
		index:  stateIndex,
		fs:     fs,
		images: m.opts.Images,
		logger: m.logger,
		closed: make(chan struct{}),
	}
	img.refoldedKeys = refoldedKeys{erasureByKey: make(map[string]uint64), incompletePosition: saved.Position}
	img.refs.Store(1)

	err = checkIdentity(dir, log, &st)
	var summary removed.Summary
	if err == nil {
		summary, err = readSummary(stateIndex, &st)
	}
	if err == nil {
		deletions := img.readDeletionCheckpoint(&st)
		err = st.load(stateIndex, log, deletions, summary)
		if errors.Is(err, errUnusableSummary) {
			m.logger.Warn("replaying all definitions and erasures", "error", err)
			err = st.load(stateIndex, log, deletions, removed.Summary{})
		}
	}
	if err != nil {
		return fail(errors.Join(err, img.close()))
	}
	return img, st, saved, nil
}

// readSavepoint reads the file that the last savepoint wrote next to the state. It returns zero if
// there was no savepoint yet.
func readSavepoint(fs vfs.FS, dir string) (index.Savepoint, error) {
	at, position, err := snapshot.ReadSavepoint(fs, dir)
	if errors.Is(err, os.ErrNotExist) {
		return index.Savepoint{}, nil
	}
	return index.Savepoint{Index: at, Position: position}, err
}

// checkIdentity checks that the log's segments have the id and the segment size that the state has.
func checkIdentity(dir string, log *eventlog.Log, st *state) error {
	if st.position == 0 {
		return nil // the state is empty, so the whole log is truncated before use
	}
	id, size, ok := log.Identity()
	want, err := toLogID(st.logID)
	if err != nil {
		return err
	}
	if !ok || id != want || size != st.segmentSize {
		return fmt.Errorf("%s: the segments do not belong to log %s", dir, st.logID)
	}
	return nil
}

// LostFile returns the path of the active segment, or of the log directory, if it has been deleted from disk, and ""
// otherwise. It ignores missing sealed segments, which can be repaired while the node runs.
func (m *Machine) LostFile() string {
	v := m.View(0)
	defer v.Close()
	img := v.image
	name, _, err := img.log.ActiveAt(v.position)
	if err != nil || name == "" { // corruption is reported by the read that encounters it
		return ""
	}
	missing := func(path string) bool {
		_, err := img.fs.Stat(path)
		return errors.Is(err, os.ErrNotExist)
	}
	path := img.fs.PathJoin(img.logDir, name)
	switch {
	case !missing(path):
		return ""
	case missing(img.logDir):
		return img.logDir
	case slices.ContainsFunc(img.log.Sealed(math.MaxUint64), func(s eventlog.SegmentInfo) bool { return s.Name == name }):
		return ""
	}
	return path
}

// commit makes the frozen part of the index durable.
func (img *image) commit(sp index.Savepoint) error {
	img.commits.Lock()
	defer img.commits.Unlock()
	return img.index.Commit(sp)
}

// checkpoint creates a directory with hard links to the tables of the newest savepoint.
func (img *image) checkpoint(dir string) error {
	img.commits.Lock()
	defer img.commits.Unlock()
	return img.index.Checkpoint(dir)
}

// acquire adds a reference. The caller must know that the image is still open.
func (img *image) acquire() { img.refs.Add(1) }

// tryAcquire adds a reference, or returns false if the image is already closed.
func (img *image) tryAcquire() bool {
	for {
		refs := img.refs.Load()
		if refs == 0 {
			return false
		}
		if img.refs.CompareAndSwap(refs, refs+1) {
			return true
		}
	}
}

// release removes a reference. The last one closes the files.
func (img *image) release() {
	if img.refs.Add(-1) == 0 {
		img.err = img.close()
		if img.superseded.Load() {
			// No caller waits for the error. The next start removes what could not be removed here.
			img.err = errors.Join(img.err, img.images.Remove(img.fs.PathBase(img.dir)))
			if img.err != nil {
				img.logger.Warn("removing an old image", "dir", img.dir, "error", img.err)
			}
		}
		close(img.closed)
	}
}

// wait waits until the image is closed, and returns the error of closing it.
func (img *image) wait() error {
	<-img.closed
	return img.err
}

func (img *image) close() error {
	return errors.Join(img.log.Close(), img.index.Close())
}

// acquireImage returns the current image. The caller must release it. The error is ErrClosed if the machine
// was closed.
func (c *core) acquireImage() (*image, error) {
	c.imageMu.RLock()
	defer c.imageMu.RUnlock()
	if !c.image.tryAcquire() {
		return nil, ErrClosed
	}
	return c.image, nil
}

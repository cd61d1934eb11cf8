package index

import (
	"cmp"
	"errors"
	"time"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
)

// Compactions are expensive but rarely urgent, so they are throttled to protect append latency. Closing the index
// cancels a compaction at its next write.

// compacting is Pebble's category for writes of a compaction.
const compacting vfs.DiskWriteCategory = "pebble-compaction"

const (
	// restShare is the ratio of a compaction's sleep time to its work time. A low-priority thread would be worse: the
	// garbage collector would wait for that thread, and appends would wait for the garbage collector.
	restShare = 8
	// mostWork caps the work time charged between two writes. Longer intervals are assumed to have been spent waiting.
	mostWork = 5 * time.Millisecond
	// leastRest is the minimum sleep. Shorter sleeps accumulate until they reach it.
	leastRest = 5 * time.Millisecond
	// hurryAt is the number of L0 sublevels at which compactions are no longer throttled.
	hurryAt = 12
	// spaceCheckBytes is how much a compaction writes between two checks of the disk space. spacePause is the interval between
	// checks while it waits.
	spaceCheckBytes = 1 << 20
	spacePause      = 100 * time.Millisecond
)

// HurryWhile suspends the throttling of compactions and of Purge whenever urgent returns true, until stop is called.
// Any goroutine may call urgent.
func (x *Index) HurryWhile(urgent func() bool) (stop func()) {
	x.store.urgent.Store(&urgent)
	return func() { x.store.urgent.Store(nil) }
}

func (s *store) isUrgent() bool {
	urgent := s.urgent.Load()
	return urgent != nil && (*urgent)()
}

// errNoSpace fails a compaction. Unlike after a cancellation, Pebble then starts none of its own on those keys for 30 seconds.
// It has no other backoff, so a pause precedes each such failure.
var errNoSpace = errors.New("the compaction does not fit on the disk")

// awaitSpace precedes a write of size bytes by a compaction, which keeps its input until its output is complete. If the rest of
// that output may not fit into Options.SpareBytes, the compaction waits, or ends with the returned error.
func (s *store) awaitSpace(j *job, size int) error {
	written := j.writtenBytes.Add(int64(size)) - int64(size)
	isCheckDue := written == 0 || written/spaceCheckBytes != (written+int64(size))/spaceCheckBytes
	if !isCheckDue || s.spareBytes == nil {
		return nil
	}
	for hasWaited := false; j.inputBytes-written > s.spareBytes(); hasWaited = true {
		switch {
		case s.waiting.Load() > 0: // a write or a savepoint may be waiting for it
			return nil
		case s.isFreeingSpace.Load() && j.isDeferrable: // it may omit the tombstones, and so copy the dropped rows
			return cmp.Or(s.pauseForSpace(), errNoSpace)
		case s.purges.Load() > 0 && hasWaited: // its input predates the purge, which would wait for it
			return pebble.ErrCancelledCompaction
		case s.purges.Load() > 0: // a purge must complete, and usually frees space
			return nil
		case s.above.Load() >= l0StopWrites/2: // writes will soon stall without it
			return nil
		case written > 0: // it must not keep its output while it waits
			return pebble.ErrCancelledCompaction
		}
		if err := s.pauseForSpace(); err != nil {
			return err
		}
	}
	return nil
}

// pauseForSpace sleeps for spacePause, unless the index closes first.
func (s *store) pauseForSpace() error {
	select {
	case <-time.After(spacePause):
		return nil
	case <-s.stop:
		return pebble.ErrCancelledCompaction
	}
}

// pacedFile is a compaction output file whose writes are throttled.
type pacedFile struct {
	vfs.File
	store *store
	path  string
	since time.Time     // time at which the previous write finished
	owed  time.Duration // accumulated sleep time
}

func (s *store) paced(f vfs.File, path string) vfs.File {
	return &pacedFile{File: f, store: s, path: path, since: time.Now()}
}

// Write sleeps as needed to throttle the compaction. Pebble calls it every few kilobytes from a goroutine that holds no
// Pebble locks, so sleeping delays only the compaction.
func (f *pacedFile) Write(p []byte) (int, error) {
	j := f.store.jobs.writing(f.path)
	if j != nil {
		if j.cancelled.Load() {
			return 0, pebble.ErrCancelledCompaction
		}
		if err := f.store.awaitSpace(j, len(p)); err != nil {
			return 0, err
		}
	}
	f.owed += restShare * min(time.Since(f.since), mostWork)
	if f.owed >= leastRest {
		mayDelayPurge := j == nil || j.hasRows || f.store.compactions.isFull()
		isUrgent := mayDelayPurge && f.store.isUrgent()
		if f.store.above.Load() < hurryAt && f.store.waiting.Load() == 0 && !isUrgent {
			select {
			case <-time.After(f.owed):
			case <-f.store.stop:
			}
		}
		f.owed = 0
	}
	select {
	case <-f.store.stop:
		return 0, pebble.ErrCancelledCompaction
	default:
	}
	n, err := f.File.Write(p)
	f.since = time.Now()
	if onWrite := f.store.onCompactionWrite.Load(); onWrite != nil {
		(*onWrite)()
	}
	return n, err
}

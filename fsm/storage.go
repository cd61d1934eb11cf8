package fsm

import (
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"syscall"

	"github.com/cockroachdb/pebble/v2/vfs"

	eventlog "cairn/log"
	"cairn/snapshot"
)

// Storage lists, verifies, repairs, compresses and wipes the files of a Machine. It never changes replicated state, and
// it is safe for concurrent use.
type Storage struct {
	core  *core
	folds *Folds
}

// LogFiles describes the log's segment files as of Position, which is the last event of a Raft entry.
type LogFiles struct {
	LogID      string
	Position   uint64
	Sealed     []snapshot.Segment
	Active     string // name of the segment that contains Position; "" if the log is empty
	ActiveBase uint64 // position of the active segment's first event
	ActiveSize int64  // bytes of the active segment up to and including Position
	ActiveHash string // hash of the first ActiveSize bytes
}

// LogFiles returns the log's segment files as of the last applied entry.
func (s *Storage) LogFiles() (LogFiles, error) {
	img, err := s.core.acquireImage()
	if err != nil {
		return LogFiles{}, err
	}
	defer img.release()
	_, position := s.core.Applied()
	position = min(position, img.log.Last())
	files := LogFiles{LogID: s.core.LogID(), Position: position, ActiveBase: 1, Sealed: manifestSegments(img.log.Sealed(position))}
	if n := len(files.Sealed); n > 0 {
		files.ActiveBase = files.Sealed[n-1].Last + 1
	}
	files.Active, files.ActiveSize, err = img.log.ActiveAt(position)
	if err != nil || files.Active == "" {
		return files, err
	}
	hash, err := img.log.HashTo(position)
	files.ActiveHash = hex.EncodeToString(hash[:])
	return files, err
}

// DurableSegments returns the sealed segments that the newest savepoint covers.
func (s *Storage) DurableSegments() []snapshot.Segment {
	img, err := s.core.acquireImage()
	if err != nil {
		return nil
	}
	defer img.release()
	_, position := s.core.Durable()
	return manifestSegments(img.log.Sealed(position))
}

// VerifyTables reads all tables of the state through fs, and returns ErrStateCorrupt if one is invalid.
func (s *Storage) VerifyTables(ctx context.Context, fs vfs.FS) error {
	img, err := s.core.acquireImage()
	if err != nil {
		return err
	}
	verify := img.index.TableVerifier()
	img.release()
	err = verify(ctx, fs)
	if err != nil && ctx.Err() == nil && !errors.As(err, new(syscall.Errno)) {
		return fmt.Errorf("%w: %w", ErrStateCorrupt, err)
	}
	return err
}

// OpenSegment opens a file of the log. It also returns how many bytes of it are written and will
// not change. If there is no such file, the error is eventlog.ErrNotFound.
func (s *Storage) OpenSegment(name string) (vfs.File, int64, error) {
	img, err := s.core.acquireImage()
	if err != nil {
		return nil, 0, err
	}
	defer img.release()
	size, ok := img.log.Written(name)
	if !ok {
		return nil, 0, fmt.Errorf("segment %q: %w", name, eventlog.ErrNotFound)
	}
	f, err := s.core.opts.FS.Open(s.core.opts.FS.PathJoin(img.logDir, name), vfs.SequentialReadsOption)
	if err != nil {
		return nil, 0, fmt.Errorf("open segment %s: %w", name, err)
	}
	return f, size, nil
}

func manifestSegments(infos []eventlog.SegmentInfo) []snapshot.Segment {
	list := make([]snapshot.Segment, 0, len(infos))
	for _, s := range infos {
		list = append(list, snapshot.Segment{Name: s.Name, Base: s.Base, Last: s.Last, Size: s.Size, Hash: hex.EncodeToString(s.Hash[:])})
	}
	return list
}

// VerifySegment reads and verifies a whole segment; see eventlog.Log.Verify. It reads through fs, which must
// expose the same files as the machine's file system. It returns an *eventlog.CorruptError if the segment is corrupt.
func (s *Storage) VerifySegment(fs vfs.FS, name string) error {
	img, err := s.core.acquireImage()
	if err != nil {
		return err
	}
	defer img.release()
	return img.log.Verify(fs, name)
}

// Suspects returns the segments that need a repair, because a read has found corruption in them.
func (s *Storage) Suspects() []string {
	s.core.imageMu.RLock()
	defer s.core.imageMu.RUnlock()
	return s.core.image.log.Suspects()
}

// SegmentsSince returns the names of the segments that have events of the given Raft index or a later one.
func (s *Storage) SegmentsSince(index uint64) []string {
	s.core.imageMu.RLock()
	defer s.core.imageMu.RUnlock()
	return s.core.image.log.SegmentsSince(index)
}

// CorrectSegment is like VerifySegment, but first restores a single flipped bit.
func (s *Storage) CorrectSegment(fs vfs.FS, name string) error {
	img, err := s.core.acquireImage()
	if err != nil {
		return err
	}
	defer img.release()
	err = img.log.Correct(fs, name)
	if err != nil && img.log.Poisoned() {
		return s.core.fail(err)
	}
	return err
}

// ReplaceSegment replaces a corrupt segment with the file at path, which must be an intact copy.
func (s *Storage) ReplaceSegment(name, path string) error {
	img, err := s.core.acquireImage()
	if err != nil {
		return err
	}
	defer img.release()
	img.replacing.Lock()
	defer img.replacing.Unlock()
	defer s.noteReplaced(img)
	img.repairedSegments = append(img.repairedSegments, name)
	img.wipedBeforeRepair = max(img.wipedBeforeRepair, img.recordedPosition())
	img.reclaimed.Store(img.reclaimedPosition())
	img.swept.Store(0)
	return img.log.Replace(name, path)
}

// ImageName returns the name of the directory with the open log and state, or "" if the machine is closed. It differs from
// the newest snapshot's image until that snapshot is installed.
func (s *Storage) ImageName() string {
	img, err := s.core.acquireImage()
	if err != nil {
		return ""
	}
	defer img.release()
	return img.fs.PathBase(img.dir)
}

// ReplacementCount returns a counter that increases whenever a segment is replaced or a snapshot is installed. The new files
// may contain payloads that were already overwritten in the old ones.
func (s *Storage) ReplacementCount() uint64 {
	s.core.imageMu.RLock()
	defer s.core.imageMu.RUnlock()
	return s.core.image.replacementCount.Load()
}

// noteReplaced advances ReplacementCount and stores the new value in img.
func (s *Storage) noteReplaced(img *image) { img.replacementCount.Store(s.core.stats.replaced.Add(1)) }

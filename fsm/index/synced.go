package index

import (
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"

	"cairn/internal/watermark"
)

// Pebble takes a damaged, shortened or missing end of its MANIFEST or of a WAL for a torn write. It could then open with
// the newest savepoint but without older keys. The watermark syncedFile therefore lists the synced prefix of each such log.
const syncedFile = "SYNCED"

// syncedMarker names an empty file that repeats the number, size and checksum of a log's synced prefix, in case the
// watermark is rolled back too. It is created after the watermark, so it also reveals that the watermark was deleted.
const (
	syncedMarker = syncedFile + "-%d-%d-%d"
	walSuffix    = "-wal" // follows the marker of a WAL
)

// logPrefix describes the beginning of a MANIFEST or a WAL.
type logPrefix struct {
	Number   uint64 // Pebble's file number; 0 for an unused slot or another kind of file
	Manifest bool
	Size     int64
	Sum      uint32 // CRC-32 (IEEE)
}

// emptyPrefix parses a file name.
func emptyPrefix(name string) logPrefix {
	digits, manifest := strings.CutPrefix(strings.TrimSuffix(name, ".log"), "MANIFEST-")
	number, _ := strconv.ParseUint(digits, 10, 64) // 0 for other names
	return logPrefix{Number: number, Manifest: manifest}
}

func (p logPrefix) sameFile(other logPrefix) bool { return p.Number == other.Number }

// Write extends the prefix.
func (p *logPrefix) Write(b []byte) (int, error) {
	p.Size += int64(len(b))
	p.Sum = crc32.Update(p.Sum, crc32.IEEETable, b)
	return len(b), nil
}

// verify fails unless the file at path begins with p.
func (p logPrefix) verify(fs vfs.FS, path string) error {
	f, err := fs.Open(path)
	if err != nil {
		return err
	}
	defer f.Close()
	found := emptyPrefix(fs.PathBase(path))
	if _, err := io.Copy(&found, io.LimitReader(f, p.Size)); err != nil {
		return err
	}
	if found != p {
		return fmt.Errorf("%w: %s no longer has the %d bytes that were synced", pebble.ErrCorruption, path, p.Size)
	}
	return nil
}

// syncedLogs keeps the watermark current.
type syncedLogs struct {
	fs   vfs.FS
	path string

	mu      sync.Mutex
	file    *watermark.File // guarded by mu; nil until the first change, by when Pebble has locked the directory
	logs    [24]logPrefix   // guarded by mu; Pebble keeps about half as many, including obsolete ones
	markers []logPrefix     // guarded by mu; the existing markers, of which a crash can leave several per log
	current bool            // the watermark or a marker listed the current MANIFEST at startup
}

// check loads the watermark and compares it with the logs in dir.
func (s *syncedLogs) check(fs vfs.FS, dir string) error {
	s.fs = fs
	s.path = fs.PathJoin(dir, syncedFile)
	names, err := fs.List(dir)
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return err
	}

	for _, name := range names {
		p := logPrefix{Manifest: !strings.HasSuffix(name, walSuffix)}
		if _, err := fmt.Sscanf(name, syncedMarker, &p.Number, &p.Size, &p.Sum); err == nil {
			s.markers = append(s.markers, p)
		}
	}

	db, err := pebble.Peek(dir, fs)
	if err == nil && db.Exists {
		err = watermark.Read(fs, s.path, &s.logs)
	}
	if errors.Is(err, os.ErrNotExist) && len(s.markers) == 0 { // a new database, a checkpoint, or one of an earlier release
		return nil
	}
	if err != nil || !db.Exists {
		return err
	}
	return s.verifyLogs(fs, dir, db.ManifestFilename)
}

// verifyLogs checks that the current MANIFEST and the listed WALs still begin with the bytes that were synced.
func (s *syncedLogs) verifyLogs(fs vfs.FS, dir, manifestPath string) (err error) {
	current := emptyPrefix(fs.PathBase(manifestPath))
	if !slices.ContainsFunc(s.logs[:], current.sameFile) {
		clear(s.logs[:]) // the watermark is outdated: an earlier release may have deleted the files that it lists
	}
	listed := slices.Concat(s.logs[:], s.markers)
	s.current = slices.ContainsFunc(listed, current.sameFile)
	if !s.current {
		return nil // the markers are outdated too
	}
	for _, p := range listed {
		if p.sameFile(current) {
			err = errors.Join(err, p.verify(fs, manifestPath))
		} else if p.Number != 0 && !p.Manifest {
			walPath := fs.PathJoin(dir, fmt.Sprintf("%06d.log", p.Number))
			err = errors.Join(err, p.verify(fs, walPath))
		}
	}
	return err
}

// raise records a prefix that was synced.
func (s *syncedLogs) raise(p logPrefix) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	slot := slices.IndexFunc(s.logs[:], p.sameFile)
	if slot < 0 {
		slot = slices.Index(s.logs[:], logPrefix{})
	}
	if slot < 0 {
		return nil // the watermark is still a lower bound
	}

	s.logs[slot] = p
	if err := s.storeLocked(); err != nil {
		return err
	}
	// Replacing a marker needs no sync, because an older one is still a lower bound.
	f, err := s.fs.Create(s.marker(p), vfs.WriteCategoryUnspecified)
	if err != nil {
		return err
	}
	if !slices.Contains(s.markers, p) {
		err = s.unmarkLocked(func(old logPrefix) bool { return old.sameFile(p) || old.Manifest && p.Manifest })
		s.markers = append(s.markers, p)
	}
	return errors.Join(err, f.Close())
}

// marker returns the path of the marker for p.
func (s *syncedLogs) marker(p logPrefix) string {
	name := fmt.Sprintf(syncedMarker, p.Number, p.Size, p.Sum)
	if !p.Manifest {
		name += walSuffix
	}
	return s.fs.PathJoin(s.fs.PathDir(s.path), name)
}

// unmarkLocked deletes the matching markers.
func (s *syncedLogs) unmarkLocked(match func(logPrefix) bool) (err error) {
	for _, p := range s.markers {
		if match(p) {
			err = errors.Join(err, s.fs.RemoveAll(s.marker(p)))
		}
	}
	s.markers = slices.DeleteFunc(s.markers, match)
	return err
}

// dropMarkersLocked durably deletes the matching markers, so that none outlives its log.
func (s *syncedLogs) dropMarkersLocked(match func(logPrefix) bool) error {
	if !slices.ContainsFunc(s.markers, match) {
		return nil
	}
	dir, err := s.fs.OpenDir(s.fs.PathDir(s.path))
	if err != nil {
		return err
	}
	return errors.Join(s.unmarkLocked(match), dir.Sync(), dir.Close())
}

// forget durably drops a file before it is deleted. From then on the watermark also covers the MANIFEST record that made
// the file obsolete, even after a power failure.
func (s *syncedLogs) forget(name string) error {
	p := emptyPrefix(name)
	if p.Number == 0 {
		return nil
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	_ = slices.DeleteFunc(s.logs[:], p.sameFile) // it zeroes the freed slot
	if err := s.storeLocked(); err != nil {
		return err
	}
	return errors.Join(s.file.SyncData(), s.dropMarkersLocked(p.sameFile))
}

func (s *syncedLogs) storeLocked() (err error) {
	if s.file != nil {
		return s.file.Set(&s.logs)
	}
	if err := s.dropMarkersLocked(func(logPrefix) bool { return !s.current }); err != nil {
		return err
	}
	s.file, err = watermark.Create(s.fs, s.path, &s.logs)
	return err
}

func (s *syncedLogs) close() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.file == nil {
		return nil
	}
	return errors.Join(s.file.SyncData(), s.file.Close())
}

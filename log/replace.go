package eventlog

import (
	"errors"
	"fmt"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// report adds the segment at base to Suspects if err indicates corruption, and returns err.
func (l *Log) report(base uint64, err error) error {
	if err != nil && Lost(err) {
		l.suspects.Store(SegmentName(base), nil)
	}
	return err
}

func (l *Log) corrupt(base uint64, offset int64, err error) error {
	return l.report(base, corrupt(l.path(base), offset, err))
}

// Suspects returns the segments in which any read has found corruption, until Verify or Replace succeeds for them.
func (l *Log) Suspects() (names []string) {
	for name := range l.suspects.Range {
		names = append(names, name.(string))
	}
	return names
}

// SegmentsSince returns the names of the segments that have a frame with the given Raft index or a later one.
func (l *Log) SegmentsSince(index uint64) (names []string) {
	l.mu.RLock()
	defer l.mu.RUnlock()
	for _, s := range l.segments {
		if s.lastIndex >= index {
			names = append(names, SegmentName(s.base))
		}
	}
	return names
}

// Verify is VerifySealed for a sealed and durable segment, and verifies the frames of any other. It updates Suspects.
func (l *Log) Verify(fs vfs.FS, name string) error {
	base, _ := parseSegmentName(name)
	_, suspect := l.suspects.Load(name)
	err := l.VerifySealed(fs, name)
	if errors.Is(err, ErrNotFound) {
		end := int64(0)
		l.mu.RLock()
		if s := l.findLocked(base); s != nil && s.base == base {
			end = s.end
		}
		l.mu.RUnlock()
		if end > 0 {
			err = l.VerifyPrefix(name, end)
		}
	}
	if suspect && (err == nil || errors.Is(err, ErrNotFound)) { // a failed read does not disprove the damage
		l.handles.drop(base) // an open file caches its header and tables
		l.suspects.Delete(name)
	}
	return l.report(base, err)
}

// Correct applies the function Correct to one of the log's segments, and then calls Verify.
func (l *Log) Correct(fs vfs.FS, name string) error {
	l.rewrites.lock()
	defer l.rewrites.files.Unlock()
	wrote, err := Correct(l.dir.fs, l.dir.join(name))
	if wrote && err != nil { // the failed sync may also have lost appended frames
		return l.poison(err)
	}
	if s, err := l.durableSegment(name); wrote && err == nil {
		l.stored(s.base, s.stored, s.codec, false) // compression can be tried again
	}
	return errors.Join(err, l.Verify(fs, name))
}

// VerifySealed verifies one of the log's sealed segments like VerifySegment. It reads through fs, which must expose the
// same files and may be rate-limited. A file that is intact but differs from the segment that was sealed also counts as
// corrupt.
func (l *Log) VerifySealed(fs vfs.FS, name string) error {
	want, err := l.sealedInfo(name)
	if err != nil {
		return err
	}
	return verifyAs(fs, l.path(want.Base), want, l.isErased)
}

// Replace replaces a corrupt sealed segment with the file at path, which must be a synced copy of the same segment on
// the same file system. It verifies the copy first. Reads in progress finish on the old file. The caller must wipe
// erased payloads again afterwards.
func (l *Log) Replace(name, path string) error {
	want, err := l.sealedInfo(name)
	if err != nil {
		return err
	}
	fs := l.dir.fs
	if err := verifyAs(fs, path, want, nil); err != nil {
		return err
	}
	size, c, err := storedSize(fs, path)
	if err != nil {
		return err
	}
	l.rewrites.lock()
	defer l.rewrites.files.Unlock()
	if l.WipedPosition() > 0 { // the copy may contain payloads that this node had already wiped
		if err := l.RecordWiped(0); err != nil {
			return err
		}
	}
	if err := fs.Rename(path, l.path(want.Base)); err != nil {
		return fmt.Errorf("replace %s: %w", name, err)
	}
	l.handles.drop(want.Base)
	l.suspects.Delete(name)
	if err := l.dir.sync(); err != nil {
		return l.poison(err)
	}
	l.stored(want.Base, size, c, false)
	return nil
}

// sealedInfo describes a sealed segment whose bytes are all durable.
func (l *Log) sealedInfo(name string) (SegmentInfo, error) {
	s, err := l.durableSegment(name)
	if err != nil {
		return SegmentInfo{}, err
	}
	return s.info(), nil
}

// durableSegment returns a copy of the fields of a sealed segment whose bytes are all durable.
func (l *Log) durableSegment(name string) (segment, error) {
	base, ok := parseSegmentName(name)
	if !ok {
		return segment{}, fmt.Errorf("segment %q: %w", name, ErrNotFound)
	}
	l.mu.RLock()
	defer l.mu.RUnlock()
	s := l.findLocked(base)
	if s == nil || s.base != base || !s.sealed || s.synced < s.size {
		return segment{}, fmt.Errorf("segment %s is not sealed: %w", name, ErrNotFound)
	}
	return *s, nil
}

// storedSize returns the on-disk size and compression codec of a segment file.
func storedSize(fs vfs.FS, path string) (int64, codec, error) {
	f, err := openSegment(fs, path)
	if err != nil {
		return 0, 0, err
	}
	size, c := f.stored()
	return size, c, f.Close()
}

// verifyAs verifies the segment file at path and checks that it matches want.
func verifyAs(fs vfs.FS, path string, want SegmentInfo, erased Erased) error {
	f, err := openSegment(fs, path)
	if err != nil {
		return err
	}
	defer f.Close()
	f.erased = erased
	s, err := f.verify()
	if err != nil {
		return err
	}
	if s.info() != want {
		return &CorruptError{File: path, Reason: "the file is intact, but is not the segment that was sealed"}
	}
	return nil
}

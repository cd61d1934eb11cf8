package eventlog

import (
	"fmt"

	"github.com/cockroachdb/pebble/v2/vfs"
)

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
	if l.Wiped() > 0 { // the copy may contain payloads that this node had already wiped
		if err := l.NoteWiped(0); err != nil {
			return err
		}
	}
	if err := fs.Rename(path, l.path(want.Base)); err != nil {
		return fmt.Errorf("replace %s: %w", name, err)
	}
	l.handles.drop(want.Base)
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

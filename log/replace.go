package eventlog

import (
	"fmt"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// VerifySealed checks a sealed segment of the log as VerifySegment does, through another vfs.FS of
// the same files, which may limit the speed. An intact file that is not the one that was sealed is
// damage, too.
func (l *Log) VerifySealed(fs vfs.FS, name string) error {
	want, err := l.sealedInfo(name)
	if err != nil {
		return err
	}
	return verifyAs(fs, l.path(want.Base), want, l.isErased)
}

// Replace replaces a damaged sealed segment by the file at path, on the same file system. That file
// must be the same segment, intact and synced; it is verified first. Readers of the damaged file
// keep it open until they finish. Erased payloads must be wiped again afterwards.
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
	if l.Wiped() > 0 { // the new file may have payloads that are erased here
		if err := l.NoteWiped(0); err != nil {
			return err
		}
	}
	if err := fs.Rename(path, l.path(want.Base)); err != nil {
		return fmt.Errorf("put %s in place: %w", name, err)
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

// storedSize returns how much space a segment takes, and how it is packed.
func storedSize(fs vfs.FS, path string) (int64, codec, error) {
	f, err := openSegment(fs, path)
	if err != nil {
		return 0, 0, err
	}
	size, c := f.stored()
	return size, c, f.Close()
}

// verifyAs checks that a file is a certain segment.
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
		return &CorruptError{File: path, Reason: "it is whole, but not the segment that was sealed"}
	}
	return nil
}

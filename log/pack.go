package eventlog

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"math"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// A segment is packed if that frees a quarter of its file. Reads of packed events need more time, so
// less is not worth it.
const worth = 4

// Pace is called before each piece of work on so many bytes. It may wait, to leave the processor and the
// disk to others. An error ends the work.
type Pace func(ctx context.Context, bytes int) error

// Pack stores a sealed and durable segment compressed, and without payloads that are wiped. It returns how many bytes that
// freed. If it would free less than a quarter of the file, Pack changes nothing and returns 0.
//
// A segment that Outdated returns is packed again, in small blocks. That takes up to a third more space, so freed is negative.
//
// Afterwards everybody reads the same segment. A crash leaves the old file or the new one. Others may read, append and sync
// meanwhile. Wipe and Replace interrupt it: then the error is ErrInterrupted.
func (l *Log) Pack(ctx context.Context, name string, pace Pace) (freed int64, err error) {
	freed, err = l.pack(ctx, name, nil, pace)
	if errors.Is(err, errNotWorth) {
		err = nil
	}
	return freed, err
}

// pack is Pack that also leaves out the payloads at some positions. If it would free less than a quarter, the error is errNotWorth,
// unless payloads are to go from a file that is packed already.
func (l *Log) pack(ctx context.Context, name string, gone []uint64, pace Pace) (freed int64, err error) {
	ctx, end := l.rewrites.begin(ctx)
	defer end()
	if ctx.Err() != nil {
		return 0, context.Cause(ctx)
	}
	if err := l.writable(); err != nil {
		return 0, err
	}
	s, err := l.durableSegment(name)
	if err != nil {
		return 0, err
	}
	most := s.stored - s.stored/worth
	switch {
	case len(gone) > 0 && s.codec != codecNone:
		most = math.MaxInt64
	case s.codec == codecLarge && l.codec() == codecSmall:
		most = min(s.stored+s.stored/3, s.size)
	}
	size, err := l.repack(ctx, s, gone, pace, most)
	switch {
	case err == nil:
		return s.stored - size, nil
	case errors.Is(err, errNotWorth):
		l.stored(s.base, s.stored, s.codec, true)
		return 0, errNotWorth
	case isCorrupt(err):
		l.stored(s.base, s.stored, s.codec, true) // until it is repaired
	case ctx.Err() != nil:
		return 0, context.Cause(ctx)
	}
	return 0, err
}

// Unpacked returns the names of sealed segments that end before a position and may be worth packing.
func (l *Log) Unpacked(through uint64) []string { return l.storedAs(codecNone, through) }

// Outdated returns the names of sealed segments that end before a position and have large blocks, although
// Options.SmallBlocks allows small ones.
func (l *Log) Outdated(through uint64) []string {
	if l.codec() != codecSmall {
		return nil
	}
	return l.storedAs(codecLarge, through)
}

func (l *Log) storedAs(c codec, through uint64) []string {
	l.mu.RLock()
	defer l.mu.RUnlock()
	var names []string
	for _, s := range l.segments {
		durable := s.sealed && s.synced == s.size
		if s.last < through && durable && s.codec == c && !s.dense {
			names = append(names, SegmentName(s.base))
		}
	}
	return names
}

// codec returns how segments are packed now.
func (l *Log) codec() codec {
	if small := l.options.SmallBlocks; small != nil && small() {
		return codecSmall
	}
	return codecLarge
}

var errNotWorth = errors.New("packing does not free enough")

// repack replaces the file of a segment by a packed one without the payloads at some positions. It
// returns the size of the new file. If that would be larger than most, it is errNotWorth. After other
// errors the old file is in place, too. l.rewrites is held.
func (l *Log) repack(ctx context.Context, s segment, gone []uint64, pace Pace, most int64) (size int64, err error) {
	name := SegmentName(s.base)
	f, err := l.dir.fs.Open(l.path(s.base))
	if err != nil {
		return 0, err
	}
	defer f.Close()
	p := newPacker(ctx, f, &s, pace)
	err = p.leaveOut(l, gone)
	if old, packed := f.(*packedFile); err == nil && packed && len(gone) > 0 {
		err = p.keep(old)
	} else if err == nil {
		if err = p.choose(max(l.codec(), s.codec), l.block, most); err == nil {
			err = l.verifyPaced(p, &s)
		}
	}
	if err != nil {
		return 0, fmt.Errorf("pack %s: %w", name, corrupt(l.path(s.base), 0, err))
	}
	err = l.dir.replace(name, func(to vfs.File) error {
		if err := p.writeTo(to); err != nil {
			return err
		}
		if p.off > most {
			return errNotWorth
		}
		return ctx.Err()
	})
	if err != nil {
		// What was written may have payloads that are erased later.
		if left := l.dir.remove(name + tempSuffix); left != nil && !errors.Is(left, fs.ErrNotExist) {
			return 0, l.poison(errors.Join(err, left))
		}
		return 0, fmt.Errorf("pack %s: %w", name, corrupt(l.path(s.base), 0, err))
	}
	l.handles.drop(s.base)
	if err := l.dir.sync(); err != nil {
		return 0, l.poison(err)
	}
	l.stored(s.base, p.off, p.codec, false)
	return p.off, nil
}

// verifyPaced checks a whole segment before it is packed, because scans of packed files compare no
// digests.
func (l *Log) verifyPaced(p *packer, s *segment) error {
	f := &file{File: pacedFile{p.from, p}, path: l.path(s.base)}
	if err := f.readHeader(s.base); err != nil {
		return err
	}
	f.erased = l.isErased
	got, err := f.verify()
	if err == nil && got.info() != s.info() {
		err = &CorruptError{File: f.path, Reason: "it is whole, but not the segment that was sealed"}
	}
	return err
}

// pacedFile is a file that is read no faster than a Pace allows.
type pacedFile struct {
	vfs.File
	packer *packer
}

func (f pacedFile) ReadAt(b []byte, off int64) (int, error) {
	if err := f.packer.wait(len(b)); err != nil {
		return 0, err
	}
	return f.File.ReadAt(b, off)
}

// stored notes the size and the codec of a segment's file, and whether packing it again is useless.
func (l *Log) stored(base uint64, size int64, c codec, dense bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	s := l.findLocked(base)
	l.saved.Add(s.stored - size)
	s.stored, s.codec, s.dense = size, c, dense
}

package eventlog

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"math"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// A segment is compressed only if that saves at least 1/worth of its file size. A smaller saving does not justify the
// slower reads.
const worth = 4

// Pace rate-limits background work. It is called before each step with the number of bytes to process, and may block to
// limit CPU and disk use. If it returns an error, the work stops.
type Pace func(ctx context.Context, bytes int) error

// Pack compresses a sealed, synced segment, which also reclaims the space of zeroed payloads, and returns the number of
// bytes freed. If that would be less than a quarter of the file, Pack changes nothing and returns 0.
//
// A segment listed by Outdated is recompressed in small blocks. That takes up to a third more space, so freed can be
// negative.
//
// Readers see the same bytes before and after. A crash leaves either the old file or the new one. Pack may run
// concurrently with reads, appends and syncs. It returns ErrInterrupted if Wipe or Replace interrupts it.
func (l *Log) Pack(ctx context.Context, name string, pace Pace) (freed int64, err error) {
	freed, err = l.pack(ctx, name, nil, pace)
	if errors.Is(err, errNotWorth) {
		err = nil
	}
	return freed, err
}

// pack implements Pack and also zeroes the payloads at the positions in gone. It returns errNotWorth if it would free
// less than a quarter of the file, unless it is removing payloads from an already packed file.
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
	case s.codec == codecLarge && l.codec() >= codecSmall:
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
		l.stored(s.base, s.stored, s.codec, true) // do not retry compression until the segment is repaired
	case ctx.Err() != nil:
		return 0, context.Cause(ctx)
	}
	return 0, err
}

// Unpacked returns the names of uncompressed, sealed segments that end before position through and may be worth
// compressing.
func (l *Log) Unpacked(through uint64) []string { return l.storedAs(codecNone, through) }

// Outdated returns the names of sealed segments that end before position through and are compressed in large blocks
// although Options.SmallBlocks allows small ones.
func (l *Log) Outdated(through uint64) []string {
	if l.codec() < codecSmall {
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

// codec returns the newest codec that packed segments may use.
func (l *Log) codec() codec {
	if lz4 := l.options.LZ4; lz4 != nil && lz4() {
		return codecLZ4
	}
	if small := l.options.SmallBlocks; small != nil && small() {
		return codecSmall
	}
	return codecLarge
}

var errNotWorth = errors.New("compression would not free enough space")

// repack replaces a segment's file with a compressed one in which the payloads at the positions in gone are zeroed. It
// returns the new file size, or errNotWorth if the size would exceed most. After an error the old file remains in
// place, unless only the final directory sync failed. The caller must hold l.rewrites.
func (l *Log) repack(ctx context.Context, s segment, gone []uint64, pace Pace, most int64) (size int64, err error) {
	name := SegmentName(s.base)
	f, err := l.dir.fs.Open(l.path(s.base))
	if err != nil {
		return 0, l.report(s.base, err)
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
		return 0, fmt.Errorf("pack %s: %w", name, l.corrupt(s.base, 0, err))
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
		// The temporary file must not remain, because later erasures would miss the payloads in it.
		if left := l.dir.remove(name + tempSuffix); left != nil && !errors.Is(left, fs.ErrNotExist) {
			return 0, l.poison(errors.Join(err, left))
		}
		return 0, fmt.Errorf("pack %s: %w", name, l.corrupt(s.base, 0, err))
	}
	l.handles.drop(s.base)
	if err := l.dir.sync(); err != nil {
		return 0, l.poison(err)
	}
	l.stored(s.base, p.off, p.codec, false)
	return p.off, nil
}

// verifyPaced verifies a whole segment, with rate limiting, before it is compressed. Reads of packed files rely on
// this, because they do not verify digests.
func (l *Log) verifyPaced(p *packer, s *segment) error {
	f := &file{File: pacedFile{p.from, p}, path: l.path(s.base)}
	if err := f.readHeader(s.base); err != nil {
		return err
	}
	f.erased = l.isErased
	got, err := f.verify()
	if err == nil && got.info() != s.info() {
		err = &CorruptError{File: f.path, Reason: "the file is intact, but is not the segment that was sealed"}
	}
	return err
}

// pacedFile is a file whose reads are rate-limited by the packer's Pace.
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

// stored records the on-disk size and codec of a segment. dense excludes the segment from further compression attempts.
func (l *Log) stored(base uint64, size int64, c codec, dense bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	s := l.findLocked(base)
	l.saved.Add(s.stored - size)
	s.stored = size
	s.codec = c
	s.dense = dense
}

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
	maxSize := s.stored - s.stored/worth
	switch {
	case len(gone) > 0 && s.codec != codecNone:
		maxSize = math.MaxInt64
	case s.codec == codecLarge && l.codec() >= codecSmall:
		maxSize = min(s.stored+s.stored/3, s.size)
	}

	size, err := l.repack(ctx, s, gone, pace, maxSize)
	switch {
	case err == nil:
		return s.stored - size, nil
	case errors.Is(err, errNotWorth):
		l.stored(s.base, s.stored, s.codec, true /* dense */)
		return 0, errNotWorth
	case isCorrupt(err):
		l.stored(s.base, s.stored, s.codec, true /* dense */) // do not retry compression until the segment is repaired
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
	if l.options.LZ4 != nil && l.options.LZ4() {
		return codecLZ4
	}
	if l.options.SmallBlocks != nil && l.options.SmallBlocks() {
		return codecSmall
	}
	return codecLarge
}

var errNotWorth = errors.New("compression would not free enough space")

// repack replaces a segment's file with a compressed one in which the payloads at the positions in gone are zeroed. It
// returns the new file size, or errNotWorth if the size would exceed maxSize. After an error the old file remains in
// place, unless only the final directory sync failed. The caller must hold l.rewrites.
func (l *Log) repack(ctx context.Context, s segment, gone []uint64, pace Pace, maxSize int64) (size int64, err error) {
	name := SegmentName(s.base)
	f, err := l.dir.fs.Open(l.path(s.base))
	if err != nil {
		return 0, l.report(s.base, err)
	}
	defer f.Close()

	p := newPacker(ctx, f, &s, pace)
	if err := l.preparePacker(p, f, &s, gone, maxSize); err != nil {
		return 0, fmt.Errorf("pack %s: %w", name, l.corrupt(s.base, 0, err))
	}
	err = l.dir.replace(name, func(to vfs.File) error {
		if err := p.writeTo(to); err != nil {
			return err
		}
		if p.off > maxSize {
			return errNotWorth
		}
		return ctx.Err()
	})
	if err != nil {
		// The temporary file must not remain, because later erasures would miss the payloads in it.
		removeErr := l.dir.remove(name + tempSuffix)
		if removeErr != nil && !errors.Is(removeErr, fs.ErrNotExist) {
			return 0, l.poison(errors.Join(err, removeErr))
		}
		return 0, fmt.Errorf("pack %s: %w", name, l.corrupt(s.base, 0, err))
	}
	l.handles.drop(s.base)
	if err := l.dir.sync(); err != nil {
		return 0, l.poison(err)
	}
	l.stored(s.base, p.off, p.codec, false /* dense */)
	return p.off, nil
}

// preparePacker tells p which payloads to zero and how to compress f, the file of s. A packed file that only loses
// payloads keeps its codec and block size. Any other file is verified first.
func (l *Log) preparePacker(p *packer, f vfs.File, s *segment, gone []uint64, maxSize int64) error {
	if err := p.leaveOut(l, gone); err != nil {
		return err
	}
	if old, ok := f.(*packedFile); ok && len(gone) > 0 {
		return p.keep(old)
	}
	if err := p.choose(max(l.codec(), s.codec), l.block, maxSize); err != nil {
		return err
	}
	return l.verifyPaced(p, s)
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
	if err != nil {
		return err
	}
	if got.info() != s.info() {
		return &CorruptError{File: f.path, Reason: "the file is intact, but is not the segment that was sealed"}
	}
	return nil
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

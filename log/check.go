package eventlog

import (
	"errors"
	"fmt"
	"slices"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// CheckOptions configures Check.
type CheckOptions struct {
	FS      vfs.FS
	Dir     string
	Through uint64 // position of the savepoint, the last one known to be durable; later events are not checked
	// Found is called for each problem, with a *CorruptError, or with ErrFormat for a file in a newer format.
	Found func(error)
	// Read, if not nil, is called after each file with the total number of bytes checked so far. If it returns an
	// error, the check stops.
	Read func(bytes int64) error
}

// Check verifies the log up to position o.Through and returns the sealed segments that are intact. It verifies that:
//   - all checksums and digests match;
//   - positions start at 1 and have no gaps;
//   - all files have the same segment size and log ID, unless a log-restored event changes the ID;
//   - timestamps and Raft indexes ascend;
//   - every segment that must be sealed has a footer.
//
// Check reports corruption to o.Found and continues with the next file. It returns an error only if a read or o.Read
// fails. It modifies nothing and can run on a log that is in use.
func Check(o CheckOptions) ([]SegmentInfo, error) {
	c := checker{o: &o, next: 1}
	bases, _, err := directory{o.FS, o.Dir}.list()
	if err != nil {
		return nil, err
	}
	c.torn, err = readWipeProgress(directory{o.FS, o.Dir})
	if c.report(err) {
		return nil, err
	}

	count, _ := slices.BinarySearch(bases, o.Through+1) // the segments that start at or before the savepoint
	for i, base := range bases[:count] {
		var s segment
		if i+1 < count {
			s, err = c.sealed(base)
		} else {
			s, err = c.last(base)
		}
		if c.report(err) {
			return c.whole, err
		}
		c.follow(base, &s, err == nil)
		if o.Read != nil {
			if err := o.Read(c.read); err != nil {
				return c.whole, err
			}
		}
	}
	if count == 0 && o.Through > 0 {
		o.Found(c.missing(1))
	}
	return c.whole, nil
}

// checker is the state of a running Check.
type checker struct {
	o     *CheckOptions
	next  uint64         // expected first position of the next file; 0 if unknown
	known *segmentHeader // log ID and segment size of the preceding segments
	time  int64          // timestamp of the last frame checked
	index uint64         // Raft index of the last frame checked
	read  int64          // bytes checked so far
	whole []SegmentInfo  // the intact sealed segments
	torn  *wipeProgress  // payloads that a crash left partially overwritten
}

func (c *checker) path(base uint64) string { return c.o.FS.PathJoin(c.o.Dir, SegmentName(base)) }

func (c *checker) missing(position uint64) error {
	return &CorruptError{File: c.path(position), Reason: fmt.Sprintf("the file with position %d is missing", position)}
}

// report passes corruption and format errors to Found. It returns true for any other non-nil error, which must stop the
// check.
func (c *checker) report(err error) (stop bool) {
	switch {
	case err == nil:
		return false
	case isCorrupt(err), errors.Is(err, ErrFormat):
		c.o.Found(err)
		return false
	}
	return true
}

// follow checks that segment s continues the previous segment in position, time and Raft index. It skips comparisons
// that depend on a corrupt file.
func (c *checker) follow(base uint64, s *segment, intact bool) {
	damage := func(file uint64, format string, args ...any) {
		c.o.Found(&CorruptError{File: c.path(file), Reason: fmt.Sprintf(format, args...)})
	}
	switch {
	case c.next != 0 && base > c.next:
		c.o.Found(c.missing(c.next))
	case c.next != 0 && base < c.next:
		damage(base, "the previous segment ends at position %d", c.next-1)
	case intact && (s.firstTime < c.time || s.firstIndex <= c.index):
		damage(base, "the timestamp or Raft index of its first frame does not follow the previous segment")
	}
	c.next = 0
	if intact {
		c.next = s.last + 1
		c.time = s.lastTime
		c.index = s.lastIndex
	}
}

// open opens a segment and checks that it belongs to the same log as the preceding segments.
func (c *checker) open(base uint64) (*file, error) {
	f, err := openFile(c.o.FS, c.path(base), base)
	if err != nil {
		return nil, err
	}
	f.erased = c.torn.isInProgress
	h, err := f.follows(c.known)
	if err != nil {
		return nil, errors.Join(err, f.Close())
	}
	c.known = h
	c.read += f.size
	return f, nil
}

// sealed verifies a segment that has a successor and must therefore be sealed.
func (c *checker) sealed(base uint64) (segment, error) {
	f, err := c.open(base)
	if err != nil {
		return segment{}, err
	}
	defer f.Close()
	s, err := f.verify()
	if err != nil {
		return segment{}, err
	}
	c.whole = append(c.whole, s.info())
	return *s, nil
}

// last verifies the segment that contains the savepoint position, up to that position.
func (c *checker) last(base uint64) (segment, error) {
	f, err := c.open(base)
	if err != nil {
		return segment{}, err
	}
	defer f.Close()
	checked := newCheckedPart(f)
	if err = checked.extend(f, f.size, c.o.Through, new(decoder)); err != nil {
		if footer, trailerErr := f.trailer(); trailerErr == nil && footer.footer == checked.end { // sealed before the savepoint, so the next file is missing
			return checked.segment, c.missing(checked.last + 1)
		}
	}
	return checked.segment, beforeSavepoint(err, checked.last, c.o.Through)
}

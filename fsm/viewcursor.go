package fsm

import (
	"fmt"

	"cairn/event"
	"cairn/fsm/access"
	"cairn/fsm/fold"
	"cairn/fsm/index"
	"cairn/fsm/removed"
	"cairn/internal/positions"
	eventlog "cairn/log"
)

// Cursor returns the events of a selection one after the other. One goroutine may use it at a time,
// while its view is open.
//
// The index supplies candidate positions, and the cursor reads their events from the log in one of two ways. Scattered
// positions, such as 10, 500 and 9000, are read one by one. When positions are adjacent or stay close together, the
// cursor switches to a sequential scan, until it meets a gap of more than scanGap events.
type Cursor struct {
	first, last uint64 // inclusive position bounds
	backward    bool
	filter      event.Filter
	isSerial    bool // see eventlog.Scanner.Serial

	candidates index.Iter     // positions that may match; nil means every position not in hidden
	hidden     *positions.Set // positions of deleted events
	exact      bool           // every candidate matches
	ahead      []uint64       // candidates that were already read from the index
	taken      int            // number of entries of ahead already consumed

	scan   *eventlog.Scanner // used while positions are close to each other
	at     uint64            // the next position of scan
	dense  int               // number of consecutive positions that were each near the previous one
	points eventlog.Points   // reads single events
	now    *event.Event      // current event; owned by scan or points
	names  *access.Registry  // has the names of the callers that appended the events
	err    error

	erasures *removed.Erasures
}

// scanGap is the largest number of unwanted events that a cursor scans past instead of seeking.
const scanGap = 16

// scanAfter is the number of nearby positions in a row after which a cursor starts to scan, even if none are adjacent.
const scanAfter = 16

// Next goes to the next event and reports whether there is one.
func (c *Cursor) Next() bool {
	for c.err == nil {
		position, ok := c.position()
		if !ok || !c.read(position) {
			return false
		}
		if c.exact || c.filter.Matches(c.now) {
			c.now.By = c.names.Name(c.now.ByNumber)
			fold.HideExtracts(c.now, c.erasures)
			return true
		}
	}
	return false
}

// position returns the next position that may match.
func (c *Cursor) position() (uint64, bool) {
	if c.first > c.last {
		return 0, false
	}
	if c.candidates == nil {
		if c.hidden != nil && !c.skipHidden() {
			return 0, false
		}
		if c.backward {
			c.last--
			return c.last + 1, true
		}
		c.first++
		return c.first - 1, true
	}
	if c.taken == len(c.ahead) && !c.takeAhead() {
		return 0, false
	}
	c.taken++
	return c.ahead[c.taken-1], true
}

// skipHidden advances past deleted events and reports whether any positions remain.
func (c *Cursor) skipHidden() bool {
	if c.backward {
		c.last = c.hidden.Before(c.last)
	} else {
		c.first = c.hidden.After(c.first)
	}
	return c.first <= c.last
}

// prefetchCount is how many candidates are read together when reads are slow.
const prefetchCount = 128

// takeAhead reads the next candidate from the index. When the log is read from a slow disk, it
// reads several, so that their events can be prefetched together.
func (c *Cursor) takeAhead() bool {
	want := 1
	if c.points.Slow() && c.scan == nil {
		want = prefetchCount
	}
	c.ahead = c.ahead[:0]
	c.taken = 0
	for len(c.ahead) < want {
		position, ok := c.candidates.Next()
		if !ok {
			c.err = c.candidates.Err()
			break
		}
		if position < c.first || position > c.last {
			break
		}
		c.ahead = append(c.ahead, position)
	}
	if len(c.ahead) > 1 {
		c.points.Prefetch(c.ahead)
	}
	return len(c.ahead) > 0 && c.err == nil
}

// read reads the event at a position and makes it the current one. It scans if the position is
// close to the last one, and reads a single event otherwise.
func (c *Cursor) read(position uint64) bool {
	c.dense++
	if !c.near(position) {
		c.dense = 0
		c.closeScan()
	}
	if c.scan == nil && c.at != position && c.dense < scanAfter {
		return c.readOne(position)
	}

	switch {
	case c.scan != nil: // continue the open scan
	case c.backward:
		c.scan = c.points.Log.ScanBack(position)
	case c.points.Stored:
		c.scan = c.points.Log.ScanStored(position).Serial() // only projections read these events, and they must not delay appends
	case c.isSerial:
		c.scan = c.points.Log.Scan(position).Serial()
	default:
		c.scan = c.points.Log.Scan(position)
	}

	for c.scan.Next() {
		if e := c.scan.Event(); e.Position == position {
			c.now = e
			c.expect(position)
			return true
		}
	}

	c.err = c.scan.Err()
	if c.err == nil {
		c.err = &index.CorruptError{Reason: fmt.Sprintf("it has position %d, which the log does not have", position)}
	}
	return false
}

// near reports whether a scan would reach a position soon.
func (c *Cursor) near(position uint64) bool {
	if c.backward {
		return position <= c.at && c.at-position <= scanGap
	}
	return position >= c.at && position-c.at <= scanGap
}

func (c *Cursor) readOne(position uint64) bool {
	c.now, c.err = c.points.Read(position)
	c.expect(position)
	return c.err == nil
}

// expect records the position that a sequential scan would read next.
func (c *Cursor) expect(position uint64) {
	if c.backward {
		c.at = position - 1
	} else {
		c.at = position + 1
	}
}

// Reuse lets point reads share one buffer. The caller must then keep no payload or tags after Next or Close.
func (c *Cursor) Reuse() { c.points.Reuse() }

// Event returns the current event. It is valid until Next or Close.
func (c *Cursor) Event() *event.Event { return c.now }

// Err returns the error that stopped the iteration, or nil.
func (c *Cursor) Err() error { return c.err }

// Close releases the cursor's resources.
func (c *Cursor) Close() {
	c.closeScan()
	c.points.Close()
	if c.candidates != nil {
		c.candidates.Close()
	}
}

func (c *Cursor) closeScan() {
	if c.scan != nil {
		c.scan.Close()
		c.scan = nil
	}
}

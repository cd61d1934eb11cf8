package index

import "cairn/internal/positions"

// Hide excludes events, such as deleted ones, from the view's iterators, conflict checks, listings and counts. Hidden
// events still count toward stream versions, so Head and the versions used by Stream are unchanged. Their IDs remain in
// use, so Lookup still finds them. A nil set hides nothing. Open iterators are not affected.
func (v *View) Hide(events *positions.Set) { v.hidden = events }

// Hidden returns the positions excluded by Hide.
func (v *View) Hidden() *positions.Set { return v.hidden }

// hiddenEvents adapts the positions excluded by Hide to the source interface, which is an ordered set whose seek method
// returns the first member at or after a key.
type hiddenEvents struct{ *positions.Set }

func (s hiddenEvents) seek(k uint64) (uint64, bool) { return s.Next(k) }

// hiddenCounter incrementally counts the positions of a forward source that Hide excludes.
type hiddenCounter struct {
	intersection   both   // the positions that are both hidden and in the source
	resumePosition uint64 // position at which counting resumes
	count          uint64
}

func (v *View) newHiddenCounter(s source) *hiddenCounter {
	return &hiddenCounter{intersection: both{hiddenEvents{v.hidden}, s}, resumePosition: 1}
}

// countThrough returns the number of hidden events up to position. position must not decrease between calls.
func (c *hiddenCounter) countThrough(position uint64) uint64 {
	for c.resumePosition <= position {
		found, ok := c.intersection.seek(c.resumePosition)
		if !ok {
			c.resumePosition = ^uint64(0) // no hidden event is left, so later calls skip the loop
			break
		}
		c.resumePosition = found
		if found > position {
			break
		}
		c.count++
		c.resumePosition = found + 1
	}
	return c.count
}

// lastVisible returns the highest position in postings that Hide does not exclude, or 0 if there is none. postings are the
// positions of the events that have one stream, type or tag.
func (v *View) lastVisible(postings *list) uint64 {
	// Start at the view's position, and alternately step back to a posting and to a position that is not hidden, until both
	// agree.
	for upperBound := v.at; upperBound > 0; {
		last, ok := postings.seekLE(upperBound) // the last posting at or before upperBound
		if !ok {
			return 0
		}
		upperBound = v.hidden.Before(last)
		if upperBound == last {
			return last
		}
	}
	return 0
}

// PositionOf returns the position of the event with the given stream version, even if Hide excludes it.
func (v *View) PositionOf(stream string, version uint64) (position uint64, ok bool, err error) {
	if v.err != nil || version == 0 {
		return 0, false, v.err
	}
	// The list has the positions of the stream's events in version order, and stores a read error in err.
	l := v.list(kindStream, stream, 0, &err)
	position, ok = l.at(version - 1)
	l.close()
	return position, ok && err == nil, err
}

// LastThrough returns the position of the stream's last event at or before position, even if Hide excludes it. It
// returns 0 if there is no such event.
func (v *View) LastThrough(stream string, position uint64) (last uint64, err error) {
	if v.err != nil {
		return 0, v.err
	}
	l := v.list(kindStream, stream, 0, &err)
	last, _ = l.seekLE(position)
	l.close()
	return last, err
}

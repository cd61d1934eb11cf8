package index

import "cairn/internal/positions"

// Hide excludes events, such as deleted ones, from the view's iterators, conflict checks, listings and counts. Hidden
// events still count toward stream versions, so Head and the versions used by Stream are unchanged. Their IDs remain in
// use, so Lookup still finds them. A nil set hides nothing. Open iterators are not affected.
func (v *View) Hide(events *positions.Set) { v.hidden = events }

// Hidden returns the positions excluded by Hide.
func (v *View) Hidden() *positions.Set { return v.hidden }

// hiddenEvents adapts the positions excluded by Hide to the source interface.
type hiddenEvents struct{ *positions.Set }

func (s hiddenEvents) seek(k uint64) (uint64, bool) { return s.Next(k) }

// hiddenCount incrementally counts the positions of a forward source that Hide excludes.
type hiddenCount struct {
	both both
	next uint64 // position at which counting resumes
	n    uint64
}

func (v *View) hiddenIn(s source) *hiddenCount {
	return &hiddenCount{both: both{hiddenEvents{v.hidden}, s}, next: 1}
}

// through returns the number of hidden events up to position. position must not decrease between calls.
func (c *hiddenCount) through(position uint64) uint64 {
	for c.next <= position {
		found, ok := c.both.seek(c.next)
		if !ok {
			c.next = ^uint64(0)
			break
		}
		c.next = found
		if found > position {
			break
		}
		c.n++
		c.next = found + 1
	}
	return c.n
}

// lastShown returns the highest position in l that Hide does not exclude, or 0 if there is none.
func (v *View) lastShown(l *list) uint64 {
	for at := v.at; at > 0; {
		last, ok := l.seekLE(at)
		if !ok {
			return 0
		}
		at = v.hidden.Before(last)
		if at == last {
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

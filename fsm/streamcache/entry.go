package streamcache

import (
	"container/list"
	"slices"
)

// Read describes an ascending, unfiltered read of a stream.
type Read struct {
	Stream string
	Form   Form
	From   uint64 // first version; 0 and 1 mean the first that is not deleted
	At     uint64 // position that the read reflects; it must have been applied before the read began
}

// Form identifies how events are converted. Reads with equal forms must encode an event identically.
type Form struct {
	Schemas any    // the schemas in use; must be comparable
	Named   string // the schema versions that the client asked for
	Binary  bool   // the events are binary frames instead of JSON
}

// Separator returns the text between two encoded events.
func (f *Form) Separator() string {
	if f.Binary {
		return ""
	}
	return ","
}

// Event describes an event in an encoded page.
type Event struct {
	Position, Version uint64
	Begin, End        int // offsets of its encoding in the page
	Payload           int // size of its stored data
}

// Prefix is the cached part of a read.
type Prefix struct {
	Encoded   []byte // events with separators between them; must not be modified
	Count     int
	Payload   int    // total size of the events' stored data
	Next      uint64 // version at which the read continues
	Version   uint64 // version of the stream as of the read, or 0 if the reader must look it up
	Truncated bool   // the stream has deleted events
}

// entry holds the first events of a stream in one form.
type entry struct {
	stream  string
	form    Form
	first   uint64 // version of the first event
	encoded []byte // each event followed by a separator; append-only, so readers use it without the lock
	marks   []mark

	since    uint64 // reads as of an earlier position can't use the entry
	complete uint64 // the stream has no further event up to this position; 0 if that was never known
	used     uint64 // Cache.clock at the last read
	element  *list.Element
}

// mark describes one event of an entry. Both sizes include all earlier events.
type mark struct {
	position         uint64
	encoded, payload int32
}

const (
	markBytes     = 16
	entryOverhead = 320 // the entry, its list element and its share of the map
)

func (e *entry) size() int {
	return entryOverhead + len(e.stream) + len(e.form.Named) + cap(e.encoded) + markBytes*cap(e.marks)
}

// next returns the version that follows the entry's last event.
func (e *entry) next() uint64 { return e.first + uint64(len(e.marks)) }

// serves reports whether a read can start in the entry. A read that resumes after a deleted version can't, because it
// may have to fail.
func (e *entry) serves(r Read) bool {
	resumesInside := e.first < r.From && r.From <= e.next()
	return r.At >= e.since && (r.From <= 1 || resumesInside)
}

// before returns the total sizes of the first n events.
func (e *entry) before(n int) mark {
	if n == 0 {
		return mark{}
	}
	return e.marks[n-1]
}

func (e *entry) prefix(from uint64, limit int) Prefix {
	skip := int(max(from, e.first) - e.first)
	count := min(limit, len(e.marks)-skip)
	begin, end := e.before(skip), e.before(skip+count)
	encodedEnd := max(begin.encoded, end.encoded-int32(len(e.form.Separator()))) // omit the last separator
	return Prefix{
		Encoded:   e.encoded[begin.encoded:encodedEnd],
		Count:     count,
		Payload:   int(end.payload - begin.payload),
		Next:      e.first + uint64(skip+count),
		Truncated: e.first > 1,
	}
}

// extend adds the events that directly follow the entry's last one, while their encodings and payloads fit in limit bytes.
func (e *entry) extend(page []byte, events []Event, limit int) {
	separator := e.form.Separator()
	for i, added := range events {
		if added.Version != e.next() {
			continue
		}
		size := len(e.encoded) + added.End - added.Begin + len(separator)
		payload := int(e.before(len(e.marks)).payload) + added.Payload
		if max(size, payload) > limit {
			return
		}
		if size > cap(e.encoded) { // allocate once for all remaining events
			e.encoded = slices.Grow(e.encoded, min(events[len(events)-1].End-added.Begin+1, limit-len(e.encoded)))
			e.marks = slices.Grow(e.marks, len(events)-i)
		}
		e.encoded = append(append(e.encoded, page[added.Begin:added.End]...), separator...)
		e.marks = append(e.marks, mark{added.Position, int32(size), int32(payload)})
		e.since = max(e.since, added.Position)
	}
}

// hasAny reports whether the entry has an event at one of the sorted positions.
func (e *entry) hasAny(positions []uint64) bool {
	if len(positions) == 0 || positions[0] > e.since { // no event of the entry is after since
		return false
	}
	for _, m := range e.marks {
		if positions[0] < m.position {
			skip, _ := slices.BinarySearch(positions, m.position)
			positions = positions[skip:]
		}
		if len(positions) == 0 {
			return false
		}
		if positions[0] == m.position {
			return true
		}
	}
	return false
}

package removed

import (
	"cmp"
	"encoding/json"
	"fmt"
	"iter"
	"slices"

	"cairn/event"
	"cairn/internal/positions"
)

// Erasures is the set of events with erased payloads, derived from the '$erasures' stream. It is immutable: With returns an
// updated copy that shares most of its memory, and stays fast as the set grows. A nil value represents a log without
// erasures. It uses about 25 bytes per erased event.
//
// An erasure only hides payloads. A later event, the wipe permit, allows nodes to remove them from their files. Each permit
// covers all erasures up to a position, and is stored as an "erasures-released" event.
type Erasures struct {
	erasedEvents *positions.Set // the erased events
	neverStored  *positions.Set // the erased events whose payloads this log never stored, because it was restored without them
	// firstErasures maps each erased event not in neverStored to its first erasure. It consists of runs sorted by event
	// position, each more than twice as long as the next.
	firstErasures [][]firstErasure
	// parts holds the erasure events in chunks of at most partsPerChunk, so that With copies only the last chunk.
	parts [][]ErasedPart

	permittedPosition         uint64 // the erasures up to this position may be wiped
	permitPosition            uint64 // position of the latest wipe permit
	previousPermittedPosition uint64 // value of permittedPosition before that permit
}

// FirstErasure reports whether the event at a position is erased. erasurePosition is the position of the first erasure that
// names it, or 0 if this log never had the payload.
func (s *Erasures) FirstErasure(position uint64) (erasurePosition uint64, erased bool) {
	if !s.Erased(position) {
		return 0, false
	}
	if s.neverStored.Has(position) {
		return 0, true
	}
	for _, run := range s.firstErasures {
		if i, found := slices.BinarySearchFunc(run, position, byPosition); found {
			return run[i].erasurePosition, true
		}
	}
	return 0, true
}

// FirstErasureID returns the ID of the erasure that FirstErasure finds, or "" if it finds no position.
func (s *Erasures) FirstErasureID(position uint64) string {
	if erasurePosition, _ := s.FirstErasure(position); erasurePosition > 0 {
		for part := range s.PartsAfter(erasurePosition - 1) {
			return part.ID
		}
	}
	return ""
}

// Erased reports whether the payload at a position is erased.
func (s *Erasures) Erased(position uint64) bool { return s != nil && s.erasedEvents.Has(position) }

// ErasedBefore reports whether the event at position was erased by an erasure that comes before the position before.
func (s *Erasures) ErasedBefore(position, before uint64) bool {
	erasurePosition, erased := s.FirstErasure(position)
	return erased && erasurePosition < before
}

// ErasedBy is like ErasedBefore, but an erasure at position through counts too.
func (s *Erasures) ErasedBy(position, through uint64) bool {
	return s.ErasedBefore(position, through+1)
}

// Positions returns the positions of all erased events, ascending.
func (s *Erasures) Positions() []uint64 {
	if s == nil {
		return nil
	}
	return s.erasedEvents.Members()
}

// Count returns the number of erased events.
func (s *Erasures) Count() uint64 {
	if s == nil {
		return 0
	}
	return s.erasedEvents.Len()
}

// PositionsThrough returns the positions of all events that were erased up to a position, ascending.
func (s *Erasures) PositionsThrough(position uint64) []uint64 { return s.PositionsBetween(0, position) }

// PartsAfter iterates over the erasure events after a position, in log order.
func (s *Erasures) PartsAfter(after uint64) iter.Seq[ErasedPart] {
	return func(yield func(ErasedPart) bool) {
		if s == nil {
			return
		}
		for _, chunk := range s.parts {
			if chunk[len(chunk)-1].Position <= after {
				continue
			}
			for _, part := range chunk {
				if part.Position > after && !yield(part) {
					return
				}
			}
		}
	}
}

// NewestPosition returns the position of the newest erasure, 0 if there is none.
func (s *Erasures) NewestPosition() uint64 {
	if s == nil || len(s.parts) == 0 {
		return 0
	}
	last := s.parts[len(s.parts)-1]
	return last[len(last)-1].Position
}

// LastPermit returns the position up to which erasures may be wiped, and the position of the permit that allowed it. Both
// are 0 if there is no permit.
func (s *Erasures) LastPermit() (permittedPosition, permitPosition uint64) {
	if s == nil {
		return 0, 0
	}
	return s.permittedPosition, s.permitPosition
}

// LastPermittedPayloads returns, in ascending order, the positions of the payloads that the latest permit allowed to be
// wiped. s must not be nil.
func (s *Erasures) LastPermittedPayloads() []uint64 {
	return s.PositionsBetween(s.previousPermittedPosition, s.permittedPosition)
}

// PositionsBetween returns, in ascending order, the positions of the events whose first erasure lies in (after, through]. If
// after is 0, it includes the events whose payloads were never stored in this log.
func (s *Erasures) PositionsBetween(after, through uint64) []uint64 {
	if s == nil {
		return nil
	}
	var all []uint64
	if after == 0 {
		all = s.neverStored.Members()
	}
	for part := range s.PartsAfter(after) {
		if part.Position > through {
			break
		}
		for _, position := range part.newlyErased {
			if !s.neverStored.Has(position) {
				all = append(all, position)
			}
		}
	}
	slices.Sort(all)
	return all
}

// ErasedAfter returns the events that were first erased after a position, as one ascending list per erasure event.
func (s *Erasures) ErasedAfter(position uint64) (lists [][]uint64) {
	if s.NewestPosition() <= position {
		return nil
	}
	for part := range s.PartsAfter(position) {
		lists = append(lists, part.newlyErased)
	}
	return lists
}

// With returns a copy of s with the '$erasures' event e applied.
func (s *Erasures) With(e *event.Event) (*Erasures, error) {
	next := Erasures{}
	if s != nil {
		next = *s
	}
	if !event.IsErasure(e) { // e is a wipe permit
		var body event.ErasuresReleased
		if err := json.Unmarshal(e.Data, &body); err != nil {
			return nil, fmt.Errorf("%s at position %d: %w", e.Type, e.Position, err)
		}
		next.previousPermittedPosition = next.permittedPosition
		next.permittedPosition = max(next.permittedPosition, body.Through)
		next.permitPosition = e.Position
		return &next, nil
	}

	body, err := event.DecodeErasure(e)
	if err != nil {
		return nil, err
	}
	if !slices.IsSorted(body.Positions) {
		return nil, fmt.Errorf("%s at position %d: its positions don't ascend: %w", e.Type, e.Position, event.ErrMalformed)
	}

	part := ErasedPart{ID: body.Erasure, Position: e.Position, Time: e.Time, EventCount: len(body.Positions)}
	if body.Wiped { // a restore has written this erasure, and omitted the payloads
		next.neverStored = next.neverStored.With(body.Positions)
	}
	next.erasedEvents = next.erasedEvents.With(body.Positions)
	if !body.Wiped {
		part.newlyErased = slices.DeleteFunc(body.Positions, s.Erased)
		next.firstErasures = withRun(next.firstErasures, part.newlyErased, e.Position)
	}
	next.parts = withPart(next.parts, part)
	return &next, nil
}

const partsPerChunk = 256

// firstErasure links an erased event to the erasure that first erased it.
type firstErasure struct {
	eventPosition   uint64
	erasurePosition uint64 // position of the erasure event
}

func byPosition(m firstErasure, p uint64) int { return cmp.Compare(m.eventPosition, p) }

// ErasedPart describes one erasure event. A large erasure is split across several such events.
type ErasedPart struct {
	ID         string // shared by all parts of the erasure
	Position   uint64 // position of the erasure event
	Time       int64  // time of the erasure event, in Unix nanoseconds
	EventCount int    // number of events it erases

	newlyErased []uint64 // newly erased positions, ascending; nil if this log never stored the payloads
}

// withRun adds a run for the events that one erasure has newly erased. It merges the new run with the last ones until each
// run is more than twice as long as the next, so that there are few runs to search.
func withRun(runs [][]firstErasure, erased []uint64, erasurePosition uint64) [][]firstErasure {
	if len(erased) == 0 {
		return runs
	}
	newRun := make([]firstErasure, len(erased))
	for i, position := range erased {
		newRun[i] = firstErasure{position, erasurePosition}
	}
	for len(runs) > 0 && len(runs[len(runs)-1]) <= 2*len(newRun) {
		newRun = mergeRuns(runs[len(runs)-1], newRun)
		runs = runs[:len(runs)-1]
	}
	return append(slices.Clip(runs), newRun)
}

// mergeRuns merges two runs, which have no position in common.
func mergeRuns(a, b []firstErasure) []firstErasure {
	all := make([]firstErasure, 0, len(a)+len(b))
	for len(a) > 0 && len(b) > 0 {
		if a[0].eventPosition < b[0].eventPosition {
			all = append(all, a[0])
			a = a[1:]
		} else {
			all = append(all, b[0])
			b = b[1:]
		}
	}
	all = append(all, a...)
	return append(all, b...)
}

// withPart returns parts with one more erasure event. It copies what it changes, because older Erasures share parts.
func withPart(parts [][]ErasedPart, part ErasedPart) [][]ErasedPart {
	last := len(parts) - 1
	if last < 0 || len(parts[last]) == partsPerChunk {
		return append(slices.Clip(parts), []ErasedPart{part})
	}
	next := slices.Clone(parts)
	next[last] = append(slices.Clip(next[last]), part)
	return next
}

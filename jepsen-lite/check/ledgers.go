package check

import (
	"slices"
	"strings"

	"cairn/event"
	"cairn/jepsen-lite/history"
)

// This file computes the state that a call to decide should have seen. Each event of a decision has a note, which is a
// label in one of its tags. A state is the list of the notes of the selected events, with marks for upcasts and erasures.
// A place is an index in the final log, one less than the position.

// findDecided fills decisions, and adds their events to attempts. It finds them by their notes, because clients
// generate most of the IDs.
func (v *evidence) findDecided() {
	for i := range v.h.Ops {
		op := &v.h.Ops[i]
		if op.Decision == nil {
			continue
		}
		v.decisions = append(v.decisions, op)
		for _, try := range op.Decision.Tries {
			for j := range try.Events {
				for _, place := range v.placesOf(try.Events[j].Note()) {
					key := keyOf(&v.log[place])
					v.attempts[key] = append(v.attempts[key], attempt{&try.Events[j], op})
				}
			}
		}
	}
}

func (v *evidence) placesOf(note string) []int { return v.byTag[history.NoteTag+note] }

// commit is an append of a decision in the final log.
type commit struct {
	*history.Try
	place int // of its first event
}

// commits returns the appends of all tries of d that are in the final log.
func (v *evidence) commits(d *history.Decision) (found []commit) {
	for i := range d.Tries {
		try := &d.Tries[i]
		if len(try.Events) > 0 {
			for _, place := range v.placesOf(try.Events[0].Note()) {
				found = append(found, commit{try, place})
			}
		}
	}
	return found
}

// selection is the reference model of a call's state. It depends only on the final log, and knows nothing of the conditions
// with which clients and nodes protect a decision.
type selection struct {
	v      *evidence
	row    bool
	places []int // of all events that the call ever selects, ascending
}

func (v *evidence) selectionOf(c *history.Call) selection {
	var places []int
	for _, stream := range c.Streams {
		places = append(places, v.byStream[stream]...)
	}
	for _, place := range v.byTag[c.Tag] {
		if len(c.Types) == 0 || slices.Contains(c.Types, v.log[place].Type) {
			places = append(places, place)
		}
	}
	slices.Sort(places)
	return selection{v: v, row: c.Row != "", places: slices.Compact(places)}
}

// happened reports whether a change at position by, where 0 means never, is in effect at a position.
func happened(by, position uint64) bool { return by > 0 && by <= position }

// at returns the state at a position.
func (s selection) at(position uint64) (state []string) {
	types := s.v.defined().at(position).Types()
	for _, place := range s.places {
		e := &s.v.log[place]
		switch {
		case uint64(place) >= position || happened(s.v.deleted[place], position):
		case !happened(s.v.erased[place], position):
			upcasts := max(0, int(types.Newest(e.Type))-int(e.Schema))
			state = append(state, e.Note()+strings.Repeat(history.UpcastMark, upcasts))
		case !s.row: // projections skip erased events
			state = append(state, history.ErasedMark+e.Note())
		}
	}
	return state
}

// matches reports whether state is the state at a position. A row may also begin with truncated events, because whether
// it retains them, and in which schema version, depends on when the projection was built.
func (s selection) matches(state []string, position uint64) bool {
	for s.row && len(state) > 0 && s.onlyTruncated(strings.TrimRight(state[0], history.UpcastMark), position) {
		state = state[1:]
	}
	return slices.Equal(state, s.at(position))
}

// onlyTruncated reports whether a selected event is deleted at a position, but neither erased nor deleted with its whole stream.
func (s selection) onlyTruncated(note string, position uint64) bool {
	return slices.ContainsFunc(s.v.placesOf(note), func(place int) bool {
		ended := slices.ContainsFunc(s.v.ends[s.v.log[place].Stream], func(e end) bool { return place < e.place && uint64(e.place) < position })
		removed := ended || happened(s.v.erased[place], position)
		return slices.Contains(s.places, place) && happened(s.v.deleted[place], position) && !removed
	})
}

// The kinds of changes to a selection.
const (
	byAppend     = "competing append"
	byErasure    = "erasure"
	byDeletion   = "deletion"
	byTruncation = "truncation"
	byExpiry     = "expiry"
	byUpcast     = "schema change"
)

// changes returns the positions in (from, to] at which the state changes, each with the kind of change.
func (s selection) changes(from, to uint64) map[uint64]string {
	v := s.v
	found := map[uint64]string{}
	add := func(position uint64, kind string) {
		if from < position && position <= to {
			found[position] = kind
		}
	}

	appendEnd := 0
	for _, place := range s.places {
		if place >= appendEnd {
			appendEnd = v.appendEnd(place)
			add(uint64(appendEnd), byAppend)
		}
		add(v.erased[place], byErasure)
		stream := v.log[place].Stream
		deletedAt := v.deleted[place]
		switch {
		case event.Category(stream) == history.ExpiringCategory:
			add(deletedAt, byExpiry)
		case slices.ContainsFunc(v.ends[stream], func(e end) bool { return uint64(e.place)+1 == deletedAt }):
			add(deletedAt, byDeletion)
		default:
			add(deletedAt, byTruncation)
		}
	}

	firstSchema := v.versionAt(event.StreamTypes, from)
	endSchema := v.versionAt(event.StreamTypes, max(from, to))
	for _, place := range v.byStream[event.StreamTypes][firstSchema:endSchema] {
		before := uint64(place)
		if !slices.Equal(s.at(before), s.at(before+1)) {
			add(before+1, byUpcast)
		}
	}
	return found
}

// appendEnd returns the last position of the append that wrote the event at a place. No state exists within an append.
func (v *evidence) appendEnd(place int) int {
	name, _, _ := strings.Cut(v.log[place].Note(), ".")
	place++
	for place < len(v.log) && strings.HasPrefix(v.log[place].Note(), name+".") {
		place++
	}
	return place
}

// ever reports whether holds is true for one of the states between two positions.
func (s selection) ever(from, to uint64, holds func(position uint64) bool) bool {
	for position := range s.changes(from, to) {
		if holds(position) {
			return true
		}
	}
	return holds(from)
}

package rows

import (
	"bytes"
	"context"
	"encoding/json/jsontext"
	"slices"
	"strings"

	"cairn/event"
	"cairn/fsm"
	"cairn/fsm/fold"
)

// Origin is an event and the fields of a state that it was the last to set. Its State is nil.
type Origin struct {
	HistoryEntry
	Set []string // JSON pointers (RFC 6901). An array is one value
}

// Origins attributes the fields of a state to the events that last set them.
type Origins struct {
	Events   []Origin // the newest first
	LookedAt int      // number of events examined
	// Complete is true if all unattributed fields come from the projection's initial state. Otherwise they may also
	// come from unexamined or deleted events.
	Complete bool
}

const (
	originEvents = 1000     // limit on the events examined
	originStates = 32 << 20 // limit on the total bytes of replayed states
	originNames  = 1 << 20  // limit on the total bytes of JSON pointers
)

// RowOrigins is like Row, but also returns the events that set the row's fields.
func (rd *Reader) RowOrigins(ctx context.Context, name, key string, at Moment, least uint64) (row State, found Origins, err error) {
	row, err = readRows(ctx, rd, name, rowScope{key: key}, at, least, func(r *generationReader) (State, error) {
		row, err := r.row(ctx, key)
		if err != nil {
			return row, err
		}
		found, err = r.origins(ctx, &row)
		return row, err
	})
	return row, found, err
}

// origins replays a row's recent events and records which one last changed each field.
func (r *generationReader) origins(ctx context.Context, row *State) (Origins, error) {
	from, err := r.originStart(row)
	if err != nil {
		return Origins{}, err
	}
	replayed, _, err := r.rowAt(ctx, row.Key, row.Row, from)
	if err != nil {
		return Origins{}, err
	}

	search := originSearch{open: valuesOf(row.Row.State), all: !fold.Exists(&replayed)}
	before := valuesOf(replayed.State)
	types := r.m.Catalog().Types()
	names := r.m.Access()
	if search.all {
		before = valuesOf(row.Init)
	}

	setBy := map[string]int{} // JSON pointer → index in entries of the last event that changed the field
	var entries []HistoryEntry
	err = r.replay(ctx, row.Key, &replayed, max(from, replayed.Last), row.Row.Last, func(e *event.Event) bool {
		after := valuesOf(replayed.State)
		for pointer, value := range after {
			if old, ok := before[pointer]; !ok || old != value {
				setBy[pointer] = len(entries)
			}
		}
		before = after
		entries = append(entries, entryOf(e, types.Current(e.Type), names.Name(e.ByNumber)))
		return true
	})

	set := make([][]string, len(entries))
	for pointer, i := range setBy {
		set[i] = append(set[i], pointer)
	}
	for i, entry := range slices.Backward(entries) {
		if r.view.Deletions.Deleted(entry.Position) {
			search.hide(set[i])
			continue
		}
		search.visit(entry, set[i])
	}
	return search.result(), err
}

// originStart returns the position of the row checkpoint from which origins replays, or 0.
func (r *generationReader) originStart(row *State) (uint64, error) {
	stateSize := max(1, len(row.Row.State))
	affordable := min(originEvents, originStates/stateSize)
	wantedEvents := uint64(max(1, affordable))
	for at := row.Row.Last; at > 0; {
		checkpoint, last, err := r.nearest(row.Key, at-1)
		// A stored row checkpoint with an event count of 0 marks the removal of an earlier row with this key.
		if err != nil || checkpoint.Events == 0 || row.Row.Events-checkpoint.Events >= wantedEvents {
			return last, err
		}
		at = last
	}
	return 0, nil
}

func entryOf(e *event.Event, typ, by string) HistoryEntry {
	return HistoryEntry{Position: e.Position, Version: e.Version, Type: typ, Stream: e.Stream, Time: e.Time, By: by}
}

// originSearch looks for the events that set the values of a state, the newest first.
type originSearch struct {
	Origins
	open   map[string]string // fields not yet attributed to an event, by JSON pointer
	all    bool              // the search reaches the first event
	hidden bool              // deleted events have set some values
}

// visit attributes the fields in set to e, unless a later event has overwritten them.
func (s *originSearch) visit(e HistoryEntry, set []string) {
	s.LookedAt++
	found := s.take(set)
	if len(found) > 0 {
		slices.Sort(found)
		s.Events = append(s.Events, Origin{HistoryEntry: e, Set: found})
	}
}

// hide handles a deleted event. It is not reported, and the values that it set are not attributed to an earlier event.
func (s *originSearch) hide(set []string) {
	attributed := s.take(set)
	if len(attributed) > 0 {
		s.hidden = true
	}
}

// take marks the fields in set as attributed to an event, and returns those that were not attributed before.
func (s *originSearch) take(set []string) (found []string) {
	for _, pointer := range set {
		if _, ok := s.open[pointer]; ok {
			delete(s.open, pointer)
			found = append(found, pointer)
		}
	}
	return found
}

func (s *originSearch) result() Origins {
	s.Complete = !s.hidden && (s.all || len(s.open) == 0)
	return s.Origins
}

// StreamOrigins is like StreamState, but also returns the events that set the state's fields.
func (rd *Reader) StreamOrigins(
	ctx context.Context, stream string, at Moment, least uint64, as Forms,
) (state StreamState, found Origins, err error) {
	if err := rd.m.WaitPosition(ctx, least); err != nil {
		return StreamState{}, Origins{}, err
	}
	state, err = retryIfErased(ctx, rd.m, func() (StreamState, error) {
		return buildPage(ctx, rd, func() (StreamState, error) {
			v := rd.m.View(0)
			defer v.Close()
			state, err := stateOfStream(ctx, v, as, stream, at)
			if err != nil {
				return state, err
			}
			found, err = originsOfStream(ctx, v, as, stream, &state, rd.m.Catalog().Types())
			return state, err
		})
	})
	return state, found, err
}

// originsOfStream attributes the fields of a stream's state by scanning its events, which are merge patches, newest
// first.
func originsOfStream(
	ctx context.Context, v *fsm.View, as Forms, stream string, state *StreamState, types interface{ Current(string) string },
) (Origins, error) {
	search := originSearch{open: valuesOf(state.State)}
	firstVersion, err := v.FirstVersion(stream)
	if err != nil {
		return Origins{}, err
	}

	selection := fsm.Selection{Filter: event.Filter{Stream: stream}, Before: state.AsOf + 1, Backward: true}
	err = v.Each(ctx, selection, func(stored *event.Event) (bool, error) {
		search.all = stored.Version == firstVersion
		if hasData, err := hasPayload(v, stored); err != nil || !hasData {
			return true, err
		}
		e := *stored
		if as != nil {
			_ = as.Upcast(&e, 0) // StreamState.merge has already handled any error
		}

		var set []string
		if e.ContentType == "" {
			for pointer, value := range valuesOf(e.Data) {
				if value == "null" { // removing a member may have left an empty object
					pointer = pointer[:strings.LastIndexByte(pointer, '/')]
				}
				set = append(set, pointer)
			}
		}
		search.visit(entryOf(stored, types.Current(stored.Type), stored.By), set)
		return len(search.open) > 0 && search.LookedAt < originEvents, nil
	})
	return search.result(), err
}

// valuesOf flattens a JSON object into its leaf values, keyed by JSON pointer. Arrays and empty objects are leaves. It
// stops once the pointers total originNames bytes.
func valuesOf(object []byte) map[string]string {
	values := map[string]string{}
	size := 0
	decoder := jsontext.NewDecoder(bytes.NewBuffer(object))
	var walk func() bool
	walk = func() bool {
		if decoder.PeekKind() != '{' {
			value, err := decoder.ReadValue()
			pointer := string(decoder.StackPointer())
			if err == nil && pointer != "" {
				size += len(pointer)
				values[pointer] = string(value)
			}
			return err == nil && size < originNames
		}

		if _, err := decoder.ReadToken(); err != nil {
			return false
		}
		empty := true
		for decoder.PeekKind() == '"' {
			empty = false
			if _, err := decoder.ReadToken(); err != nil || !walk() {
				return false
			}
		}
		_, err := decoder.ReadToken()
		pointer := string(decoder.StackPointer())
		if empty && err == nil && pointer != "" {
			size += len(pointer)
			values[pointer] = "{}"
		}
		return err == nil
	}
	walk()
	return values
}

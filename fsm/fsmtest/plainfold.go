package fsmtest

import (
	"fmt"
	"maps"
	"slices"

	"pgregory.net/rapid"

	"cairn/event"
	"cairn/feature/rows"
	"cairn/fsm/fold"
	"cairn/fsm/projection"
)

// Stamped runs Machine.Check on an append, which sets its schema versions, and returns its command.
func Stamped(t *rapid.T, m *Node, a event.Append) event.Command {
	if refused, err := m.Check(&a); err != nil || refused != nil {
		t.Fatalf("check: %+v, %v", refused, err)
	}
	return Appended(a)
}

// PlainRow is a projection row in the reference model against which tests compare the real rows.
type PlainRow struct {
	State   []byte // nil if the row was deleted or failed on its first event
	Failed  bool
	History []string // the state after each event that changed it
}

// streamLives holds, for each stream, the positions of its events and of its full deletions.
type streamLives map[string]*struct{ events, ends []uint64 }

// LivesOf returns the positions of each stream's events and of the deletions that removed its row. The result is empty
// unless g is keyed by stream.
func LivesOf(t Failer, all []event.Event, g *projection.Generation) streamLives {
	t.Helper()
	lives := streamLives{}
	if !g.ByStream() {
		return lives
	}
	for i := range all {
		e := &all[i]
		if lives[e.Stream] == nil {
			lives[e.Stream] = new(struct{ events, ends []uint64 })
		}
		lives[e.Stream].events = append(lives[e.Stream].events, e.Position)
		if !event.IsDeletion(e) {
			continue
		}
		body, err := event.DecodeDeletion(e)
		if err != nil {
			t.Fatalf("%v", err)
		}
		for _, stream := range fold.EndedStreams(g, body) {
			lives[stream].ends = append(lives[stream].ends, e.Position)
		}
	}
	return lives
}

// ThenRows is the expected result of listing rows as of an earlier position, with the streams omitted because they were
// deleted later.
type ThenRows struct {
	Rows    map[string]PlainRow
	Deleted map[string]bool
}

// Then returns the expected listing as of position, given the rows that existed at that position. It omits the rows of
// streams deleted later.
func (l streamLives) Then(position uint64, rows map[string]PlainRow) ThenRows {
	then := ThenRows{maps.Clone(rows), map[string]bool{}}
	for stream, life := range l {
		events := slices.DeleteFunc(slices.Clone(life.events), func(p uint64) bool { return p > position })
		if len(events) == 0 {
			continue
		}
		after := slices.DeleteFunc(slices.Clone(life.ends), func(p uint64) bool { return p < events[len(events)-1] })
		if len(after) > 0 && after[0] > position {
			then.Deleted[stream] = true
			delete(then.Rows, stream)
		}
	}
	return then
}

// LineOf returns a row as one line of text, for comparisons.
func LineOf(r rows.State) string {
	return fmt.Sprintf("%s %s %v", r.Key, r.Row.State, r.Row.Failed != nil)
}

// EndPlainRows removes from the model the rows of the streams that e deletes entirely.
func EndPlainRows(t Failer, rows map[string]PlainRow, e *event.Event) {
	t.Helper()
	body, err := event.DecodeDeletion(e)
	if err != nil {
		t.Fatalf("%v", err)
	}
	for _, d := range body.Streams {
		if d.Whole {
			delete(rows, d.Stream)
		}
	}
}

package fold

import (
	"cmp"

	"cairn/event"
	"cairn/fsm/index"
	"cairn/fsm/projection"
)

// Snapshots of a row's earlier states (kept states) are stored so that a historical read replays few events.
const (
	// KeepEvents is the minimum number of events between two snapshots of a row.
	KeepEvents = 256
	// The events between two snapshots of a row must also total keepFactor times the size of its state, which bounds
	// the space that snapshots use.
	keepFactor = 4
	// eventOverhead is the cost of reading an event in addition to its data, as a number of bytes.
	eventOverhead = 64
)

// Change tracks the modification of one projection row by one event.
//
// An event may have several parts that affect the same row. Fold is called for each of them, and records then derives
// the index records (see keys.go) from the row before and after the whole event.
type Change struct {
	key     string
	before  projection.Row // the row before the event
	Row     projection.Row // the row after the parts of the event applied so far
	Changed bool           // the event is part of the row's history
	folds   bool           // the projection has a rule for the event's type
	states  knownStates    // the states of before and Row; set only if the projection has indexes
}

// ChangeOf returns a Change that starts from row.
func ChangeOf(key string, row projection.Row) Change {
	return Change{key: key, before: row, Row: row}
}

// Fold applies the event, or its current part, to the row. in holds the upcast event. If guards is true, Fold evaluates
// the guards and returns a violation or error without changing the row. Otherwise an error marks the row as failed.
func (c *Change) Fold(g *projection.Generation, in *projection.Input, e *event.Event, guards bool) (*projection.Violation, error) {
	if c.Row.Failed != nil {
		return nil, nil
	}
	var step projection.Transition
	violation, err := g.StepInto(&step, c.Row.State, in, guards)
	switch {
	case violation != nil || err != nil && guards:
		return violation, err
	case err != nil:
		c.stop(e.Position, err.Error())
		return nil, nil
	}

	c.folds, _ = g.Concerns(in.Type()) // all parts of an event have the same type
	if !step.Changed {
		return nil, nil
	}
	if len(g.Indexes()) > 0 {
		c.states = c.states.then(knownStates{knownState{c.Row.State, step.Before}, knownState{step.Next, step.After}})
	}
	c.count(g, e.Position, SizeOf(e), step.Next != nil)
	c.Row.State = step.Next
	return nil, nil
}

// SizeOf returns the size of the data with which an event was appended. If e holds an extract, that is not the length of
// e.Data, which may be shorter or longer.
func SizeOf(e *event.Event) uint64 { return cmp.Or(uint64(e.DataSize), uint64(len(e.Data))) }

// count updates everything except the state for an event that changes the row. remains is false if it deletes the row.
func (c *Change) count(g *projection.Generation, position, size uint64, remains bool) {
	c.Changed = true
	if !remains {
		c.Row = projection.Row{Last: position}
		return
	}
	if g.Ends() && !Exists(&c.Row) {
		c.Row.Begun = position
	}
	if c.Row.Events == 0 || c.Row.Last != position { // another part of the event may have counted it
		c.Row.Events++
		c.Row.Since += size + eventOverhead
	}
	c.Row.Last = position
}

// stop reverts the row to its state before the event and marks it as failed, so that it ignores later events.
func (c *Change) stop(position uint64, reason string) {
	c.Row = c.before
	c.Changed = false
	c.Row.Failed = &projection.Failure{Position: position, Reason: reason}
}

// records returns the records that the event changes.
func (c *Change) records(g *projection.Generation, e *event.Event) []index.Pair {
	pairs, changesRow := c.appendHistory(make([]index.Pair, 0, 4), g, e.Position)
	if changesRow {
		pairs = append(pairs, KeysOf(g).rowRecord(c.key, &c.Row))
	}
	return pairs
}

// appendHistory appends the records that the event changes, except that of the row itself, and reports whether that changes too.
func (c *Change) appendHistory(pairs []index.Pair, g *projection.Generation, position uint64) (_ []index.Pair, changesRow bool) {
	keys := KeysOf(g)
	row := &c.Row
	// An event that has no effect now may have one after an earlier event is erased. Keep it in the row's history if it
	// could delete the row.
	inHistory := c.Changed || c.folds && g.Ends()
	if c.before.Failed != nil || !inHistory && row.Failed == nil {
		return pairs, false
	}

	// The event deleted the row if Begun has changed: it is 0 for a deleted row, and greater for a recreated one.
	ended := Exists(&c.before) && row.Begun != c.before.Begun
	born := Exists(row) && (ended || !Exists(&c.before))
	if born && keepsBirths(g) {
		pairs = append(pairs, index.Pair{Key: keys.Birth(position, c.key), Value: []byte(c.key)})
	}
	if row.Failed != nil {
		return append(pairs, keys.failed(c.key, position, row.Failed.Reason)), true
	}

	worthKeeping := row.Events-row.Kept >= KeepEvents && row.Since >= keepFactor*uint64(len(row.State))
	if c.Changed && (!Exists(row) || worthKeeping) {
		row.Kept = row.Events
		row.Since = 0
		pairs = append(pairs, index.Pair{Key: keys.Kept(c.key, position), Value: row.Encode(nil)})
	}
	if !g.ByStream() {
		pairs = append(pairs, index.Pair{Key: keys.Event(c.key, position), Value: []byte{}})
	}
	if ended {
		pairs = append(pairs, keys.ended(c.key, position, c.before.Begun))
	}
	return pairs, c.Changed && (Exists(row) || Exists(&c.before))
}

// keepsBirths reports whether a generation stores which event created each row.
func keepsBirths(g *projection.Generation) bool { return g.Version >= event.ClusterVersionBirths }

// eventRows are the rows that one event touches, in the order of its parts.
type eventRows struct {
	all    []Change
	places map[string]int // indexes in all, by key; nil while there is one row
	bytes  int            // size of the states after the parts that were folded
}

// reset removes all rows and keeps their memory.
func (r *eventRows) reset() {
	clear(r.all)
	r.all = r.all[:0]
	r.places = nil
	r.bytes = 0
}

func (r *eventRows) find(key string) *Change {
	if len(r.all) == 1 && r.all[0].key == key {
		return &r.all[0]
	}
	if at, ok := r.places[key]; ok {
		return &r.all[at]
	}
	return nil
}

func (r *eventRows) add(c Change) *Change {
	r.all = append(r.all, c)
	if len(r.all) == 2 {
		r.places = map[string]int{r.all[0].key: 0}
	}
	if r.places != nil {
		r.places[c.key] = len(r.all) - 1
	}
	return &r.all[len(r.all)-1]
}

// Exists reports whether a row exists, that is, it has at least one event or has failed.
func Exists(row *projection.Row) bool { return row.Events > 0 || row.Failed != nil }

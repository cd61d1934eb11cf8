package check

import (
	"encoding/json"
	"fmt"
	"maps"
	"math"
	"slices"
	"sort"
	"strings"

	"cairn/event"
	"cairn/fsm/projection"
	"cairn/jepsen-lite/history"
)

// definitions is the reference model of projections. It holds the catalogs defined by the streams $projections, $types
// and $erasures of the final log, and the rows obtained by replaying that log in memory. It shares only package
// projection with the nodes' implementation.
//
// To fold an event is to apply it to the state of its row. The model is built in two passes: the first collects each
// catalog and generation, and the second folds the log once per generation. It keeps every state of every row, so a read
// at any position can be checked with a binary search.
type definitions struct {
	events      []event.Event // the final log
	catalogs    []catalogAt
	generations []*generation // every generation that became live, in activation order
	faults      []string      // events that can't be decoded

	registered map[string][]registration // by event type
}

// registration is a schema in the final log.
type registration struct {
	position uint64
	event.SchemaRegistered
}

// catalogAt is the catalog that takes effect at a position.
type catalogAt struct {
	position uint64
	*projection.Catalog
}

// generation is one version of a projection, with all states of its rows.
type generation struct {
	*projection.Generation
	until  uint64 // the position at which another version replaced it; math.MaxUint64 = none
	rows   map[string][]rowState
	keys   []string // sorted row keys
	lost   bool     // an event could not be assigned to a row, so any row may be incomplete
	broken []string // accepted events that break its guards

	events map[string][]*event.Event // applied events, by row key
	hides  []uint64                  // positions of erasures, ascending, that hide events that it has folded
	shown  map[uint64]*generation    // the rows visible to readers after each erasure in hides
}

// rowState is the state of a row from a position on.
type rowState struct {
	position uint64
	state    []byte
	events   uint64
	last     uint64
	failed   uint64
	ended    bool // the row was removed by an event or by the deletion of its stream
}

// defined returns the definitions. They are computed once.
func (v *evidence) defined() *definitions {
	if v.made != nil {
		return v.made
	}
	d := &definitions{events: make([]event.Event, len(v.log)), catalogs: []catalogAt{{0, projection.NewCatalog()}}}
	d.registered = map[string][]registration{}
	v.made = d
	for i := range v.log {
		d.events[i] = stored(&v.log[i])
		d.events[i].Position = uint64(i) + 1
		e := &d.events[i]
		if (event.IsDefinition(e) || event.IsErasure(e)) && len(e.Data) > 0 {
			d.take(e)
		}
		gone := v.deletedBy[uint64(i)+1]
		if gone != nil {
			d.catalogs = append(d.catalogs, catalogAt{uint64(i) + 1, d.last().WithDeleted(gone, uint64(i)+1)})
		}
	}

	for _, g := range d.generations {
		v.fold(g)
	}
	return d
}

// fold folds the whole log, without events that were erased or deleted before the generation was defined.
func (v *evidence) fold(g *generation) {
	for i := range v.made.events {
		e := &v.made.events[i]
		erasedAt := v.erased[i]
		if event.IsDeletion(e) && e.Position > g.ID {
			g.end(e)
		}
		erasedBeforeDefinition := erasedAt > 0 && erasedAt < g.ID
		if g.Unseen.Has(e.Position) || !g.Matches(e) || erasedBeforeDefinition {
			continue
		}
		if erasedAt > 0 {
			g.hides = append(g.hides, erasedAt)
		}
		g.take(v.made.last(), e)
	}
	slices.Sort(g.hides)
	g.hides = slices.Compact(g.hides)
	g.keys = slices.Sorted(maps.Keys(g.rows))
}

// shown returns the view of g that readers see after the erasures up to position by. g itself still reflects the erased
// events.
func (v *evidence) shown(g *generation, by uint64) *generation {
	n, _ := slices.BinarySearch(g.hides, by+1)
	if n == 0 {
		return g
	}
	by = g.hides[n-1]
	if g.shown[by] != nil {
		return g.shown[by]
	}

	next := &generation{Generation: g.Generation, until: g.until, rows: maps.Clone(g.rows), events: map[string][]*event.Event{}}
	hidden := func(e *event.Event) bool { return v.erased[e.Position-1] > 0 && v.erased[e.Position-1] <= by }
	for key, events := range g.events {
		if !slices.ContainsFunc(events, hidden) {
			continue
		}
		delete(next.rows, key)
		for _, e := range events {
			if !hidden(e) {
				next.take(v.made.last(), e)
			}
		}
	}

	next.keys = slices.Sorted(maps.Keys(next.rows))
	if g.shown == nil {
		g.shown = map[uint64]*generation{}
	}
	g.shown[by] = next
	return next
}

// shownWithin returns every view of g that readers may have seen while the log's head was in [from, to].
func (v *evidence) shownWithin(g *generation, from, to uint64) []*generation {
	all := []*generation{v.shown(g, from)}
	for _, by := range g.hides {
		if by > from && by <= to {
			all = append(all, v.shown(g, by))
		}
	}
	return all
}

// stored converts a recorded event to an event.Event.
func stored(e *history.Event) event.Event {
	return event.Event{
		Position: e.Position, Version: e.Version, Time: e.Time, Stream: e.Stream, Type: e.Type, ID: e.ID,
		Schema: e.Schema, Tags: e.Tags, Data: e.Data,
	}
}

// take applies a definition or erasure event to the catalog.
func (d *definitions) take(e *event.Event) {
	r := registration{position: e.Position}
	if e.Type == event.TypeSchemaRegistered && json.Unmarshal(e.Data, &r) == nil {
		d.registered[r.Type] = append(d.registered[r.Type], r)
	}
	next, err := d.last().With(e)
	if err != nil {
		d.faults = append(d.faults, fmt.Sprintf("%s at position %d can't have been accepted: %v", e.Type, e.Position, err))
		return
	}

	d.catalogs = append(d.catalogs, catalogAt{e.Position, next})
	for _, g := range d.generations {
		live, _ := next.Find(g.Name)
		if g.until == math.MaxUint64 && (live == nil || live.ID != g.ID) {
			g.until = e.Position
		}
	}

	for _, name := range next.Names() {
		if history.IsLedger(name) {
			continue // these have thousands of generations, and the decisions checker has its own model of their rows
		}
		live, _ := next.Find(name)
		if live != nil && live.Live == e.Position {
			d.generations = append(d.generations, &generation{
				Generation: live,
				until:      math.MaxUint64,
				rows:       map[string][]rowState{},
				events:     map[string][]*event.Event{},
			})
		}
	}
}

// last returns the catalog at the end of the log.
func (d *definitions) last() *projection.Catalog { return d.catalogs[len(d.catalogs)-1].Catalog }

// at returns the catalog as of a position.
func (d *definitions) at(position uint64) *projection.Catalog {
	return d.catalogs[d.upTo(position)-1].Catalog
}

// upTo returns the number of catalogs that have taken effect at a position.
func (d *definitions) upTo(position uint64) int {
	return sort.Search(len(d.catalogs), func(i int) bool { return d.catalogs[i].position > position })
}

// inForce returns the generations of a projection that were live at any position in [from, to].
func (d *definitions) inForce(name string, from, to uint64) []*generation {
	var found []*generation
	for _, g := range d.generations {
		if g.Name == name && g.Live <= to && g.until > from {
			found = append(found, g)
		}
	}
	return found
}

// was reports whether the predicate holds is true for a projection at any position in [from, to].
func (d *definitions) was(name string, from, to uint64, holds func(live, next *projection.Generation) bool) bool {
	for i, c := range d.catalogs {
		replaced := i+1 < len(d.catalogs) && d.catalogs[i+1].position <= from
		if !replaced && c.position <= to && holds(c.Find(name)) {
			return true
		}
	}
	return false
}

func missing(live, next *projection.Generation) bool { return live == nil && next == nil }

func notLive(live, _ *projection.Generation) bool { return live == nil }

// guards reports whether the generation enforced guards at a position.
func (g *generation) guards(position uint64) bool {
	return g.Guarding() && g.Live < position && position < g.until
}

// take folds one event into its row, and records it if a guard should have rejected it.
func (g *generation) take(c *projection.Catalog, e *event.Event) {
	upcast, err := c.Upcast(g.Generation, e)
	var key string
	ok := false
	var in *projection.Input
	if err == nil {
		in = projection.NewInput(upcast)
		key, ok, err = g.Key(in)
	}
	if err != nil {
		g.takeFailed(c, e, upcast, key, err)
		return
	}
	if !ok {
		return
	}

	g.events[key] = append(g.events[key], e)
	row := g.now(key)
	if row.failed > 0 {
		g.letIn(e, fmt.Sprintf("is for row %q, which stopped at position %d", key, row.failed))
		return
	}

	// The first step only evaluates the guards. The event is in the log, so the second folds it regardless of them.
	_, _, violation, err := g.Step(row.state, in, g.guards(e.Position))
	if err == nil && violation != nil {
		g.letIn(e, fmt.Sprintf("breaks its guard %s of row %q, which was %s", violation.Rule, key, row.state))
	}
	next, changed, _, err := g.Step(row.state, in, false /* guards */)
	switch {
	case err != nil:
		g.letIn(e, "can't be folded: "+err.Error())
		g.stop(key, row, e)
	case changed && next == nil: // the event removes the row
		g.rows[key] = append(g.rows[key], rowState{position: e.Position, last: e.Position, ended: true})
	case changed:
		row.state = next
		row.events++
		row.last = e.Position
		row.position = e.Position
		row.ended = false
		g.rows[key] = append(g.rows[key], row)
	}
}

// takeFailed records an event whose upcast or key failed with err. upcast is nil if the upcast failed.
func (g *generation) takeFailed(c *projection.Catalog, e, upcast *event.Event, key string, err error) {
	folds := true
	guarded := true
	if upcast == nil {
		keys := c.Stranded(g.Generation, e)
		folds = len(keys) > 0
		if folds {
			key = keys[0]
		}
	} else {
		folds, guarded = g.Concerns(upcast.Type)
	}
	if folds || guarded {
		g.letIn(e, "can't be folded: "+err.Error())
	}
	g.lost = g.lost || folds && key == ""
	g.events[key] = append(g.events[key], e)
	row := g.now(key)
	if key != "" && row.failed == 0 {
		g.stop(key, row, e)
	}
}

// stop marks a row as stopped at an event that can't be folded.
func (g *generation) stop(key string, row rowState, e *event.Event) {
	row.failed = e.Position
	row.position = e.Position
	row.ended = false
	if row.state == nil {
		row.state = g.Definition().Init
	}
	g.rows[key] = append(g.rows[key], row)
}

// end removes the rows of the streams that e deletes entirely.
func (g *generation) end(e *event.Event) {
	body, err := event.DecodeDeletion(e)
	if err != nil || !g.ByStream() {
		return // checkDeleted reports the error
	}
	for i := range body.Streams {
		stream := body.Streams[i].Stream
		states := g.rows[stream]
		if body.Streams[i].Whole && len(states) > 0 && !states[len(states)-1].ended {
			g.rows[stream] = append(states, rowState{position: e.Position, last: e.Position, ended: true})
		}
	}
}

// letIn records an accepted event that a guard should have rejected.
func (g *generation) letIn(e *event.Event, why string) {
	if g.guards(e.Position) {
		g.broken = append(g.broken, fmt.Sprintf("position %d (event %q of stream %q) was accepted by projection %s, whose guards are active from position %d: it %s",
			e.Position, e.ID, e.Stream, g.Name, g.Live, why))
	}
}

// now returns the current state of a row; zero if there is none.
func (g *generation) now(key string) rowState {
	states := g.rows[key]
	if len(states) > 0 {
		return states[len(states)-1]
	}
	return rowState{}
}

// row returns a row as of a position; ok is false if it did not exist.
func (g *generation) row(key string, position uint64) (row history.Row, ok bool) {
	states := g.rows[key]
	n := sort.Search(len(states), func(i int) bool { return states[i].position > position })
	if n == 0 || states[n-1].ended {
		return history.Row{}, false
	}
	s := states[n-1]
	return history.Row{Key: key, State: string(s.state), Events: s.events, Position: s.last, Failed: s.failed}, true
}

// list returns the rows with a key prefix as of position, as served by a node that has applied the log up to known. It
// omits rows whose streams were deleted in between, because their history is no longer readable.
func (v *evidence) list(g *generation, prefix string, limit int, position, known uint64) []history.Row {
	var found []history.Row
	for _, key := range g.keys {
		ended := func(e end) bool { return position <= uint64(e.place) && uint64(e.place) < known }
		if !strings.HasPrefix(key, prefix) || g.ByStream() && slices.ContainsFunc(v.ends[key], ended) {
			continue
		}
		if row, ok := g.row(key, position); ok {
			found = append(found, row)
		}
		if limit > 0 && len(found) == limit {
			break
		}
	}
	return found
}

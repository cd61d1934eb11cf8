package fold

import (
	"cmp"
	"errors"
	"fmt"
	"time"

	"cairn/event"
	"cairn/fsm/index"
	"cairn/fsm/projection"
)

// Append applies the events of one append to the live projections with guards, before the append is accepted. It
// buffers the row changes, so that a rejected append changes nothing. It is not safe for concurrent use.
//
// A guard on a small row adds 2.1 µs to the 2.6 µs needed to apply an event (go test ./fsm -bench Guard). Projections
// without guards add no work to Apply.
type Append struct {
	catalog *projection.Catalog
	rows    Source
	first   uint64             // position of the append's first event
	Changes index.Changes      // the records to store if the append is accepted
	bytes   int                // total size of the rows read and the records written
	budget  *projection.Budget // limits the expression steps of the whole append
	input   projection.Input   // the event that is being folded
	unkeyed map[uint64]bool    // cached results of hasUnkeyed, by live generation
	touched eventRows          // rows that the current event touches in the current generation

	isSelective bool // FoldAccepted decodes only the fields that the rules read

	// batched is not nil if the caller adds the index entries at the end, which skips those of intermediate states. It has
	// the known states of the changed rows of the caller's one generation, by key.
	batched    map[string]knownStates
	knownBytes int // size of the JSON that the values in batched may refer to

	Spent Stopwatch // time spent in FoldGuarded; any goroutine may read it
}

// maxGuardBytes limits the rows that one append may read and write. Apply handles nothing else in
// that time, and changed rows stay in memory until the next savepoint.
const maxGuardBytes = 8 << 20

// Source reads the records of projections. Row returns the newest value of a record, or nil if there is none.
type Source interface {
	Row(key []byte) (value []byte, position uint64, err error)
}

// NewAppend returns an Append without changes, which reads the present rows from rows.
func NewAppend(c *projection.Catalog, rows Source) *Append {
	return &Append{catalog: c, rows: rows, budget: projection.NewBudget()}
}

// Reset prepares a for another append and reuses its memory. first is the position of the append's first event. The changes of the
// previous append must already be in rows.
func (a *Append) Reset(c *projection.Catalog, rows Source, first uint64) {
	a.Changes.Reset()
	a.catalog = c
	a.rows = rows
	a.first = first
	a.bytes = 0
	a.budget = projection.NewBudget()
}

// FoldGuarded applies the append's next event to all live generations with guards. It returns the outcome that rejects
// the append, or nil. place is the event's index in the append.
func (a *Append) FoldGuarded(e *event.Event, place int) (*event.Outcome, error) {
	var seen *event.Event // the event in a.input
	for _, g := range a.catalog.Guarding() {
		if !g.Matches(e) {
			continue
		}
		upcast, err := a.catalog.UpcastWithin(g, e, a.budget)
		if err != nil {
			return foldFailed(g, "", place, 0, err), nil
		}
		if upcast != seen {
			a.input.Reset(upcast, a.budget)
			seen = upcast
		}
		begun := time.Now()
		refusal, err := a.foldInto(g, &a.input, e, place)
		a.Spent.Add(g.Name, begun)
		if refusal != nil || err != nil {
			return refusal, err
		}
	}
	return nil, nil
}

// CheckErased returns the outcome that rejects an event which is imported already erased, if a guard forbids its tags, and
// otherwise nil. place is the event's index in the append.
func (a *Append) CheckErased(e *event.Event, place int) *event.Outcome {
	for _, g := range a.catalog.Guarding() {
		key, v, err := g.ForbiddenTags(e, a.budget)
		if err != nil {
			return foldFailed(g, "", place, 0, err)
		}
		if v != nil {
			return &event.Outcome{Code: event.GuardFailed, Guard: &event.GuardFailure{
				Event: place, Projection: g.Name, Key: key, Guard: v.Guard, Rule: v.Rule, Message: v.Message,
			}}
		}
	}
	return nil
}

// Steps returns the number of expression evaluation steps that FoldGuarded has used for this append.
func (a *Append) Steps() int { return a.budget.Spent() }

// foldInto folds the event into the rows of one generation, one part after the other.
func (a *Append) foldInto(g *projection.Generation, in *projection.Input, e *event.Event, place int) (*event.Outcome, error) {
	a.touched.reset()
	folds, guarded := g.Concerns(in.Type())
	needsKey := folds || guarded || g.Version < event.ClusterVersionStranded
	for more := true; more; more = in.NextPart() {
		key, ok, err := g.Key(in)
		if err != nil && needsKey {
			return foldFailed(g, "", place, 0, err), nil
		}
		if err != nil || !ok {
			continue
		}
		if refusal, err := a.foldPart(g, in, e, place, key); refusal != nil || err != nil {
			return refusal, err
		}
	}
	return nil, a.noteTouched(g, e)
}

// foldPart folds the current part of the event into its row.
func (a *Append) foldPart(g *projection.Generation, in *projection.Input, e *event.Event, place int, key string) (*event.Outcome, error) {
	c, err := a.touch(g, key)
	if err != nil {
		return nil, err
	}
	row := &c.before
	if row.Failed != nil {
		stopped := fmt.Errorf("this row stopped at position %d: %s", row.Failed.Position, row.Failed.Reason)
		return foldFailed(g, key, place, row.Last, stopped), nil
	}
	if _, judged := g.Concerns(in.Type()); judged {
		if lost, err := a.hasUnkeyed(g); err != nil || lost {
			return foldFailed(g, key, place, row.Last, errUnkeyed), err
		}
	}
	a.bytes += len(c.Row.State)
	if a.bytes+a.touched.bytes > maxGuardBytes {
		return foldFailed(g, key, place, 0, fmt.Errorf(
			"the rows that this append changes are larger than %d MiB together: append its events in several requests", maxGuardBytes>>20,
		)), nil
	}
	last, err := a.lastBefore(g, key, row.Last)
	if err != nil {
		return nil, err
	}
	violation, err := c.Fold(g, in, e, true)
	if err != nil {
		return foldFailed(g, key, place, last, err), nil
	}
	if violation != nil {
		return &event.Outcome{Code: event.GuardFailed, Guard: &event.GuardFailure{
			Event: place, Projection: g.Name, Key: key, StatePosition: last,
			Guard: violation.Guard, Rule: violation.Rule, Message: violation.Message,
		}}, nil
	}
	a.touched.bytes += len(c.Row.State)
	return nil, nil
}

var errUnkeyed = errors.New("an earlier event can't be folded, and may belong to this row, because its key can't be computed: " +
	"find the event in the status of the projection, and change the projection so that its key works for that event")

// hasUnkeyed reports whether the live generation g has events whose row key could not be computed, in which case its
// guards cannot trust any row. The result is cached, because such events are rejected once g is live.
func (a *Append) hasUnkeyed(g *projection.Generation) (bool, error) {
	lost, known := a.unkeyed[g.ID]
	if known || g.ByStream() {
		return lost, nil
	}
	lost, err := hasUnkeyed(a.rows, g)
	if err != nil {
		return false, err
	}
	if a.unkeyed == nil {
		a.unkeyed = make(map[uint64]bool)
	}
	a.unkeyed[g.ID] = lost
	return lost, nil
}

// lastBefore returns the position of the last event that was folded into a row before this append.
func (a *Append) lastBefore(g *projection.Generation, key string, last uint64) (uint64, error) {
	if last < a.first {
		return last, nil
	}
	row, err := storedRow(a.rows, g, key)
	return row.Last, err
}

// FoldAccepted applies an event that is already in the log to g, without evaluating guards. If evaluation fails, the
// event's row is marked as failed.
func (a *Append) FoldAccepted(g *projection.Generation, e *event.Event) error {
	upcast, err := a.catalog.Upcast(g, e)
	if err != nil {
		return a.stopRows(g, e, err)
	}
	if folds, _ := g.Concerns(upcast.Type); !folds && g.Version >= event.ClusterVersionStranded {
		return nil // an event without a rule changes no row, so its key is irrelevant
	}

	if a.isSelective {
		a.input.Select(g.Projection, upcast)
	} else {
		a.input.Reset(upcast, nil)
	}
	a.touched.reset()
	var keyErr error // first error from computing a row key
	for more := true; more; more = a.input.NextPart() {
		key, ok, err := g.Key(&a.input)
		if err != nil {
			keyErr = cmp.Or(keyErr, err)
			continue
		}
		if !ok {
			continue
		}
		c, err := a.touch(g, key)
		if err != nil {
			return err
		}
		_, _ = c.Fold(g, &a.input, e, false) // an error is recorded in the row as a failure
	}
	if err := a.noteTouched(g, e); err != nil {
		return err
	}
	if keyErr != nil {
		a.note([]index.Pair{KeysOf(g).failed("", e.Position, keyErr.Error())})
	}
	return nil
}

// stopRows marks the rows of an event as failed because the event could not be upcast.
func (a *Append) stopRows(g *projection.Generation, e *event.Event, cause error) error {
	for _, key := range a.catalog.Stranded(g, e) {
		if key == "" {
			a.note([]index.Pair{KeysOf(g).failed("", e.Position, cause.Error())})
			continue
		}
		row, err := a.row(g, key)
		if err != nil {
			return err
		}
		if row.Failed == nil {
			c := ChangeOf(key, row)
			c.stop(e.Position, cause.Error())
			if err := a.noteRow(g, c.records(g, e), knownStates{}); err != nil {
				return err
			}
		}
	}
	return nil
}

// touch returns the row with a key, including the changes by earlier parts of the event. The pointer is valid until the next call.
func (a *Append) touch(g *projection.Generation, key string) (*Change, error) {
	if c := a.touched.find(key); c != nil {
		return c, nil
	}
	row, err := a.row(g, key)
	if err != nil {
		return nil, err
	}
	return a.touched.add(ChangeOf(key, row)), nil
}

// noteTouched adds the records of the rows that e changed in g to a.Changes.
func (a *Append) noteTouched(g *projection.Generation, e *event.Event) error {
	for i := range a.touched.all {
		c := &a.touched.all[i]
		if a.batched != nil && c.Changed && len(g.Indexes()) > 0 {
			a.rememberStates(c, e)
		}
		if err := a.noteRow(g, c.records(g, e), c.states); err != nil {
			return err
		}
	}
	return nil
}

// maxKnownBytes limits Append.knownBytes. Values take several times the memory of their JSON, and keep all of the event's
// text that they were parsed from. The rows of later events are parsed again.
const maxKnownBytes = 2 << 20

// rememberStates adds the states of a row that e has changed to a.batched.
func (a *Append) rememberStates(c *Change, e *event.Event) {
	a.knownBytes += len(c.before.State) + len(c.Row.State) + len(e.Data) + len(e.Meta)
	if a.knownBytes <= maxKnownBytes {
		a.batched[c.key] = a.batched[c.key].then(c.states)
	}
}

// noteRow adds the records of a changed row to a.Changes, and updates its index entries.
func (a *Append) noteRow(g *projection.Generation, pairs []index.Pair, states knownStates) error {
	if a.batched == nil {
		entries, err := entryChanges(g, a, pairs, func(string) knownStates { return states })
		if err != nil {
			return err
		}
		for _, p := range entries {
			a.bytes += len(p.Key)
		}
		a.note(entries)
	}
	a.note(pairs)
	return nil
}

// Row implements Source. It includes the changes of this append.
func (a *Append) Row(key []byte) (value []byte, position uint64, err error) {
	if value, ok := a.Changes.Get(key); ok {
		return value, 0, nil
	}
	return a.rows.Row(key)
}

// row returns a row, including the changes of this append.
func (a *Append) row(g *projection.Generation, key string) (projection.Row, error) {
	return storedRow(a, g, key)
}

// storedRow returns a row, or the zero Row if there is none.
func storedRow(rows Source, g *projection.Generation, key string) (projection.Row, error) {
	value, _, err := rows.Row(KeysOf(g).Row(key))
	if err != nil || value == nil {
		return projection.Row{}, err
	}
	return projection.DecodeRow(value)
}

func (a *Append) note(pairs []index.Pair) {
	for _, p := range pairs {
		a.bytes += len(p.Value)
		a.Changes.Set(p)
	}
}

func foldFailed(g *projection.Generation, key string, place int, last uint64, cause error) *event.Outcome {
	return &event.Outcome{Code: event.FoldFailed, Guard: &event.GuardFailure{
		Event: place, Projection: g.Name, Key: key, Message: cause.Error(), StatePosition: last,
	}}
}

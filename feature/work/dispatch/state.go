package dispatch

import (
	"cmp"
	"context"

	"cairn/event"
	"cairn/fsm"
	"cairn/fsm/group"
	"cairn/fsm/index"
)

// MaxCounted caps the counts of waiting and parked events.
const MaxCounted = 10_000

// State describes a consumer group's progress and backlog.
type State struct {
	Cursor   uint64 // events after this position have not been delivered yet
	UnderWay int    // events leased to workers
	Waiting  int    // events awaiting delivery or retry; capped at MaxCounted, like Parked
	Parked   int
	Delayed  int   // events awaiting their retry time
	Oldest   int64 // timestamp of the oldest leased or waiting event, or 0
	// First is the position of the first unacknowledged event, including parked ones, or 0.
	First uint64
}

// Counted is a group with its state.
type Counted struct {
	*group.Group
	State State
}

// States returns up to limit consumer groups whose names sort after the given one, in name order. If it runs out of
// time it returns fewer, but at least one. more is true if further groups exist. A nil visible selects all groups.
func States(ctx context.Context, m fsm.Reader, after string, limit int, now int64, visible func(*group.Group) bool) (all []Counted, more bool, err error) {
	due := fsm.PageEnd(ctx)
	for _, g := range m.Groups().All() {
		switch {
		case g.Name <= after, visible != nil && !visible(g):
			continue
		case len(all) == limit, len(all) > 0 && due():
			return all, true, nil
		}
		state, err := StateOf(ctx, m, g, now)
		if err != nil {
			return nil, false, err
		}
		all = append(all, Counted{g, state})
	}
	return all, false, nil
}

// StateOf returns a consumer group's state as of the last applied entry. now is the timestamp that an entry proposed
// now would get.
func StateOf(ctx context.Context, m fsm.Reader, g *group.Group, now int64) (State, error) {
	def := withAllNames(m, g)
	searched := m.Idle(g).Searched(def) // no work exists up to here; read before the cursor, or concurrently leased events could be missed
	v := m.View(0)
	defer v.Close()
	counter := &groupCount{ctx: ctx, view: v, def: def, now: now}
	var err error
	counter.Cursor, err = group.Cursor(v.State(), g)
	if err != nil {
		return counter.State, err
	}
	if err = group.EachRow(v.State(), g, counter.row); err != nil {
		return counter.State, err
	}

	err = group.EachParked(v.State(), g, 0, func(p group.Parked) (bool, error) {
		if v.Deleted(p.Position) {
			return true, nil
		}
		counter.Parked++
		if counter.Parked == 1 {
			counter.First = p.Position
		}
		return counter.Parked < MaxCounted, nil
	})
	if err != nil {
		return counter.State, err
	}
	if err := counter.fresh(m, g, searched); err != nil {
		return counter.State, err
	}
	if counter.oldest == 0 {
		return counter.State, nil
	}

	oldest, err := v.Stored(counter.oldest)
	counter.Oldest = oldest.Time
	if counter.First == 0 || counter.oldest < counter.First {
		counter.First = counter.oldest
	}
	return counter.State, err
}

// groupCount counts the events of a group that are not settled.
type groupCount struct {
	State
	ctx    context.Context
	view   *fsm.View
	def    *group.Definition
	now    int64
	oldest uint64 // lowest unacknowledged position seen so far, or 0
}

// row counts the unacknowledged events of one ordering key.
func (c *groupCount) row(id group.ID, row *group.Row) (more bool, err error) {
	if row.Pauses(c.now) {
		c.Delayed++
	}
	last := row.Done
	leaseHasEnded := !row.Parked && row.At <= c.now && len(row.Open) > 0
	isDeleted := leaseHasEnded && c.view.Deleted(row.Open[0]) || id.Alone != 0 && c.view.Deleted(id.Alone)
	if isDeleted {
		return true, nil // the next lease request drops the deleted event
	}
	openCount := len(row.Open)
	if openCount > 0 {
		last = row.Open[openCount-1]
		switch {
		case row.Parked: // parked events are counted separately
		case row.At > c.now:
			c.UnderWay += openCount
		default: // the lease has expired
			c.Waiting += openCount
		}
		if !row.Parked {
			c.note(row.Open[0])
		}
	}

	switch {
	case id.Alone != 0 && len(row.Open) == 0:
		c.Waiting++
		c.note(id.Alone)
	case id.Alone == 0 && row.More:
		err = c.count(fsm.Selection{Filter: c.def.FilterOf(id.Key), After: last, Before: c.Cursor + 1}, id.Key, row.Parked)
	}
	return true, err // never stop early: a seek is allowed only if no event is leased
}

// fresh counts the events that the group has never delivered. It skips the log up to position searched, which is known to have none.
func (c *groupCount) fresh(m fsm.Reader, g *group.Group, searched uint64) error {
	before := c.Waiting
	for after := max(c.Cursor, searched); after < c.view.Position() && c.Waiting < MaxCounted; {
		if err := c.ctx.Err(); err != nil {
			return err
		}
		end := min(after+SearchWindow, c.view.Position())
		window := fsm.Selection{Filter: c.def.Filter(), After: after, Before: end + 1}
		foundOlder := c.Waiting > before
		if err := c.count(window, "", foundOlder); err != nil {
			return err
		}
		after = end
		if c.Waiting == before {
			m.NoteIdle(func(i *fsm.Idle) { i.NoteSearched(c.def, end) }, g)
		}
	}
	return nil
}

// note records position as a candidate for the oldest unacknowledged event.
func (c *groupCount) note(position uint64) {
	if position <= c.view.Position() && (c.oldest == 0 || position < c.oldest) {
		c.oldest = position
	}
}

// count adds the selected events to the backlog count, restricted to key unless it is empty. If held is true, they do not affect the
// backlog's age, for example because a parked event blocks them. Once the count reaches MaxCounted, it only updates that age.
func (c *groupCount) count(s fsm.Selection, key string, held bool) error {
	full := c.Waiting >= MaxCounted
	noneIsOlder := c.oldest > 0 && s.After >= c.oldest
	if full && (held || noneIsOlder) {
		return nil
	}
	first := !held
	return c.each(s, key, func(position uint64) bool {
		if first {
			c.note(position)
			first = false
		}
		if !full {
			c.Waiting++
		}
		return c.Waiting < MaxCounted
	})
}

// each visits the positions of the group's events in s, restricted to key unless it is empty. It reads no events if the
// index can decide which ones match, because a listing would otherwise read a shared backlog once for each group.
func (c *groupCount) each(s fsm.Selection, key string, visit func(position uint64) (more bool)) error {
	if key == "" {
		s.Filter.Query.Streams = c.def.Match.Streams
	}
	if key == "" && c.def.Match.Within == nil {
		positions, exact, indexed := c.view.Index().Select(&s.Filter, s.After, s.Before, false)
		if indexed {
			defer positions.Close()
		}
		if exact {
			return c.eachIndexed(positions, s, visit)
		}
	}
	return c.view.Each(c.ctx, s, func(e *event.Event) (bool, error) {
		skip := !c.def.Delivers(e) || key != "" && c.def.IDOf(e).Key != key
		return skip || visit(e.Position), nil
	})
}

// eachIndexed visits the positions that the index has found for s, except for history that the group skips.
func (c *groupCount) eachIndexed(positions index.Iter, s fsm.Selection, visit func(position uint64) (more bool)) error {
	history := c.view.Index().History(s.After)
	defer history.Close()
	var skipped uint64 // the next position of history
	maySkip := !c.def.History
	for {
		p, ok := positions.Next()
		if !ok || p >= s.Before {
			break
		}
		if maySkip && skipped < p {
			history.Seek(p)
			skipped, maySkip = history.Next()
		}
		if p != skipped && !visit(p) {
			break
		}
	}
	return cmp.Or(positions.Err(), history.Err())
}

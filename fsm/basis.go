package fsm

import (
	"context"

	"cairn/event"
	"cairn/fsm/index"
	"cairn/fsm/projection"
	"cairn/fsm/removed"
)

// A basis is the position at which a client has read a selection: a stream, a query or a row. This file answers one
// question for both reads and appends: has the selection changed since then?
//
// New events are not the only changes. Erasures, deletions, schemas, redefinitions and restores rewrite what a read at
// an earlier position returns. A read is therefore stale if its selection was rewritten after its position, and an
// event.UnchangedSince condition fails if its selection was rewritten or appended to.
//
// The answer has three properties:
//
//   - It depends only on the log, because Apply uses it.
//   - It is monotonic: a selection that has changed since a basis has changed at every later position. For that reason
//     all lookups include deleted events. A client whose retry was rejected thus knows that no delayed attempt can commit.
//   - Changes to other events do not count. There are two exceptions: an erased token name may appear in any event, and
//     a basis that is older than the remembered deletions fails if its selection has any deleted event.

// rewrites is the part of the state that determines how earlier events are read.
type rewrites struct {
	removed.Removals
	catalog   *projection.Catalog
	ancestors []event.Ancestor
}

func (s *state) rewrites() rewrites { return rewrites{s.Removals, s.catalog, s.ancestors} }

func (p progress) rewrites() rewrites { return rewrites{p.Removals, p.catalog, p.lineage.ancestors} }

func (v *View) rewrites() rewrites { return rewrites{v.Removals, v.catalog, v.ancestors} }

// newest returns the position of the last event that may have erased, deleted or upcast others.
func (r rewrites) newest() uint64 {
	return max(r.Erasures.NewestPosition(), r.Deletions.NewestPosition(), r.catalog.Changed())
}

// including returns r with the removals in hiding, if those are newer.
func (r rewrites) including(hiding *removed.Removals) rewrites {
	if hiding != nil && max(hiding.Erasures.NewestPosition(), hiding.Deletions.NewestPosition()) > r.newest() {
		r.Removals = *hiding
	}
	return r
}

// ofAll returns a change after c.After that applies regardless of the selected events, or "".
func (r rewrites) ofAll(c *event.Condition) event.Change {
	if n := len(r.ancestors); n > 0 && c.After <= r.ancestors[n-1].Position {
		return event.ChangeRestored // a restore also applies removals that were made after its target
	}
	if c.Projection != "" && r.catalog.RedefinedAfter(c.Projection, c.After) {
		return event.ChangeRedefined
	}
	return ""
}

// selection returns the query for the stored events that c selects.
func (r rewrites) selection(c *event.Condition) event.Query {
	q := r.catalog.Types().Widen(c.Query)
	if c.Stream != "" {
		q.Streams = []string{c.Stream}
	}
	return q
}

// of returns how the events that c selects in x were rewritten after c.After, or "". The caller knows that they were
// not rewritten up to verifiedTo.
func (r rewrites) of(x *index.View, c *event.Condition, verifiedTo uint64) (event.Change, error) {
	since := max(c.After, verifiedTo)
	change := r.ofAll(c)
	if change != "" || r.newest() <= since {
		return change, nil
	}
	q := r.selection(c)
	erased := index.Events{Lists: r.Erasures.ErasedAfter(since)}
	for _, rewrite := range [...]struct {
		change event.Change
		query  event.Query
		events index.Events
	}{
		{event.ChangeDeleted, q, r.deleted(c, since)},
		{event.ChangeErased, q, erased},
		{event.ChangeErased, event.Query{Streams: []string{event.StreamAccess}}, erased},
		{event.ChangeUpcast, q, index.Events{Types: r.catalog.TypesChangedAfter(since)}},
	} {
		found, err := x.Intersects(rewrite.query, rewrite.events)
		if err != nil || found {
			return rewrite.change, err
		}
	}
	return "", nil
}

// deleted returns a superset of the events of c that were deleted after since.
func (r rewrites) deleted(c *event.Condition, since uint64) index.Events {
	switch {
	case r.Deletions.NewestPosition() <= since:
		return index.Events{}
	case !r.Deletions.RemembersSince(c.After): // not since, which differs between the attempts of one append
		return index.Events{Set: r.Deletions.Events()}
	case c.Stream != "" && r.Deletions.NewestPositionOf(c.Stream) <= since:
		return index.Events{}
	}
	return index.Events{Lists: r.Deletions.DeletedAfter(since)}
}

// violation returns why the event.UnchangedSince condition c does not hold in x, or nil.
func (r rewrites) violation(x *index.View, c *event.Condition, verifiedTo uint64) (*event.Conflict, error) {
	defer x.Hide(x.Hidden())
	x.Hide(nil)
	position, appended, err := x.Conflict(r.selection(c), max(c.After, verifiedTo))
	change := event.ChangeAppended
	if err == nil && !appended {
		position = x.Position()
		change, err = r.of(x, c, verifiedTo)
	}
	if err != nil || change == "" {
		return nil, err
	}
	conflict := &event.Conflict{Kind: c.Kind, Stream: c.Stream, Position: position, Change: change}
	if c.Stream != "" {
		conflict.Position = x.Position()
		if conflict.Expected, err = r.version(x, c.Stream, c.After); err == nil {
			conflict.Actual, err = r.version(x, c.Stream, x.Position())
		}
	}
	return conflict, err
}

// version returns the version that a read of a stream at a position reports now.
func (r rewrites) version(x *index.View, stream string, at uint64) (uint64, error) {
	head, err := x.HeadAt(stream, at)
	if r.Deletions.Deleted(head.Last) {
		return 0, err
	}
	return head.Version, err
}

// Stale reports whether the events up to position at that c selects were rewritten after c.After. If it returns false,
// every read at that position that ended before the call has shown them as they were at that position. c may have both a
// stream and query items. A later call for the same events needs to check only the rewrites after position checked.
func (m *Machine) Stale(ctx context.Context, c *event.Condition, at uint64) (stale bool, checked uint64, err error) {
	hiding := m.published.hiding.Load()
	if r := m.published.get().rewrites().including(hiding); r.newest() <= c.After {
		return r.ofAll(c) != "", c.After, nil
	}
	v := m.View(at)
	defer v.Close()
	v.index.Bound(func(int) error { return context.Cause(ctx) })
	change, err := v.rewrites().including(hiding).of(v.index, c, 0)
	return change != "", max(c.After, v.rewrites().newest()), err
}

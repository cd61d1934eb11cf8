package request

import (
	"cmp"
	"context"
	"slices"

	"cairn/client/api"
	"cairn/event"
	"cairn/fsm/group"
	"cairn/internal/pattern"
)

// Permissions take patterns such as 'acme.*', but selections take literal names. A pattern there would match nothing, and
// a condition with it would always hold. Names may contain a '*', however, so such a name is rejected only if no event
// has it.

// suspect is a name in a selection that resembles a pattern.
type suspect struct {
	what, name, advice string
	having             event.Query // selects the events that literally have the name
}

// NotPattern returns the problem for a name that resembles a pattern, and that nothing has literally.
func NotPattern(what, name, advice string) *Problem {
	return Problemf(api.CodeInvalidRequest, "%s %q is not a pattern, and matches nothing: %s", what, Clip(name), advice)
}

// CheckFilter is like CheckLiteral, for the filter of a read.
func (x *Exchange) CheckFilter(f *event.Filter) error {
	q := f.Query
	q.Category = cmp.Or(q.Category, f.Category)
	q.StreamPrefix = cmp.Or(q.StreamPrefix, f.StreamPrefix)
	if f.Stream != "" && (!q.IsZero() || pattern.HasStarPart(f.Stream)) { // a plain read of a stream allocates nothing
		q.Streams = []string{f.Stream}
	}
	return x.CheckLiteral(q, nil)
}

// CheckLiteral returns an error if a name in q resembles a pattern, unless one of the appended events or a stored one
// has it. The caller must already be authorized for q.
func (x *Exchange) CheckLiteral(q event.Query, appended []event.Event) error {
	for _, s := range x.suspects(q) {
		if slices.ContainsFunc(appended, func(e event.Event) bool { return s.having.Matches(&e) }) {
			continue
		}
		if err := x.checkStored(s); err != nil {
			return err
		}
	}
	return nil
}

// checkStored returns an error unless a stored event, even a deleted one, literally has the suspect name.
func (x *Exchange) checkStored(s suspect) error {
	ctx, cancel := context.WithTimeout(x.Request.Context(), DefaultTimeout)
	defer cancel()
	return x.Node.Confirmed(ctx, func() error {
		v := x.Node.Reads.View(0).WithDeleted()
		defer v.Close()
		v.Index().Bound(func(int) error { return ctx.Err() })
		query := x.Node.Reads.Catalog().Types().Widen(s.having)
		_, found, err := v.Index().Conflict(query, 0)
		if err != nil || found {
			return err
		}
		return NotPattern(s.what, s.name, s.advice)
	})
}

// suspects returns the names in q that resemble patterns.
func (x *Exchange) suspects(q event.Query) (all []suspect) {
	const usePrefix = "select several streams by their prefix, without the '*'"
	add := func(what, name, advice string, having event.Query) {
		if !x.Caller.MayReadAll() { // the answer must not depend on streams outside the selection
			having.Category = q.Category
			having.StreamPrefix = q.StreamPrefix
			if having.Streams == nil {
				having.Streams = slices.Clone(q.Streams)
			}
		}
		all = append(all, suspect{what, name, advice, having})
	}
	if pattern.Resembles(q.StreamPrefix) {
		add("the stream prefix", q.StreamPrefix, "leave out the '*'", event.Query{StreamPrefix: q.StreamPrefix})
	}
	if pattern.Resembles(q.Category) {
		add("the category", q.Category, "name one category in full", event.Query{Category: q.Category})
	}

	for _, stream := range q.Streams {
		if pattern.HasStarPart(stream) {
			add("the stream", stream, usePrefix, event.Query{Streams: []string{stream}})
		}
	}
	for _, item := range q.Items {
		for _, typ := range item.Types {
			if pattern.Resembles(typ) && !x.Node.isDelivered(typ) {
				add("the type", typ, "list each type in full", event.Query{Items: []event.QueryItem{{Types: []string{typ}}}})
			}
		}
		for _, tag := range item.Tags {
			if pattern.HasStarPart(tag) {
				add("the tag", tag, "name a tag in full", event.Query{Items: []event.QueryItem{{Tags: []string{tag}}}})
			}
		}
	}
	return all
}

// isDelivered reports whether a consumer group lists an event type. Workflows query all types of their group, whose
// definition has its own warning about patterns.
func (n *Node) isDelivered(typ string) bool {
	return slices.ContainsFunc(n.Reads.Groups().All(), func(g *group.Group) bool { return slices.Contains(g.Match.Types, typ) })
}

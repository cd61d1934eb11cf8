package request

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"cairn/client/api"
	"cairn/event"
	"cairn/fsm/group"
	"cairn/internal/pattern"
)

// Permissions take patterns such as 'acme.*', but selections take literal names. A pattern there would match nothing, and
// a condition with it would always hold. Names may contain a '*', however, and a decision on 'domain:*.example.com' must
// be able to find that no event has this tag yet. Such a request therefore succeeds with a warning.

// HeaderWarning is the response header that reports a probable mistake in a request.
const HeaderWarning = "Cairn-Warning"

// suspect is a name in a selection that resembles a pattern.
type suspect struct {
	what, name, advice string
	having             event.Query // selects the events that literally have the name
}

// notPattern describes a name that resembles a pattern, and that nothing has literally. The text is ASCII, as headers require.
func notPattern(what, name, advice string) string {
	return fmt.Sprintf("%s %+q is not a pattern, and matches nothing: %s", what, Clip(name), advice)
}

// WarnOfPattern adds a warning to the response if name, which has matched nothing, resembles a pattern.
func (x *Exchange) WarnOfPattern(what, name, advice string) {
	if pattern.Resembles(name) {
		x.Header().Set(HeaderWarning, notPattern(what, name, advice))
	}
}

// WarnOfPrefix is WarnOfPattern for a prefix.
func (x *Exchange) WarnOfPrefix(prefix string) { x.WarnOfPattern("the prefix", prefix, omitStar) }

const omitStar = "leave out the '*'"

// CheckFilter is like CheckLiteral, for the filter of a read.
func (x *Exchange) CheckFilter(f *event.Filter) error {
	q := f.Query
	q.Category = cmp.Or(q.Category, f.Category)
	q.StreamPrefix = cmp.Or(q.StreamPrefix, f.StreamPrefix)
	if f.Stream != "" && (!q.IsZero() || pattern.Resembles(f.Stream)) { // a plain read of a stream allocates nothing
		q.Streams = []string{f.Stream}
	}
	return x.CheckLiteral(q, nil)
}

// CheckLiteral adds a warning to the response if a name in q resembles a pattern, unless one of the appended events or a
// stored one has it. It uses local state, so that it never needs a quorum. The caller must already be authorized for q.
func (x *Exchange) CheckLiteral(q event.Query, appended []event.Event) error {
	warning, err := x.LiteralWarning(q, appended)
	if warning != "" {
		x.Header().Set(HeaderWarning, warning)
	}
	return err
}

// LiteralWarning is like CheckLiteral, but returns the warning, or "", and leaves the response unchanged.
func (x *Exchange) LiteralWarning(q event.Query, appended []event.Event) (string, error) {
	s, err := x.unmatched(q, appended)
	if s == nil {
		return "", err
	}
	return notPattern(s.what, s.name, s.advice), nil
}

// RequireLiteralPrefix is like CheckLiteral for the stream prefix of a condition or a removal, but rejects the request.
func (x *Exchange) RequireLiteralPrefix(q event.Query, appended []event.Event) error {
	if !pattern.Resembles(q.StreamPrefix) {
		return nil
	}
	ctx, cancel := context.WithTimeout(x.Request.Context(), DefaultTimeout)
	defer cancel()
	return x.Node.Confirmed(ctx, func() error {
		s, err := x.unmatched(q, appended)
		if s == nil || s.name != q.StreamPrefix {
			return err
		}
		return Problemf(api.CodeInvalidRequest, "%s", notPattern(s.what, s.name, s.advice))
	})
}

// unmatched returns the first suspect in q that no appended or stored event has, or nil.
func (x *Exchange) unmatched(q event.Query, appended []event.Event) (*suspect, error) {
	for _, s := range x.suspects(q) {
		if slices.ContainsFunc(appended, func(e event.Event) bool { return s.having.Matches(&e) }) {
			continue
		}
		found, err := x.isStored(s.having)
		if err != nil {
			return nil, err
		}
		if !found {
			return &s, nil
		}
	}
	return nil, nil
}

// isStored reports whether this node has an event that matches q, even a deleted one.
func (x *Exchange) isStored(q event.Query) (bool, error) {
	ctx, cancel := context.WithTimeout(x.Request.Context(), DefaultTimeout)
	defer cancel()
	v := x.Node.Reads.View(0).WithDeleted()
	defer v.Close()
	v.Index().Bound(func(int) error { return ctx.Err() })
	_, found, err := v.Index().Conflict(x.Node.Reads.Catalog().Types().Widen(q), 0)
	return found, err
}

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
		add("the stream prefix", q.StreamPrefix, omitStar, event.Query{StreamPrefix: q.StreamPrefix})
	}
	if pattern.Resembles(q.Category) {
		add("the category", q.Category, "name one category in full", event.Query{Category: q.Category})
	}

	for _, stream := range q.Streams {
		if pattern.Resembles(stream) {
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
			if pattern.Resembles(tag) {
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

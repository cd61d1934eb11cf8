package client

import (
	"context"
	"iter"
	"net/http"
	"slices"
	"strings"

	"cairn/event"
)

const headerWarning = "Cairn-Warning"

type warningsKey struct{}

// WithWarnings returns a context whose requests pass the warnings of nodes to report instead of [Config.Logger]. A node
// warns about a probable mistake, such as a name that resembles a pattern and matches nothing. Concurrent requests call
// report concurrently.
func WithWarnings(ctx context.Context, report func(warning string)) context.Context {
	return context.WithValue(ctx, warningsKey{}, report)
}

// noteWarning reports the warning of a response, if it has one. It does not log the same warning twice in a row.
func (c *Client) noteWarning(ctx context.Context, header http.Header) {
	warning := header.Get(headerWarning)
	if warning == "" {
		return
	}
	if report, _ := ctx.Value(warningsKey{}).(func(string)); report != nil {
		report(warning)
		return
	}
	previous := c.lastWarning.Swap(warning)
	if previous != warning {
		c.Logger().Warn("cairn request may be mistaken", "warning", warning)
	}
}

// warnOfStars yields the appends of a pipeline, and warns about conditions with a '*'. The client does not decode the
// warnings in response lines.
func (c *Client) warnOfStars(ctx context.Context, lines iter.Seq[event.Append]) iter.Seq[event.Append] {
	header := http.Header{headerWarning: {"a '*' in a condition is not a pattern: it matches only names that really have it"}}
	return func(yield func(event.Append) bool) {
		lines(func(a event.Append) bool {
			if slices.ContainsFunc(a.Conditions, mayCauseWarning) {
				c.noteWarning(ctx, header)
			}
			return yield(a)
		})
	}
}

// mayCauseWarning reports whether a name in a condition contains a '*'.
func mayCauseWarning(c event.Condition) bool {
	inItem := func(item event.QueryItem) bool { return hasStar(item.Types...) || hasStar(item.Tags...) }
	return hasStar(c.Stream, c.Query.Category) || hasStar(c.Query.Streams...) || slices.ContainsFunc(c.Query.Items, inItem)
}

func hasStar(names ...string) bool {
	return slices.ContainsFunc(names, func(name string) bool { return strings.Contains(name, "*") })
}

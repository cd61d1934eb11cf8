package appends

import (
	"cairn/event"
	"cairn/fsm/access"
	"cairn/httpapi/request"
	"cairn/internal/pattern"
)

func mayAppendHere(x *request.Exchange) error {
	return x.Access.InStream("append", (*access.Caller).MayAppend)
}

// rewritesEvents reports whether a system stream changes how earlier events are read. Any caller may make an append
// conditional on the version of such a stream, which is how clients without a basis validate a read.
func rewritesEvents(stream string) bool {
	return stream == event.StreamErasures || stream == event.StreamTypes || stream == event.StreamDeletions
}

// mayKnowVersion reports whether a failed condition may reveal a stream's version to the caller.
func mayKnowVersion(c *access.Caller, stream string) bool {
	return c.MayAppend(stream) || c.MayRead(stream) || rewritesEvents(stream)
}

// mayDependOnRow reports whether on is the basis of a row, and the caller may use a query condition on the row's stream.
func mayDependOnRow(c *access.Caller, on *event.Condition) bool {
	return on.Projection != "" && c.Rights.Condition && !event.IsSystem(on.Stream)
}

// authorizeAppend checks the caller's permissions for a's events, conditions and acknowledgements, and records the
// caller in a.
func authorizeAppend(x *request.Exchange, a *event.Append) error {
	c := x.Caller
	a.ByNumber = c.Number
	for i := range a.Events {
		e := &a.Events[i]
		if i > 0 && e.Stream == a.Events[i-1].Stream && e.Type == a.Events[i-1].Type {
			continue
		}
		if err := x.Access.MayAppendEvent(e); err != nil {
			return err
		}
	}
	for i := range a.Conditions {
		on := &a.Conditions[i]
		if on.Projection != "" && !x.Node.MayReadRows(c, on.Projection, on.Stream) {
			return x.Access.Missing("projection " + on.Projection)
		}
		if c.Rights.Condition && on.HasQuery() {
			continue
		}
		if on.HasQuery() {
			if err := x.Access.MayQuery(&on.Query, "condition"); err != nil {
				return err
			}
		} else if !mayKnowVersion(c, on.Stream) && !mayDependOnRow(c, on) {
			return x.Access.Missing("read " + on.Stream)
		}
	}
	for i := range a.Settles {
		if name := a.Settles[i].Group; !x.Node.MayWork(c, name) {
			return x.Access.Missing("work " + name)
		}
	}
	for i := range a.Conditions { // this consults the log, so it must follow the authorization
		if err := x.RequireLiteralPrefix(a.Conditions[i].Query, a.Events); err != nil {
			return err
		}
	}
	return nil
}

// literalWarning describes a condition that could never fail because it names a pattern, or returns "". It consults the log,
// so it must follow the authorization.
func literalWarning(x *request.Exchange, a *event.Append) (string, error) {
	for i := range a.Conditions {
		on := &a.Conditions[i]
		selection := on.Query
		if pattern.Resembles(on.Stream) {
			selection = event.Query{Streams: []string{on.Stream}}
		}
		if warning, err := x.LiteralWarning(selection, a.Events); warning != "" || err != nil {
			return warning, err
		}
	}
	return "", nil
}

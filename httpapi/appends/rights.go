package appends

import (
	"cairn/event"
	"cairn/fsm/access"
	"cairn/httpapi/request"
)

func mayAppendHere(x *request.Exchange) error {
	return x.Access.InStream("append", (*access.Caller).MayAppend)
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
		if on.Kind == event.NoMatch {
			if c.Rights.Condition {
				continue
			}
			if err := x.Access.MayQuery(&on.Query, "condition"); err != nil {
				return err
			}
		} else if !c.MayAppend(on.Stream) && !c.MayRead(on.Stream) && on.Stream != event.StreamErasures { // any caller may make an append conditional on no new erasures
			return x.Access.Missing("read " + on.Stream)
		}
	}
	for i := range a.Settles {
		if name := a.Settles[i].Group; !x.Node.MayWork(c, name) {
			return x.Access.Missing("work " + name)
		}
	}
	return nil
}

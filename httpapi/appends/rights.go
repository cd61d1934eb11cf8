package appends

import (
	"cairn/event"
	"cairn/fsm/access"
	"cairn/httpapi/request"
)

func mayAppendHere(x *request.Exchange) error {
	return x.InStream("append", (*access.Caller).MayAppend)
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
		if err := x.MayAppendEvent(e); err != nil {
			return err
		}
	}
	for i := range a.Conditions {
		on := &a.Conditions[i]
		if on.Kind == event.NoMatch {
			if c.Rights.Condition {
				continue
			}
			if err := x.MayQuery(&on.Query, "condition"); err != nil {
				return err
			}
		} else if !c.MayAppend(on.Stream) && !c.MayRead(on.Stream) && on.Stream != event.StreamErasures { // any caller may make an append conditional on no new erasures
			return x.Missing("read " + on.Stream)
		}
	}
	for i := range a.Settles {
		if name := a.Settles[i].Group; !x.Node.MayWork(c, name) {
			return x.Missing("work " + name)
		}
	}
	return nil
}

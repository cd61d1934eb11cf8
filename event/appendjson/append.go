// Package appendjson writes and reads the JSON in which clients send appends: events, conditions, queries and settlements. The Go
// client writes it, and nodes read it. Both directions of each part stand in one file, but for single events, which event.DecodeNew
// reads.
//
// Reading is strict. Its errors are *event.InvalidError and *event.TooLargeError, and name the member. The rules of an append are
// not checked here: event.Append.Check does that. Only one goroutine may use an Encoder or a List.
//
// Other programs should use package client. This package may change.
package appendjson

import (
	"slices"

	"cairn/event"
)

// Append appends the body of POST /v1/append.
func (w *Encoder) Append(a *event.Append) {
	w.Raw("{")
	w.Members(a)
	w.Raw("}")
}

// Members appends the members of an append without braces, so that others can follow.
func (w *Encoder) Members(a *event.Append) {
	w.Raw(`"events":`)
	w.Events(a.Events, true)
	w.conditions(a.Conditions)
	w.settles(a.Settles)
}

// settles appends a comma and the member settles, unless there is nothing to settle.
func (w *Encoder) settles(all []event.Settlement) {
	if len(all) == 0 {
		return
	}
	w.Raw(`,"settles":`)
	list(w, all, func(s *event.Settlement) {
		w.Raw(`{"group":`)
		w.text(s.Group)
		w.Raw(`,"position":`)
		w.Number(s.Position)
		w.Raw(`,"fence":`)
		w.Number(s.Fence)
		w.Raw("}")
	})
}

// Decode decodes an append. It calls other with members that not every append may have.
func Decode(body []byte, other func(name string, raw []byte) error) (event.Append, error) {
	var a event.Append
	var seen [3]bool
	err := EachMember(body, func(name string, raw []byte) (err error) {
		i := slices.Index([]string{"events", "conditions", "settles"}, name)
		switch {
		case i < 0:
			return other(name, raw)
		case seen[i]:
			return Twice(name)
		}
		seen[i] = true
		switch name {
		case "events":
			a.Events, err = DecodeArray(name, raw, event.MaxAppendEvents, event.DecodeNew)
		case "conditions":
			a.Conditions, err = DecodeArray(name, raw, event.MaxConditions, decodeCondition)
		case "settles":
			a.Settles, err = DecodeArray(name, raw, event.MaxSettles, event.DecodeSettlement)
		}
		return err
	})
	return a, err
}

// Twice returns the error for a member that is there twice.
func Twice(name string) error { return &event.InvalidError{Field: name, Reason: "is there twice"} }

// Package appendjson encodes and decodes the JSON of append requests: events, conditions, queries, settlements and
// timers. The Go client encodes, and nodes decode. Each part has its encoder and decoder in the same file, except for single
// events, which event.DecodeNew decodes.
//
// Decoding is strict, and returns an *event.InvalidError or *event.TooLargeError that identifies the field. Semantic
// validation is left to event.Append.Check. Encoder, Decoder and List are not safe for concurrent use.
//
// This package has no compatibility guarantee. Applications should use package client.
package appendjson

import (
	"fmt"
	"slices"

	"cairn/event"
)

// Append encodes a as the body of POST /v1/append.
func (w *Encoder) Append(a *event.Append) {
	w.Raw("{")
	w.Members(a)
	w.Raw("}")
}

// Members encodes the fields of an append without the enclosing braces, so that the caller can add more.
func (w *Encoder) Members(a *event.Append) {
	w.Raw(`"events":`)
	w.Events(a.Events, true)
	w.conditions(a.Conditions)
	w.settles(a.Settles)
}

// settles writes a comma and the "settles" field, unless all is empty.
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

// Decode decodes an append. It calls other for every field except "events", "conditions" and "settles".
func Decode(body []byte, other func(name string, raw []byte) error) (event.Append, error) {
	return new(Decoder).Append(body, other)
}

// Append is like the function Decode, within the limits of d.
func (d *Decoder) Append(body []byte, other func(name string, raw []byte) error) (event.Append, error) {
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
			a.Events, err = d.Events(name, raw)
		case "conditions":
			a.Conditions, err = d.Conditions(name, raw)
		case "settles":
			a.Settles, err = DecodeArray(name, raw, event.MaxSettles, d.settlement)
		}
		return err
	})
	return a, err
}

// Twice returns the error for a duplicate JSON field.
func Twice(name string) error { return &event.InvalidError{Field: name, Reason: "appears twice"} }

// Unknown returns the error for an unknown JSON field. known lists the valid ones.
func Unknown(name, known string) error {
	return &event.InvalidError{Field: "body", Reason: fmt.Sprintf("%.64q is not a known member; they are %s", name, known)}
}

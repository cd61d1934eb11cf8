package clienttest

import (
	"fmt"
	"iter"
	"strings"

	"cairn/event"
)

// FileContents is the content of the file in download tests.
const FileContents = "0123456789abcdef"

// OneEvent returns a batch with a single event.
func OneEvent() []event.Event { return []event.Event{{Type: "T", Data: []byte(`{"a":1}`)}} }

// Numbered yields n appends to stream "a", with event IDs counting from 0.
func Numbered(n int) iter.Seq[event.Append] {
	return func(yield func(event.Append) bool) {
		for i := range n {
			if !yield(event.Append{Events: []event.Event{{Stream: "a", Type: "T", ID: fmt.Sprint(i)}}}) {
				return
			}
		}
	}
}

// Positions returns the positions in the inclusive range [from, to].
func Positions(from, to uint64) []uint64 {
	var list []uint64
	for p := from; p <= to; p++ {
		list = append(list, p)
	}
	return list
}

// OrderEvent returns an event that is tagged with order 7.
func OrderEvent(typ string) event.Event { return event.Event{Type: typ, Tags: []string{"order:7"}} }

// EventTypes joins the types of events with spaces, omitting the prefix of the "fulfil" workflow.
func EventTypes(events []event.Event) string {
	var all []string
	for _, e := range events {
		all = append(all, strings.TrimPrefix(e.Type, "fulfil."))
	}
	return strings.Join(all, " ")
}

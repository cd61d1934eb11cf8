package release

import (
	"encoding/json/v2"
	"fmt"
	"iter"
	"slices"

	"cairn/event"
)

// Abandoned returns the positions of the definitions that the events of '$types' abandon. They include the registration
// of a schema that was pending without a release, and could never become active.
func Abandoned(events iter.Seq2[event.Event, error]) (positions []uint64, err error) {
	for e, err := range events {
		if err != nil {
			return nil, err
		}
		if e.Type != event.TypeReleaseAbandoned {
			continue
		}
		var body event.ReleaseAbandoned
		if err := json.Unmarshal(e.Data, &body); err != nil {
			return nil, fmt.Errorf("position %d: %w", e.Position, err)
		}
		positions = append(positions, body.Release)
	}
	return positions, nil
}

// WithoutAbandoned returns the events of '$types' except for those that Abandoned lists. It reads all of them first.
func WithoutAbandoned(events iter.Seq2[event.Event, error]) iter.Seq2[event.Event, error] {
	return func(yield func(event.Event, error) bool) {
		var all []event.Event
		abandoned, err := Abandoned(func(visit func(event.Event, error) bool) {
			events(func(e event.Event, err error) bool {
				e.Data = slices.Clone(e.Data)
				all = append(all, e)
				return visit(e, err)
			})
		})
		if err != nil {
			yield(event.Event{}, err)
			return
		}
		for _, e := range all {
			if !slices.Contains(abandoned, e.Position) && !yield(e, nil) {
				return
			}
		}
	}
}

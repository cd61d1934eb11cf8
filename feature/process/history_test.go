package process_test

import (
	"context"
	"errors"
	"testing"

	"cairn/client/api"
	"cairn/event"
	"cairn/feature/process"
)

// unconvertible is a world in which the event at one position cannot be converted to the worker's schema version.
type unconvertible struct {
	*world
	position uint64
}

func (u unconvertible) Event(ctx context.Context, position uint64) (*event.Event, bool, error) {
	if position == u.position {
		return nil, false, errors.New("the upcast failed")
	}
	return u.world.Event(ctx, position)
}

// A restarted workflow does not need the last event of its previous run. Without that event, the node still detects an import.
func TestReport_RestartAfterUnconvertibleEvent(t *testing.T) {
	for name, c := range map[string]struct {
		cause      string
		wantParked bool
	}{
		"valid position":            {"a", false},
		"position before the cause": {"b", true},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t, nil)
			w.must(w.Add(
				event.Event{Type: "Paid", ID: "a", Tags: []string{tag}},
				event.Event{Type: "Paid", ID: "b", Tags: []string{tag}},
				event.Event{Stream: "fulfil-7", Type: "fulfil.Begun", CausationID: c.cause, Tags: []string{tag}, Data: []byte(`{"after":2,"state":1}`)},
			))
			d, err := w.Next(w.Clock)
			w.must(err)

			report := api.ProcessReport{Begins: definition.Begins, Hears: definition.Hears, Position: d.Position, Fence: d.Fence, Opens: true}
			reply, err := process.Report(t.Context(), unconvertible{w, 2}, &w.group, &report, &w.cache)
			w.must(err)
			isParked := reply.Leave != nil && reply.Leave.How == api.LeavePark
			hasOpened := reply.Leave == nil && reply.Begun != nil
			if isParked != c.wantParked || hasOpened == c.wantParked {
				t.Errorf("parked = %t and opened = %t (%+v), want parked = %t", isParked, hasOpened, reply.Leave, c.wantParked)
			}
		})
	}
}

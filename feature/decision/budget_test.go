package decision_test

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"cairn/event"
	"cairn/feature/decision"
	"cairn/fsm/access"
	"cairn/server/node/nodetest"
)

// hurried is a context that has no time to spare, but never expires.
type hurried struct{ context.Context }

func (hurried) Deadline() (time.Time, bool) { return time.Now(), true }

func TestSummary_LongStream(t *testing.T) {
	w := &world{t: t}
	w.use(nodetest.Start(t, "a", nil))
	filler := slices.Repeat([]event.Event{{Stream: "a", Type: "T"}}, 300)
	add := func(events ...event.Event) uint64 { return must(w.c.Append(t.Context(), "a", events)).Last }
	add(filler...)
	position := add(event.Event{Stream: "a", Type: "T", ID: "x", Meta: []byte(`{"decided_on":{"streams":["a"]}}`)})
	correction := add(event.Event{Stream: "a", Type: "T", Compensates: "x"})
	add(filler...)

	v := w.node.Machine().View(0)
	defer v.Close()
	reader := &access.Caller{Rights: event.Rights{Read: []string{"a"}}}
	d := must(decision.Of(v, w.node.Machine().Catalog(), position, reader))
	s := must(d.Summary(hurried{t.Context()}, nil))
	if s.AsOf != position-1 || s.Count != 256 || !s.CountCapped {
		t.Errorf("got %+v, want a count that is capped at 256, as of %d", s, position-1)
	}
	if !s.CompensationsCapped || !slices.Equal(s.CompensatedBy, []uint64{correction}) {
		t.Errorf("got %+v, want a capped search that found %d", s, correction)
	}
	for _, want := range []string{"only its newest events", fmt.Sprintf("only up to position %d.", position+256)} {
		if got := strings.Join(s.Notes, " "); !strings.Contains(got, want) {
			t.Errorf("got the notes %q, want %q", got, want)
		}
	}
}

// Package cairntest helps to test applications: [Given] tests a decider without a cluster, and [Start] runs a temporary node
// for an integration test. Both may be used in parallel tests.
package cairntest

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"cairn/client"
	"cairn/event"
)

// Scenario is a given/when/then test of a decider.
type Scenario[S any] struct {
	t       testing.TB
	decider client.Decider[S]
	history []event.Event
}

// Given starts a test of a decider. As in a cluster, the events get positions, versions and times, and Fold receives only
// those that Streams or Query select, or all if neither is set. Each test runs twice to detect impure functions.
func Given[S any](t testing.TB, d client.Decider[S], history ...event.Event) Scenario[S] {
	if d.Row != (client.RowKey{}) {
		t.Fatal("only a node can compute a row: call the Decide function with a state, or use cairntest.Start")
	}
	if a := d.Aggregate; a != nil {
		d.Begin, d.Fold = a.Config().Begin, a.Config().Fold
	}
	return Scenario[S]{t, d, history}
}

// Erased returns an event as Fold receives it after an erasure.
func Erased(e event.Event) event.Event {
	e.Erased, e.Data, e.Meta = true, []byte("null"), nil
	return e
}

// When sets the command under test. Without it, the test uses the Decide function of the decider.
func (s Scenario[S]) When(decide func(state *S) ([]event.Event, error)) Scenario[S] {
	s.decider.Decide = decide
	return s
}

// runs has the prefix of a failure in the first and in the second run.
var runs = [...]string{"", "a second run had a different result, so Begin, Fold or Decide is not deterministic: "}

// ThenEvents asserts the new events: their type and data, and their stream, ID and tags if the expected event sets them.
// JSON data is compared regardless of white space and member order.
func (s Scenario[S]) ThenEvents(want ...event.Event) {
	s.t.Helper()
	for _, prefix := range runs {
		events, err := s.run()
		if err != nil {
			s.t.Errorf("%sunexpected error: %v", prefix, err)
			return
		}
		if got, want := s.describe(events, want), s.describe(want, want); got != want {
			s.t.Errorf("%sthe events differ\ngot:\n%swant:\n%s", prefix, got, want)
			return
		}
	}
}

// ThenError asserts an error that matches want according to [errors.Is]. Any *[client.ErasedError] matches any other.
func (s Scenario[S]) ThenError(want error) {
	s.t.Helper()
	isErased := func(err error) bool { return errors.As(err, new(*client.ErasedError)) }
	for _, prefix := range runs {
		events, err := s.run()
		if matches := errors.Is(err, want) || isErased(err) && isErased(want); !matches {
			s.t.Errorf("%sgot %d events and error %v, want error %v", prefix, len(events), err, want)
			return
		}
	}
}

// run folds the history into a new state, and decides.
func (s Scenario[S]) run() ([]event.Event, error) {
	d := &s.decider
	if err := d.Query.Check(); err != nil {
		return nil, err
	}
	var state S
	if d.Begin != nil {
		state = d.Begin()
	}
	versions := map[string]uint64{}
	for i, e := range s.history {
		e.Stream, e.ID, e.Data = s.streamOf(&e), cmp.Or(e.ID, fmt.Sprint("event-", i+1)), storedData(&e)
		versions[e.Stream]++
		e.Position, e.Version = uint64(i+1), versions[e.Stream]
		e.Time = cmp.Or(e.Time, time.Date(2030, 1, 1, 0, 0, i, 0, time.UTC).UnixNano())
		if !s.selects(&e) {
			continue
		}
		if d.FailOnErased && e.Erased {
			return nil, &client.ErasedError{Stream: e.Stream, Version: e.Version, Position: e.Position}
		}
		if err := d.Fold(&state, &e); err != nil {
			return nil, err
		}
	}
	events, err := d.Decide(&state)
	if err != nil || len(events) == 0 {
		return nil, err
	}
	return events, s.check(events)
}

// check validates new events as a node does.
func (s Scenario[S]) check(events []event.Event) error {
	a := event.Append{Events: slices.Clone(events)}
	hasDefaultStream := len(s.decider.Streams) > 0 || s.decider.Query.IsZero()
	for i := range a.Events {
		e := &a.Events[i]
		e.Data, e.IDChosen = storedData(e), e.ID != ""
		if hasDefaultStream {
			e.Stream = s.streamOf(e)
		}
	}
	return a.Check()
}

func (s Scenario[S]) streamOf(e *event.Event) string {
	return cmp.Or(e.Stream, cmp.Or(s.decider.Streams...), "test")
}

func (s Scenario[S]) selects(e *event.Event) bool {
	d := &s.decider
	if d.Query.IsZero() {
		return len(d.Streams) == 0 || slices.Contains(d.Streams, e.Stream)
	}
	return slices.Contains(d.Streams, e.Stream) || d.Query.Matches(e)
}

// describe returns one line per event, with the fields that the corresponding pattern sets.
func (s Scenario[S]) describe(events, patterns []event.Event) string {
	var b strings.Builder
	for i, e := range events {
		pattern := e
		if i < len(patterns) {
			pattern = patterns[i]
		}
		fmt.Fprintf(&b, "\t%s %s", e.Type, normalizedData(&e))
		if pattern.Stream != "" {
			fmt.Fprintf(&b, " stream=%q", s.streamOf(&e))
		}
		if pattern.ID != "" {
			fmt.Fprintf(&b, " id=%q", e.ID)
		}
		if pattern.Tags != nil {
			fmt.Fprintf(&b, " tags=%q", e.Tags)
		}
		b.WriteByte('\n')
	}
	return b.String()
}

// storedData returns a copy of an event's data as a reader receives it.
func storedData(e *event.Event) []byte {
	if len(e.Data) == 0 && e.ContentType == "" {
		return []byte("null")
	}
	return slices.Clone(e.Data)
}

// normalizedData returns compact JSON with sorted members and exact numbers, or a quotation of data that is not JSON.
func normalizedData(e *event.Event) string {
	data := storedData(e)
	d := json.NewDecoder(bytes.NewReader(data))
	d.UseNumber()
	var value any
	if e.ContentType == "" && json.Valid(data) && d.Decode(&value) == nil {
		if normalized, err := json.Marshal(value); err == nil {
			return string(normalized)
		}
	}
	return fmt.Sprintf("bytes(%q)", data)
}

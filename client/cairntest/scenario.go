// Package cairntest helps to test applications: [Given] tests a decider without a cluster, and [Start] runs a temporary node
// for an integration test. Both may be used in parallel tests.
package cairntest

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"cairn/client"
	"cairn/event"
	"cairn/event/appendjson"
)

// Scenario is a given/when/then test of a decider.
type Scenario[S any] struct {
	t       testing.TB
	decider client.Decider[S]
	history []event.Event
}

// Given starts a test of a decider. As in a cluster, the events get positions, versions and times, and Fold receives only
// those that Streams or Query select, or all if neither is set. Each test runs twice to detect impure functions. With
// an Aggregate, the second run copies the state as the cache does.
//
// The test fails if Fold returns an error, or if a node would reject a given or a new event. Only a node checks schemas
// and guards.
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
	e.Erased = true
	e.Data = []byte("null")
	e.Meta = nil
	return e
}

// When sets the command under test. Without it, the test uses the Decide function of the decider.
func (s Scenario[S]) When(decide func(state *S) ([]event.Event, error)) Scenario[S] {
	s.decider.Decide, s.decider.DecideWithTimers = decide, nil
	return s
}

// WhenWithTimers is like [Scenario.When], for a command that sets or cancels timers.
func (s Scenario[S]) WhenWithTimers(decide func(state *S) (client.Writes, error)) Scenario[S] {
	s.decider.Decide, s.decider.DecideWithTimers = nil, decide
	return s
}

// runs has the prefix of a failure in the first and in the second run.
var runs = [...]string{"", "a second run had a different result, so Begin, Fold or Decide is not deterministic, or Clone is not a deep copy: "}

// ThenEvents asserts the new events: their type and data, and every other field that the expected event sets.
// JSON is compared regardless of white space and member order. The command must not set or cancel timers.
func (s Scenario[S]) ThenEvents(want ...event.Event) {
	s.t.Helper()
	s.ThenWrites(client.Writes{Events: want})
}

// ThenWrites is like [Scenario.ThenEvents], but also asserts the timers that the command sets and cancels.
func (s Scenario[S]) ThenWrites(want client.Writes) {
	s.t.Helper()
	for i, prefix := range runs {
		writes, err := s.run(i > 0)
		if err != nil {
			s.t.Errorf("%sunexpected error: %v", prefix, err)
			return
		}
		gotText := s.describeWrites(writes, want)
		wantText := s.describeWrites(want, want)
		if gotText != wantText {
			s.t.Errorf("%sthe events differ\ngot:\n%swant:\n%s", prefix, gotText, wantText)
			return
		}
	}
}

// ThenError asserts that the command is rejected with an error that matches want according to [errors.Is].
// Any *[client.ErasedError] matches any other.
func (s Scenario[S]) ThenError(want error) {
	s.t.Helper()
	isErased := func(err error) bool { return errors.As(err, new(*client.ErasedError)) }
	for i, prefix := range runs {
		writes, err := s.run(i > 0)
		matches := errors.Is(err, want) || isErased(err) && isErased(want)
		if !matches {
			s.t.Errorf("%sgot %d events and error %v, want error %v", prefix, len(writes.Events), err, want)
			return
		}
	}
}

// run folds the history into a new state, and decides. It does not wrap errors of the test's setup, so that they never
// satisfy ThenError.
func (s Scenario[S]) run(cached bool) (client.Writes, error) {
	d := &s.decider
	if err := d.Query.Check(); err != nil {
		return client.Writes{}, err
	}

	var state S
	if d.Begin != nil {
		state = d.Begin()
	}
	versions := map[string]uint64{}
	ids := map[streamID]event.Event{}
	for i, e := range s.history {
		e.Stream = s.streamOf(&e)
		e.Data = storedData(&e)
		if err := validate([]event.Event{e}); err != nil && !event.IsSystem(e.Stream) {
			return client.Writes{}, fmt.Errorf("a node would reject given event %d: %v", i, err)
		}
		if _, used := ids[streamID{e.Stream, e.ID}]; used {
			return client.Writes{}, fmt.Errorf("a node would reject given event %d: its stream already has the id %q", i, e.ID)
		}

		e.ID = cmp.Or(e.ID, fmt.Sprint("event-", i+1))
		versions[e.Stream]++
		e.Position = uint64(i + 1)
		e.Version = versions[e.Stream]
		e.Time = cmp.Or(e.Time, time.Date(2030, 1, 1, 0, 0, i, 0, time.UTC).UnixNano())
		ids[streamID{e.Stream, e.ID}] = e

		if !s.selects(&e) {
			continue
		}
		if d.FailOnErased && e.Erased {
			return client.Writes{}, &client.ErasedError{Stream: e.Stream, Version: e.Version, Position: e.Position}
		}
		if err := s.fold(&state, e, cached); err != nil {
			return client.Writes{}, fmt.Errorf("fold given event %d: %v", i, err)
		}
	}

	writes, err := d.Writes(&state)
	if err != nil || len(writes.Events) == 0 {
		return client.Writes{}, err
	}
	if err := s.check(writes.Events, ids); err != nil {
		return client.Writes{}, fmt.Errorf("a node would reject the new events: %v", err)
	}
	if err := s.checkTimers(writes); err != nil {
		return client.Writes{}, fmt.Errorf("a node would reject the timers: %v", err)
	}
	return writes, nil
}

// fold applies an event. If cached is set, it does so as the second of two calls that start from the same cached state.
func (s Scenario[S]) fold(state *S, e event.Event, cached bool) error {
	d := &s.decider
	if !cached || d.Aggregate == nil {
		return d.Fold(state, &e)
	}
	clone := d.Aggregate.Config().Clone
	// If Clone is shallow, folding into the copy also changes state, which then has the event twice.
	copyErr := d.Fold(new(clone(*state)), new(e))
	err := d.Fold(state, &e)
	*state = clone(*state)
	return cmp.Or(copyErr, err)
}

type streamID struct{ stream, id string }

// check validates new events as a node that has the given events does.
func (s Scenario[S]) check(events []event.Event, given map[streamID]event.Event) error {
	events = s.addressed(events)
	isRepeated := true // every event repeats an earlier one, so the append is a harmless duplicate
	reused := ""
	for i := range events {
		e := &events[i]
		e.Data = storedData(e)
		if _, known := given[streamID{e.Stream, e.Compensates}]; e.Compensates != "" && !known {
			return fmt.Errorf("event %d compensates %q, but stream %q has no event with that id", i, e.Compensates, e.Stream)
		}
		earlier, used := given[streamID{e.Stream, e.ID}]
		isRepeated = isRepeated && used && event.SameContent(&earlier, e)
		if used {
			reused = e.ID
		} else if e.ID != "" {
			given[streamID{e.Stream, e.ID}] = *e
		}
	}

	if err := validate(events); err != nil {
		return err
	}
	if reused != "" && !isRepeated {
		return fmt.Errorf("the id %q is already in use", reused)
	}
	return nil
}

// validate passes events through the client's encoder, and the node's decoder and checks.
func validate(events []event.Event) error {
	var w appendjson.Encoder
	w.Append(&event.Append{Events: events})
	if w.Err != nil {
		return w.Err
	}
	a, err := appendjson.Decode(w.B, func(string, []byte) error { return event.ErrUnknownMember })
	if err != nil {
		return err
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
		e.Stream = s.streamOf(&e)
		pattern.Type = ""
		pattern.Data = nil
		pattern.IDChosen = false
		for field, stated := range reflect.ValueOf(pattern).Fields() {
			value := reflect.ValueOf(e).FieldByIndex(field.Index).Interface()
			switch name := strings.ToLower(field.Name); {
			case stated.IsZero():
			case name == "meta":
				fmt.Fprintf(&b, " meta=%s", normalizedData(&event.Event{Data: e.Meta}))
			case name == "tags" || stated.Kind() == reflect.String:
				fmt.Fprintf(&b, " %s=%q", name, value)
			default:
				fmt.Fprintf(&b, " %s=%v", name, value)
			}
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

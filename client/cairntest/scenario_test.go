package cairntest

import (
	"errors"
	"fmt"
	"maps"
	"testing"

	"cairn/client"
	"cairn/event"
)

// reporter is a decider that returns one event for each event that it has seen.
var reporter = client.Decider[[]event.Event]{
	Fold: func(seen *[]event.Event, e *event.Event) error {
		*seen = append(*seen, event.Event{Type: e.Type, Data: fmt.Appendf(nil, "[%d,%d,%s]", e.Position, e.Version, e.Data)})
		return nil
	},
	Decide: func(seen *[]event.Event) ([]event.Event, error) { return *seen, nil },
}

func TestGiven_SelectsAndRecords(t *testing.T) {
	tags := []string{"seat:1"}
	d := reporter
	d.Streams, d.Query = []string{"a-1"}, event.Query{Items: []event.QueryItem{{Tags: tags}}}
	history := []event.Event{
		{Type: "InStream", Data: []byte(`{"b":2,"a":1}`)},
		{Type: "Untagged", Stream: "b-1"},
		Erased(event.Event{Type: "Tagged", Stream: "b-1", Tags: tags, Data: []byte(`"Ada"`)}),
	}
	Given(t, d, history...).ThenEvents(
		event.Event{Type: "InStream", Stream: "a-1", Data: []byte(`[1, 1, {"a":1,"b":2}]`)},
		event.Event{Type: "Tagged", Data: []byte(`[3, 2, null]`)},
	)
	d.FailOnErased = true
	Given(t, d, history...).ThenError(&client.ErasedError{})
}

// failures counts the failures of a test instead of reporting them.
type failures struct {
	testing.TB
	count int
}

func (f *failures) Errorf(string, ...any) { f.count++ }

func TestGiven_Fails(t *testing.T) {
	f := &failures{TB: t}
	s, data := Given(f, reporter, event.Event{Type: "A"}), []byte("[1,1,null]")
	calls := 0
	impure := func(*[]event.Event) ([]event.Event, error) {
		calls++
		return []event.Event{{Type: fmt.Sprint(calls)}}, nil
	}
	rejects := func(*[]event.Event) ([]event.Event, error) { return nil, errors.ErrUnsupported }
	failing := client.Decider[int]{Fold: func(*int, *event.Event) error { return errors.ErrUnsupported }}
	for name, assert := range map[string]func(){
		"extra event":         func() { s.ThenEvents() },
		"data":                func() { s.ThenEvents(event.Event{Type: "A"}) },
		"type":                func() { s.ThenEvents(event.Event{Type: "B", Data: data}) },
		"tags":                func() { s.ThenEvents(event.Event{Type: "A", Data: data, Tags: []string{"t"}}) },
		"meta":                func() { s.ThenEvents(event.Event{Type: "A", Data: data, Meta: []byte(`{"a":1}`)}) },
		"correlation":         func() { s.ThenEvents(event.Event{Type: "A", Data: data, CorrelationID: "c"}) },
		"causation":           func() { s.ThenEvents(event.Event{Type: "A", Data: data, CausationID: "c"}) },
		"compensates":         func() { s.ThenEvents(event.Event{Type: "A", Data: data, Compensates: "c"}) },
		"schema":              func() { s.ThenEvents(event.Event{Type: "A", Data: data, Schema: 2}) },
		"invalid given event": func() { Given(f, reporter, event.Event{}).When(rejects).ThenError(errors.ErrUnsupported) },
		"fold error":          func() { Given(f, failing, event.Event{Type: "A"}).ThenError(errors.ErrUnsupported) },
		"no error":            func() { s.ThenError(errors.ErrUnsupported) },
		"impure":              func() { s.When(impure).ThenEvents(event.Event{Type: "1"}) },
	} {
		f.count = 0
		if assert(); f.count != 1 {
			t.Errorf("%s: got %d failures, want 1", name, f.count)
		}
	}
}

func TestGiven_RejectsWhatANodeRejects(t *testing.T) {
	for name, c := range map[string]struct {
		queryTag string
		decided  event.Event
	}{
		"no stream":                 {"t", event.Event{Type: "A"}},
		"empty tag":                 {"t", event.Event{Type: "A", Stream: "a-1", Tags: []string{""}}},
		"array as meta":             {"t", event.Event{Type: "A", Stream: "a-1", Meta: []byte("[]")}},
		"invalid JSON":              {"t", event.Event{Type: "A", Stream: "a-1", Data: []byte("{")}},
		"system stream":             {"t", event.Event{Type: "A", Stream: "$a"}},
		"reused id":                 {"t", event.Event{Type: "A", Stream: "a-1", ID: "used"}},
		"unknown compensated event": {"t", event.Event{Type: "A", Stream: "a-1", Compensates: "other"}},
		"empty query tag":           {"", event.Event{Type: "A", Stream: "a-1"}},
	} {
		f := &failures{TB: t}
		d := client.Decider[int]{Query: event.Query{Items: []event.QueryItem{{Tags: []string{c.queryTag}}}}}
		Given(f, d, event.Event{Type: "B", Stream: "a-1", ID: "used"}).
			When(func(*int) ([]event.Event, error) { return []event.Event{c.decided}, nil }).ThenEvents(c.decided)
		if f.count != 1 {
			t.Errorf("%s: got %d failures, want 1", name, f.count)
		}
	}
}

func TestGiven_DetectsShallowClone(t *testing.T) {
	type counts = map[string]int
	for wantFailures, clone := range []func(counts) counts{maps.Clone[counts], func(c counts) counts { return c }} {
		f := &failures{TB: t}
		aggregate := client.NewAggregate(client.AggregateConfig[counts]{Clone: clone, Begin: func() counts { return counts{} },
			Fold: func(c *counts, e *event.Event) error {
				(*c)[e.Type]++
				return nil
			}})
		Given(f, client.Decider[counts]{Aggregate: aggregate}, event.Event{Type: "A", ID: "first"}).When(func(c *counts) ([]event.Event, error) {
			return []event.Event{{Type: fmt.Sprint((*c)["A"]), Compensates: "first", Meta: []byte(`{"b":2,"a":1}`)}}, nil
		}).ThenEvents(event.Event{Type: "1", Compensates: "first", Meta: []byte(`{"a":1, "b":2}`)})
		if f.count != wantFailures {
			t.Errorf("got %d failures, want %d", f.count, wantFailures)
		}
	}
}

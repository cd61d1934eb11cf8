package cairntest

import (
	"errors"
	"fmt"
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
	for name, assert := range map[string]func(){
		"extra event": func() { s.ThenEvents() },
		"data":        func() { s.ThenEvents(event.Event{Type: "A"}) },
		"type":        func() { s.ThenEvents(event.Event{Type: "B", Data: data}) },
		"tags":        func() { s.ThenEvents(event.Event{Type: "A", Data: data, Tags: []string{"t"}}) },
		"no error":    func() { s.ThenError(errors.ErrUnsupported) },
		"impure":      func() { s.When(impure).ThenEvents(event.Event{Type: "1"}) },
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
		"no stream":       {"t", event.Event{Type: "A"}},
		"empty tag":       {"t", event.Event{Type: "A", Stream: "a-1", Tags: []string{""}}},
		"empty query tag": {"", event.Event{Type: "A", Stream: "a-1"}},
	} {
		f := &failures{TB: t}
		d := client.Decider[int]{Query: event.Query{Items: []event.QueryItem{{Tags: []string{c.queryTag}}}}}
		Given(f, d).When(func(*int) ([]event.Event, error) { return []event.Event{c.decided}, nil }).ThenEvents(c.decided)
		if f.count != 1 {
			t.Errorf("%s: got %d failures, want 1", name, f.count)
		}
	}
}

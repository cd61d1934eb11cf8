package main

import (
	"cmp"
	"encoding/json"
	"errors"
	"iter"
	"testing"

	"cairn/client"
	"cairn/client/cairntest"
	"cairn/event"
)

// writes has the arguments that say what a call writes.
type writes struct {
	Add    json.RawMessage `json:",omitempty"`
	Timers []struct {
		When, Key     string
		Events        []json.RawMessage
		Unless        []json.RawMessage `json:",omitempty"`
		Conditions    []json.RawMessage `json:",omitempty"`
		NoLaterEvents bool              `json:"no_later_events"`
	}
	CancelTimers []string `json:"cancel_timers"`
}

func (w *writes) changesTimers() bool { return len(w.Timers)+len(w.CancelTimers) > 0 }

func (w *writes) decode() (all client.Writes, err error) {
	all.CancelTimers = w.CancelTimers
	if w.Add != nil {
		all.Events, err = newEvents(&arguments{Events: []json.RawMessage{w.Add}})
	}
	for _, t := range w.Timers {
		events, invalid := newEvents(&arguments{Events: t.Events})
		unless, invalidUnless := newEvents(&arguments{Events: t.Unless})
		err = cmp.Or(err, invalid, invalidUnless)
		timer := client.NewTimer{In: duration(t.When), Key: t.Key, Events: events, Unless: unless, NoLaterEvents: t.NoLaterEvents}
		for _, raw := range t.Conditions {
			var c struct {
				Stream        string
				Query         event.Query
				NoLaterEvents bool `json:"no_later_events"` // the only kind that the cases use
			}
			err = cmp.Or(err, decode(raw, &c))
			timer.Conditions = append(timer.Conditions, event.Condition{Kind: event.NoLaterEvents, Stream: c.Stream, Query: c.Query})
		}
		all.Timers = append(all.Timers, timer)
	}
	return all, err
}

// scenario has the arguments of given.
type scenario struct{ When, Then writes }

// passes reports whether the test kit accepts the scenario.
func (s *scenario) passes(t *testing.T) (bool, error) {
	when, whenErr := s.When.decode()
	then, thenErr := s.Then.decode()
	test := &failureRecorder{TB: t}
	cairntest.Given(test, client.Decider[sum]{Streams: []string{"hold-1"}, Fold: (*sum).fold}).
		WhenWithTimers(func(*sum) (client.Writes, error) { return when, nil }).
		ThenWrites(then)
	return !test.failed, errors.Join(whenErr, thenErr)
}

type failureRecorder struct {
	testing.TB
	failed bool
}

func (r *failureRecorder) Errorf(string, ...any) { r.failed = true }

func collectTimers(all iter.Seq2[client.Timer, error]) ([]client.Timer, error) {
	timers := []client.Timer{}
	for timer, err := range all {
		if err != nil {
			return nil, err
		}
		timers = append(timers, timer)
	}
	return timers, nil
}

package main

import (
	"context"
	"encoding/json"
	"errors"
	"sync"
	"testing"

	"cairn/client"
	"cairn/event"
	"cairn/internal/testutil/sample"
)

// TestGeneratedCases runs the generated cases with the Go client.
func TestGeneratedCases(t *testing.T) {
	sample.Long(t)
	var cases []oneCase
	content, err := json.Marshal(generatedCases())
	if err = errors.Join(err, decode(content, &cases)); err != nil {
		t.Fatal(err)
	}
	var running sync.WaitGroup
	slots := make(chan struct{}, 8) // the cases mostly wait between retries
	for _, one := range cases {
		slots <- struct{}{}
		running.Go(func() {
			defer func() { <-slots }()
			t.Run(one.Name, one.run)
		})
	}
	running.Wait()
}

// decision has the arguments of decide and load.
type decision struct {
	writes
	Streams                         []string
	Query                           []event.QueryItem
	Row                             client.RowKey
	Below, Tries                    int
	Aggregate, Linearizable, Reject bool
	FailOnErased                    bool `json:"fail_on_erased"`
}

// sum is the state of a decision.
type sum struct {
	N int `json:"n"`
}

func (s *sum) fold(e *event.Event) error {
	data := sum{N: 1}
	err := json.Unmarshal(e.Data, &data)
	if e.Type == "Reset" {
		s.N = 0
	} else if !e.Erased {
		s.N += data.N
	}
	return err
}

func newSums() *client.Aggregate[sum] {
	return client.NewAggregate(client.AggregateConfig[sum]{Fold: (*sum).fold, Clone: func(s sum) sum { return s }})
}

func (p *program) load(ctx context.Context, a *decision) (any, error) {
	state, read, err := client.LoadRead(ctx, p.client, client.Decider[sum]{Streams: a.Streams, Query: event.Query{Items: a.Query}, Aggregate: p.sums})
	if err != nil {
		return nil, err
	}
	p.last.Store(read)
	return object{"state": state.N, "read": json.RawMessage(read)}, nil
}

func (p *program) missed(ctx context.Context) (any, error) {
	events, read, err := p.client.Missed(ctx, p.last.Load().(string))
	if err != nil {
		return nil, err
	}
	p.last.Store(read)
	return object{"events": forms(events)}, nil
}

func (p *program) appendOnRead(ctx context.Context, a *arguments, events []event.Event, options []client.AppendOption) (client.Result, error) {
	w, err := a.decode()
	if err != nil {
		return client.Result{}, err
	}
	w.Events = events
	read, isText := a.DecidedOn.(string)
	if !isText {
		read = p.last.Load().(string)
	}
	return p.client.AppendOn(ctx, read, w, options...)
}

func (p *program) decide(ctx context.Context, a *decision, settles *client.Delivery) (any, error) {
	add, err := a.decode()
	if err != nil {
		return nil, err
	}
	d := client.Decider[sum]{
		Streams: a.Streams, Query: event.Query{Items: a.Query}, Row: a.Row,
		Tries: a.Tries, Linearizable: a.Linearizable, FailOnErased: a.FailOnErased, Settles: settles,
		DecideWithTimers: func(s *sum) (client.Writes, error) {
			switch {
			case s.N < a.Below:
				return add, nil
			case a.Reject:
				return client.Writes{}, errors.New("rejected")
			}
			return client.Writes{}, nil
		},
	}
	if a.Aggregate {
		d.Aggregate = p.sums
	} else if a.Row == (client.RowKey{}) {
		d.Fold = (*sum).fold
	}
	made, err := client.Decide(ctx, p.client, d)
	return object{"state": made.State.N, "position": made.MinPosition()}, err
}

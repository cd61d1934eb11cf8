package projections_test

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"

	"cairn/client"
	"cairn/event"
	"cairn/httpapi/apitest"
)

// paidTotal sums a stream's payments and appends another, like a client written for schema 1.
func paidTotal(amount string) client.Decider[[]string] {
	return client.Decider[[]string]{
		Streams: []string{"order-1"},
		Fold: func(seen *[]string, e *event.Event) error {
			*seen = append(*seen, e.Type+string(e.Data))
			return nil
		},
		Decide: func(*[]string) ([]event.Event, error) {
			return []event.Event{{Type: "Paid", Data: []byte(`{"amount":` + amount + `}`)}}, nil
		},
	}
}

// Two releases of a service share a stream across a schema change and a rename.
func TestClient_Schemas(t *testing.T) {
	ts := apitest.Serve(t, apitest.NewNode())
	dial := func(schemas map[string]uint32) *client.Client {
		c, err := client.New(client.Config{Nodes: []string{ts.URL}, Fixed: true, Schemas: schemas, RetryFor: -1})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(c.Close)
		return c
	}
	ts.Registers(t, "Paid", euros, strings.Replace(cents, `"unnamed":1,`, "", 1))
	old, late := dial(map[string]uint32{"Paid": 1}), dial(map[string]uint32{"Paid": 2})
	for _, c := range []struct {
		by     *client.Client
		amount string
		want   []string
	}{
		{old, "5", nil},
		{late, "700", []string{`Paid{"amount":500}`}},
		{old, "1.5", []string{`Paid{"amount":5}`, `Paid{"amount":7}`}},
		{late, "1", []string{`Paid{"amount":500}`, `Paid{"amount":700}`, `Paid{"amount":150}`}},
	} {
		d, err := client.Decide(t.Context(), c.by, paidTotal(c.amount))
		if err != nil || !slices.Equal(d.State, c.want) {
			t.Fatalf("%s: got %q, %v; want %q", c.amount, d.State, err, c.want)
		}
	}
	for _, err := range old.AppendStream(t.Context(), slices.Values([]event.Append{{Events: []event.Event{{Stream: "order-1", Type: "Paid", Data: []byte(`{"amount":2}`)}}}}), client.PipelineOptions{}) {
		if err != nil {
			t.Fatal(err)
		}
	}
	if s, err := late.StreamState(t.Context(), "order-1", client.StateOptions{}); err != nil || string(s.State) != `{"amount":200}` {
		t.Errorf("state: %s, %v", s.State, err)
	}
	if e, err := old.EventAt(t.Context(), "order-1", 2); err != nil || e.Schema != 1 || string(e.Data) != `{"amount":7}` {
		t.Errorf("event: %+v, %v", e, err)
	}
	// The old release subscribes until it reaches an event that it cannot read.
	ts.Do("PUT", "/v1/types/Paid/schemas/3", cash, apitest.IsJSON).Check(t, 201)
	if _, err := late.AppendMany(t.Context(), event.Append{Events: []event.Event{{Stream: "order-1", Type: "Paid", Schema: 3, Data: []byte(`{"amount":300,"method":"cash"}`)}}}); err != nil {
		t.Fatal(err)
	}
	var got []string
	store := &checkpoints{}
	err := late.Subscribe(t.Context(), client.AtLeastOnce(store, func(_ context.Context, events []event.Event) error {
		for _, e := range events {
			got = append(got, string(e.Data))
		}
		return nil
	}), client.SubscribeOptions{Filter: event.Filter{Query: event.Query{Items: []event.QueryItem{{Types: []string{"Paid"}}}}}})
	var p *client.Problem
	if !client.IsSchemaUnknown(err) || !errors.As(err, &p) || p.EventType != "Paid" || p.Schema != 3 || p.EventPosition == 0 {
		t.Errorf("the subscription ended with %v", err)
	}
	if want := []string{`{"amount":500}`, `{"amount":700}`, `{"amount":150}`, `{"amount":1}`, `{"amount":200}`}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
	if _, err := client.Decide(t.Context(), late, paidTotal("1")); !client.IsSchemaUnknown(err) {
		t.Errorf("a decision without the newest event: %v", err)
	}
	if _, err := dial(map[string]uint32{"Paid": 9}).ReadStream(t.Context(), "order-1", client.ReadOptions{}); !client.IsSchemaUnknown(err) {
		t.Errorf("a schema that does not exist: %v", err)
	}
}

// checkpoints keeps a checkpoint in memory.
type checkpoints struct{ at client.Checkpoint }

func (c *checkpoints) Load(context.Context) (client.Checkpoint, error) { return c.at, nil }
func (c *checkpoints) Save(_ context.Context, p client.Checkpoint) error {
	c.at = p
	return nil
}

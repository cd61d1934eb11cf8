package main

import (
	"bytes"
	"errors"
	"testing"

	"cairn/client"
	"cairn/event"
	"cairn/examples/internal/define"
	"cairn/internal/testutil/testnode"
)

const wanted = `as stored:
  ItemAdded    schema 1  {"item":"tea","price":3.5}
  ItemAdded    schema 1  {"item":"tea","price":3.5}
  ItemAdded    schema 1  {"item":"pin","price":0.07}
  ItemAdded    schema 2  {"sku":"tea","quantity":3,"cents":350}
  ItemAdded    schema 3  {"sku":"mug","quantity":2,"price":{"cents":900,"currency":"GBP"}}
  ItemRemoved  schema 0  {"sku":"pin"}
as read:
  ItemAdded    schema 3  {"price":{"cents":350,"currency":"EUR"},"quantity":1,"sku":"tea"}
  ItemAdded    schema 3  {"price":{"cents":350,"currency":"EUR"},"quantity":1,"sku":"tea"}
  ItemAdded    schema 3  {"price":{"cents":7,"currency":"EUR"},"quantity":1,"sku":"pin"}
  ItemAdded    schema 3  {"price":{"cents":350,"currency":"EUR"},"quantity":3,"sku":"tea"}
  ItemAdded    schema 3  {"sku":"mug","quantity":2,"price":{"cents":900,"currency":"GBP"}}
  ItemRemoved  schema 0  {"sku":"pin"}
the cart:
  {"items":{"mug":{"cents":{"GBP":1800},"quantity":2},"tea":{"cents":{"EUR":1750},"quantity":5}}}
`

// Events in three schema versions are stored as written, and read in the newest version.
func TestCart(t *testing.T) {
	node := testnode.Start(t)
	ctx := t.Context()
	c, err := client.New(client.Config{Nodes: []string{node}})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	// This projection validates every append (a guard), so each new schema becomes active only after the projection is rebuilt
	// for it.
	guard := []byte("name: watch\nguards: {'*': [{rule: event.stream != 'forbidden'}]}")
	if err := define.Apply(ctx, c, guard); err != nil {
		t.Fatal(err)
	}
	for range 2 { // the second run changes nothing
		var out bytes.Buffer
		if err := run(ctx, []string{"-node", node}, &out); err != nil || out.String() != wanted {
			t.Fatalf("%v\ngot\n%s\nwant\n%s", err, out.String(), wanted)
		}
	}
	// An old application release specifies its schema version, so its events are still accepted.
	old := event.Event{Type: "ItemAdded", Schema: 1, Data: []byte(`{"item":"tea","price":4}`)}
	if _, err := c.Append(ctx, "cart-2", []event.Event{old}); err != nil {
		t.Fatal(err)
	}
	row, err := c.Row(ctx, "cart", "cart-2", client.StateOptions{})
	if want := `{"items":{"tea":{"cents":{"EUR":400},"quantity":1}}}`; err != nil || string(row.State) != want {
		t.Errorf("got %s, %v; want %s", row.State, err, want)
	}
	// Without a schema version, an event gets the newest version that it matches. If it matches none, it is rejected.
	old.Schema = 0
	if _, err := c.Append(ctx, "cart-2", []event.Event{old}); err != nil {
		t.Error(err)
	}
	var p *client.Problem
	none := event.Event{Type: "ItemAdded", Data: []byte(`{"price":"free"}`)}
	if _, err := c.Append(ctx, "cart-2", []event.Event{none}); !errors.As(err, &p) || p.Code != client.CodeSchemaViolation || p.Schema != 3 {
		t.Errorf("got %v", err)
	}
	// Reading the row as of an earlier event returns the state that it had then.
	row, err = c.Row(ctx, "cart", "cart-1", client.StateOptions{AtVersion: 2})
	if want := `{"items":{"tea":{"cents":{"EUR":700},"quantity":2}}}`; err != nil || string(row.State) != want {
		t.Errorf("got %s, %v; want %s", row.State, err, want)
	}
}

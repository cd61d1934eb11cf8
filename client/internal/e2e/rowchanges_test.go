package e2e

import (
	"testing"
	"time"

	"cairn/client"
	"cairn/client/internal/clienttest"
	"cairn/event"
)

// A subscriber to a projection's rows first receives all rows, and then only changes. After a restore, it must compare all rows
// again.
func TestRowChanges(t *testing.T) {
	f := newNode(t)
	c := newClient(t, nil, f.URL)
	addNumbers(f, "a", `{"n":1}`)
	define(t, c, sums)
	ask := func(o client.RowChangesOptions) client.RowChanges {
		t.Helper()
		changes, err := c.RowChanges(clienttest.Context(t), "p", o)
		if err != nil {
			t.Fatal(err)
		}
		return changes
	}
	begin := ask(client.RowChangesOptions{Wait: time.Minute})
	if begin.Compare != "beginning" || begin.Checkpoint.Log == "" || begin.Checkpoint.Position == 0 || begin.Generation == 0 {
		t.Fatalf("got %+v", begin)
	}
	if none := ask(client.RowChangesOptions{After: begin.Checkpoint}); len(none.Rows) != 0 || none.Compare != "" || none.Checkpoint != begin.Checkpoint {
		t.Errorf("got %+v", none)
	}
	addNumbers(f, "b", `{"n":2}`)
	addNumbers(f, "a", `{"n":2}`)
	first := ask(client.RowChangesOptions{After: begin.Checkpoint, Limit: 1, Wait: time.Minute})
	if len(first.Rows) != 1 || first.Rows[0].Key != "b" || first.Rows[0].AsOf != begin.Checkpoint.Position+2 || !first.More {
		t.Errorf("got %+v", first)
	}
	addNumbers(f, "a", `{"n":4}`)
	last := ask(client.RowChangesOptions{After: first.Checkpoint, AsOf: first.AsOf})
	if len(last.Rows) != 1 || string(last.Rows[0].State) != `{"n":3}` || last.More || last.Checkpoint.Position != first.AsOf {
		t.Errorf("got %+v", last)
	}
	f.Restore(otherLog, last.Checkpoint.Position-1)
	f.Add(event.Event{Stream: "c", Type: "T", Data: []byte(`{"n":2}`)})
	if got := ask(client.RowChangesOptions{After: last.Checkpoint}); got.Compare != "history" || got.Checkpoint.Log != otherLog {
		t.Errorf("after a restore: %+v", got)
	}
}

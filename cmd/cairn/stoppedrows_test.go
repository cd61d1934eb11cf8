package main

import (
	"os"
	"testing"
	"testing/fstest"

	"cairn/event"
)

const sumOfPayments = `{"name":"paid","init":{"sum":0},"when":{"Paid":"{'sum': state.sum + event.data.amount}"}}`

// withUnsampledFault returns a node on which sumOfPayments stops row order-bad, at an event that no dry run tests.
func withUnsampledFault(t *testing.T) *processNode {
	n := newProcessNode(t)
	pay := func(hundreds int) {
		for range hundreds {
			events := make([]event.Event, 100)
			for i := range events {
				events[i] = event.Event{Type: "Paid", Data: []byte(`{"amount":1}`)}
			}
			if _, err := n.client.Append(t.Context(), "order-1", events); err != nil {
				t.Fatal(err)
			}
		}
	}
	pay(50)
	n.add("order-bad", "Paid")
	pay(10)
	return n
}

func (n *processNode) expectStoppedRow(out, errs string) {
	n.t.Helper()
	n.expectNo(errs, "in a trial failed")
	n.expect(errs, "warning: paid: in the finished build, 1 row stopped")
	n.expect(errs, `row "order-bad" at position`, "when.Paid")
	n.expect(out, `"stopped":`, `{"projection":"paid","failed":1,"failures":[{"key":"order-bad"`)
}

func TestApply_ReportsStoppedRows(t *testing.T) {
	t.Parallel()
	n := withUnsampledFault(t)
	folder := t.TempDir()
	if err := os.CopyFS(folder, fstest.MapFS{"projections/paid.json": {Data: []byte(sumOfPayments)}}); err != nil {
		t.Fatal(err)
	}
	n.expectStoppedRow(n.succeeds(t, "", "apply", "--yes", "-f", folder))
}

func TestProjectionApply_ReportsStoppedRows(t *testing.T) {
	t.Parallel()
	n := withUnsampledFault(t)
	n.expectStoppedRow(n.succeeds(t, sumOfPayments, "projection", "apply", "-f", "-"))

	out, errs := n.succeeds(t, `{"name":"paid","when":{"Paid":"{}"}}`, "projection", "apply", "-f", "-")
	n.expectNo(out+errs, "stopped")
}

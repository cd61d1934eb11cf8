package backup

import (
	"errors"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"cairn/client/api"
	"cairn/event"
	"cairn/feature/rows"
)

// A backup first lists a node's files, and then copies them. If an erasure completes in between, the copies lack the erased payloads.
// They also lack the erasure event, because it is newer than the list. A restore must report that a payload is missing without a
// recorded reason.
func TestRestore_ErasedWhileBackedUp(t *testing.T) {
	mem := vfs.NewMem()
	n := newSourceAt(t, testLogID, event.ClusterVersionNewest)
	apply := func(c event.Command, err error) {
		t.Helper()
		must(t, err)
		if o := n.apply(t, testNow(), c)[0]; !o.OK() {
			t.Fatalf("%+v", o)
		}
	}
	apply(rows.DefineCommand(n.machine, "total", []byte(`{"match":{"types":["Placed"]},"key":"event.type","init":{"n":0},"when":{"Placed":"{'n': state.n + event.data.n}"}}`)))
	_, g := n.machine.Catalog().Find("total")
	apply(rows.LiveCommand(g, n.last()))
	n.fill(t, 1, 30)
	v := n.machine.View(0)
	erased, err := v.EventAt("order-2", 1)
	must(t, err)
	v.Close()
	listed := false
	n.lie = func(*api.LogFiles) { // runs after the listing and before the first copy
		if listed {
			return
		}
		listed = true
		apply(event.SystemCommand(event.StreamErasures, event.TypePayloadsErased, event.PayloadsErased{
			Erasure: event.NewID(), Reason: "test", Positions: []uint64{erased.Position}, Through: n.last(), History: event.History{Log: testLogID},
		}))
		apply(event.SystemCommand(event.StreamErasures, event.TypeErasuresReleased, event.ErasuresReleased{Through: n.last()}))
		through, _ := n.machine.Storage().WipeTarget()
		must(t, n.machine.Storage().WipeSegments(t.Context(), through))
		must(t, n.machine.Storage().ReclaimSegments(t.Context(), through, n.machine.Storage().ReplacementCount(), nil))
	}
	_, err = runBackup(mem, n)
	must(t, err)

	_, err = restoreTo(mem, testData, RestoreOptions{})
	if uncovered, ok := errors.AsType[*UncoveredError](err); !ok || !uncovered.Unexplained || uncovered.Projection != "total" {
		t.Fatalf("restored: %v", err)
	}
	r, err := restoreTo(mem, testData, RestoreOptions{WithoutLost: true})
	if err != nil || r.Lost != 1 {
		t.Errorf("without what is lost: %+v, %v", r, err)
	}
}

package fsm_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/hashicorp/raft"

	"cairn/event"
	"cairn/feature/removal"
	"cairn/feature/rows"
	. "cairn/fsm/fsmtest"
)

// An extract holds the fields of a deleted event that projections still need. After the event is erased, no read returns its
// extract, and other extracts are unaffected.
func TestExtracts_Erased(t *testing.T) {
	m, l := OpenMachine(t, vfs.NewMem(), nil), NewLedger(t)
	defer m.Close()
	Outcomes(t, m, l.Logs)
	Define(t, l, m, "total", TotalDefinition)
	long := fmt.Sprintf(`2,"text":"%0200d"`, 0)
	first := Decided(t, m, l.Add(Appended(Amount("a-1", "Deposited", long)))).First
	Decided(t, m, l.Add(Appended(Amount("a-1", "Deposited", long))))
	Deleted(t, l, m, removal.DeleteTarget{Stream: "a-1"})
	if !PermitDeletionWipes(t, l, m, func() {}) {
		t.Fatal("nothing to release")
	}
	expect := func(want ...bool) {
		t.Helper()
		v := m.View(0)
		defer v.Close()
		events, err := v.Stream(event.StreamExtracts, 1, false)
		if err != nil {
			t.Fatal(err)
		}
		defer events.Close()
		var got []bool
		for events.Next() {
			e := *events.Event()
			got = append(got, e.Erased)
			one, err := v.Event(e.Position)
			record, failed := v.Record(e.Position)
			if err != nil || failed != nil || one.Erased != e.Erased || record.Erased != e.Erased || e.Erased == strings.Contains(string(e.Data)+string(one.Data), "amount") {
				t.Errorf("%+v, %+v, %v, %v", e, one, err, failed)
			}
		}
		if !slices.Equal(got, want) {
			t.Errorf("erased: %v, want %v", got, want)
		}
	}
	expect(false)
	ancestors := []event.Ancestor{{Log: event.NewID(), Position: 1}}
	m.SetAncestors(ancestors) // as after a restore
	plan, err := m.PlanErasure(t.Context(), removal.EraseTarget{Positions: []uint64{first}})
	if err != nil || !slices.Equal(plan.Positions, []uint64{first}) {
		t.Fatalf("%+v, %v", plan, err)
	}
	Outcomes(t, m, []*raft.Log{l.Add(SystemCommand(t, event.StreamErasures, event.TypePayloadsErased, event.PayloadsErased{
		Erasure: event.NewID(), Reason: "test", Positions: plan.Positions, Projections: plan.Projections, Through: plan.AsOfPosition,
	}))})
	expect(true)
	_, applied := m.Applied()
	Outcomes(t, m, PermitErasureWipes(t, l, m, applied))
	expect(true, false)
	v := m.View(0)
	defer v.Close()
	last, err := v.Event(m.Erasures().NewestPosition())
	if err != nil {
		t.Fatal(err)
	}
	if body, err := event.DecodeErasure(&last); err != nil || !slices.Equal(body.Ancestors, ancestors) {
		t.Errorf("the erasure of the extracts doesn't say which logs this one continues: %s, %v", last.Data, err)
	}
	ExpectState(t, m, "total", "Deposited", rows.Moment{}, `{"last":2,"n":1,"sum":2}`)
}

package fsm_test

import (
	"context"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/hashicorp/raft"

	"cairn/event"
	"cairn/feature/rows"
	. "cairn/fsm/fsmtest"
	"cairn/fsm/projection"
)

func TestGuard_RejectsViolations(t *testing.T) {
	m := OpenMachine(t, vfs.NewMem(), nil)
	defer m.Close()
	l := NewLedger(t)
	Outcomes(t, m, l.Logs)
	Decided(t, m, l.Add(Appended(Amount("a-1", "Deposited", "10"))))
	Define(t, l, m, "account", AccountDefinition)
	ExpectState(t, m, "account", "a-1", rows.Moment{}, `{"balance":10}`)

	o := Decided(t, m, l.Add(Appended(Amount("a-1", "Withdrawn", "11"))))
	if g := o.Guard; o.Code != event.GuardFailed || g.Projection != "account" || g.Message != "insufficient funds" || g.StatePosition != 2 || g.Key != "a-1" {
		t.Errorf("a withdrawal of more than there is: %+v, %+v", o, o.Guard)
	}
	// Within one append, the guard checks the second event against the state after the first.
	both := Amount("a-1", "Withdrawn", "6")
	both.Events = append(both.Events, Amount("a-1", "Withdrawn", "6").Events...)
	if o := Decided(t, m, l.Add(Appended(both))); o.Code != event.GuardFailed || o.Guard.Event != 1 {
		t.Errorf("two withdrawals of which one is covered: %+v", o)
	}
	if o := Decided(t, m, l.Add(Appended(Amount("a-1", "Deposited", `"ten"`)))); o.Code != event.FoldFailed || o.Guard.Message == "" {
		t.Errorf("a deposit of a text: %+v", o)
	}
	// Likewise, the second command in one Raft entry is checked against the state after the first.
	two := Outcomes(t, m, []*raft.Log{l.Add(Appended(Amount("a-1", "Withdrawn", "6")), Appended(Amount("a-1", "Withdrawn", "6")))})
	if two[0].Code != event.Accepted || two[1].Code != event.GuardFailed || two[1].Guard.StatePosition != two[0].First {
		t.Errorf("two withdrawals in one entry: %+v", two)
	}
	ExpectState(t, m, "account", "a-1", rows.Moment{}, `{"balance":4}`)
	ExpectState(t, m, "account", "a-1", rows.Moment{Version: 1}, `{"balance":10}`)
	if v := m.View(0); v.Position() != 5 {
		t.Errorf("refused appends left something: position %d", v.Position())
	} else {
		v.Close()
	}
}

func TestProjection_FailureStopsOnlyItsRow(t *testing.T) {
	m := OpenMachine(t, vfs.NewMem(), nil)
	defer m.Close()
	l := NewLedger(t)
	Outcomes(t, m, l.Logs)
	Define(t, l, m, "total", TotalDefinition)
	for _, a := range []event.Append{Amount("a-1", "Deposited", "1"), Amount("a-1", "Deposited", `"x"`), Amount("a-1", "Deposited", "2"), Amount("a-1", "Withdrawn", "3")} {
		if o := Decided(t, m, l.Add(Appended(a))); !o.OK() {
			t.Fatalf("%+v", o)
		}
	}
	ExpectState(t, m, "total", "Withdrawn", rows.Moment{}, `{"last":3,"n":1,"sum":3}`)
	ctx := context.Background()
	s, err := m.Row(ctx, "total", "Deposited", rows.Moment{}, 7)
	if err != nil || s.Row.Failed == nil || s.Row.Failed.Position != 5 || string(s.Row.State) != `{"last":1,"n":1,"sum":1}` {
		t.Errorf("the row that stopped: %+v, %v", s, err)
	}
	g, _ := m.Catalog().Find("total")
	failures, total, _, err := rows.Failures(m.Machine, g, 5)
	if err != nil || total != 1 || failures[0].Key != "Deposited" || failures[0].Position != 5 {
		t.Errorf("failures %+v, %d, %v", failures, total, err)
	}
}

func generationOfDefinition(t *testing.T, definition string) *projection.Generation {
	t.Helper()
	g, err := projection.NewGeneration(&event.ProjectionDefined{Name: "p", Engine: projection.Engine, Definition: []byte(definition)})
	if err != nil {
		t.Fatal(err)
	}
	g.ID = 7
	return g
}

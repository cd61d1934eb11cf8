package fsm_test

import (
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"cairn/event"
	"cairn/feature/removal"
	"cairn/feature/rows"
	"cairn/fsm"
	. "cairn/fsm/fsmtest"
)

// Once an erasure is applied, no read, row or historical read exposes the payload, even after a restart. Retries are still
// deduplicated by ID.
func TestErase_HiddenAfterRestart(t *testing.T) {
	fs := vfs.NewMem()
	m, l := OpenMachine(t, fs, nil), NewLedger(t)
	Outcomes(t, m, l.Logs)
	Define(t, l, m, "ledger", LedgerProjection)
	for _, name := range []string{"ann", "bob", "cid"} {
		Decided(t, m, l.Add(Appended(Paid("account-1", name))))
	}
	bob := m.Position() - 1
	if o := Decided(t, m, l.Add(Erasing(t, m, bob))); o.Code != event.Accepted {
		t.Fatalf("erasure: %+v", o)
	}
	for range 2 {
		v := m.View(0)
		e, err := v.Event(bob)
		if err != nil || !e.Erased || string(e.Data) != "null" || e.ID != "bob" {
			t.Errorf("Event: %+v, %v", e, err)
		}
		for _, backward := range []bool{false, true} {
			events, err := v.Select(fsm.Selection{Filter: event.Filter{Stream: "account-1"}, Backward: backward})
			if err != nil {
				t.Fatal(err)
			}
			for events.Next() {
				if e := events.Event(); e.Erased != (e.Position == bob) || strings.Contains(string(e.Data), "bob") {
					t.Errorf("Select: %+v", e)
				}
			}
			events.Close()
		}
		v.Close()
		ExpectState(t, m, "ledger", "account-1", rows.Moment{}, `{"names":"anncid","sum":2}`)
		ExpectState(t, m, "ledger", "account-1", rows.Moment{Position: bob}, `{"names":"ann","sum":1}`)
		if s, err := m.StreamState(t.Context(), "account-1", rows.Moment{Position: bob}, 0, m.Catalog().Types()); err != nil || strings.Contains(string(s.State), "bob") {
			t.Errorf("StreamState: %s, %v", s.State, err)
		}
		if o := Decided(t, m, l.Add(Appended(Paid("account-1", "bob")))); o.Code != event.Duplicate || o.First != bob {
			t.Errorf("repeat of an erased event: %+v", o)
		}
		if o := Decided(t, m, l.Add(erasingAgain(t, bob, m))); o.Code != event.Duplicate {
			t.Errorf("the same erasure again: %+v", o)
		}
		if err := m.Close(); err != nil {
			t.Fatal(err)
		}
		m = OpenMachine(t, fs, nil)
	}
	if err := m.Close(); err != nil {
		t.Fatal(err)
	}
}

func erasingAgain(t Failer, position uint64, m *Node) event.Command {
	t.Helper()
	c, err := event.SystemCommand(event.StreamErasures, event.TypePayloadsErased, event.PayloadsErased{
		Erasure: event.NewID(), Reason: "again", Positions: []uint64{position}, Through: m.Position(),
	})
	if err != nil {
		t.Fatalf("command: %v", err)
	}
	return c
}

// An erasure does not change the rows that guards see at once. Guards keep using the current build (generation) of the projection,
// which still counts the erased event. They switch when a build without that event is activated. Whether the payload has been wiped
// from the log makes no difference.
func TestErase_GuardsSwitchGeneration(t *testing.T) {
	const guarding = `{"match":{"category":"account"},"key":"event.stream","init":{"sum":0},"when":{"Paid":"{'sum': state.sum + event.data.amount}"},
 "guards":{"Paid":[{"rule":"state.sum < 3","message":"enough"}]}}`
	m, l := OpenMachine(t, vfs.NewMem(), nil), NewLedger(t)
	defer m.Close()
	Outcomes(t, m, l.Logs)
	Define(t, l, m, "ledger", guarding)
	for _, name := range []string{"ann", "bob", "cid"} {
		Decided(t, m, l.Add(Appended(Paid("account-1", name))))
	}
	Decided(t, m, l.Add(Erasing(t, m, m.Position())))
	if o := Decided(t, m, l.Add(Appended(Paid("account-1", "dan")))); o.Code != event.GuardFailed {
		t.Errorf("before the switch: %+v", o)
	}
	outdated := m.Catalog().Erasing()
	if len(outdated) != 1 || m.Catalog().ErasuresAppliedBefore() != outdated[0].ID {
		t.Fatalf("outdated: %v", outdated)
	}
	again, err := rows.RedefineCommand(m.Machine, outdated[0])
	if err != nil {
		t.Fatal(err)
	}
	if o := Decided(t, m, l.Add(again)); o.Code != event.Accepted {
		t.Fatalf("the same definition again: %+v", o)
	}
	Decided(t, m, l.Add(Enforced(t, m, "ledger")))
	if len(m.Catalog().Erasing()) != 0 {
		t.Error("still outdated after the switch")
	}
	if o := Decided(t, m, l.Add(Appended(Paid("account-1", "dan")))); o.Code != event.Accepted {
		t.Errorf("after the switch: %+v", o)
	}
	ExpectState(t, m, "ledger", "account-1", rows.Moment{}, `{"sum":3}`)
}

// An older cluster version rejects erasures with an explanation.
func TestErase_OldClusterVersion(t *testing.T) {
	m, l := OpenMachine(t, vfs.NewMem(), nil), NewLedgerAt(t, 2)
	defer m.Close()
	Outcomes(t, m, l.Logs)
	Decided(t, m, l.Add(Appended(Paid("account-1", "ann"))))
	if o := Decided(t, m, l.Add(Erasing(t, m, m.Position()))); o.Code != event.Refused || !strings.Contains(o.Reason, "cluster version 3") {
		t.Errorf("got %+v", o)
	}
}

// After a payload is released, no state outside the log depends on it. The log keeps only a salted digest.
func TestErase_ChecksumsDoNotRevealPayload(t *testing.T) {
	sum := func(name string, release bool) uint32 {
		m, l := OpenMachine(t, vfs.NewMem(), nil), NewLedger(t)
		defer m.Close()
		Outcomes(t, m, l.Logs)
		Define(t, l, m, "names", `{"match":{"category":"account"},"key":"event.stream","when":{"Paid":"event.data"},
 "guards":{"Paid":[{"rule":"event.data.name != ''","message":"a name"}]}}`)
		Decided(t, m, l.Add(Appended(Paid("account-1", name))))
		Decided(t, m, l.Add(Erasing(t, m, m.Position())))
		again, err := rows.RedefineCommand(m.Machine, m.Catalog().Erasing()[0])
		if err != nil {
			t.Fatal(err)
		}
		Decided(t, m, l.Add(again))
		Decided(t, m, l.Add(Enforced(t, m, "names")))
		if release {
			c, err := event.SystemCommand(event.StreamErasures, event.TypeErasuresReleased, event.ErasuresReleased{Through: NextErasureToPermit(m)})
			if err != nil {
				t.Fatal(err)
			}
			Decided(t, m, l.Add(c))
		}
		Decided(t, m, l.Add(Appended(Paid("account-1", "dan"))))
		sum, known := m.RowSum(m.Position())
		if !known {
			t.Fatal("the sum is not known")
		}
		return sum.Sum
	}
	if sum("ann", false) == sum("bob", false) {
		t.Error("the test tests nothing: the sums are equal before the release")
	}
	if sum("ann", true) != sum("bob", true) {
		t.Error("the sum tells whether the payload was one or the other")
	}
}

// An imported copy of an erased event is stored as erased. It has a version, and no projection or schema needs its data,
// even after a restart.
func TestErasedCopy(t *testing.T) {
	const guarding = `{"match":{"category":"account"},"key":"event.stream","init":{"sum":0,"names":""},"when":{"Paid":"{'sum': state.sum + event.data.amount, 'names': event.data.name}"},
 "guards":{"Paid":[{"rule":"event.data.amount > 0","message":"none"}]}}`
	fs := vfs.NewMem()
	m, l := OpenMachine(t, fs, func(o *fsm.Options) { o.SavepointEvents = 2 }), NewLedger(t)
	Outcomes(t, m, l.Logs)
	Define(t, l, m, "guarding", guarding)
	copied := One("account-1", "Paid", WithID("1"), func(e *event.Event) { e.Data, e.Erased, e.Tags = []byte("null"), true, []string{"x"} })
	undone := One("account-1", "Undone", WithID("2"), func(e *event.Event) { e.Compensates = "1" })
	for _, a := range []event.Append{copied, undone, Paid("account-1", "ann")} {
		if o := proposed(t, m, l, a); o.Code != event.Accepted {
			t.Fatalf("%+v", o)
		}
	}
	Define(t, l, m, "later", LedgerProjection)
	for range 2 {
		v := m.View(0)
		e, err := v.EventAt("account-1", 1)
		if err != nil || !e.Erased || string(e.Data) != "null" || e.ID != "1" || len(e.Tags) != 1 {
			t.Errorf("read %+v, %v", e, err)
		}
		v.Close()
		ExpectState(t, m, "guarding", "account-1", rows.Moment{}, `{"names":"ann","sum":1}`)
		ExpectState(t, m, "later", "account-1", rows.Moment{}, `{"names":"ann","sum":1}`)
		if s, err := m.StreamState(t.Context(), "account-1", rows.Moment{}, 0, nil); err != nil || s.Version != 3 {
			t.Errorf("state of the stream: %+v, %v", s, err)
		}
		if o := proposed(t, m, l, copied); o.Code != event.Duplicate || !o.Erased {
			t.Errorf("again: %+v", o)
		}
		if p, err := m.PlanErasure(t.Context(), removal.EraseTarget{Tags: []string{"x"}}); err != nil || p.AlreadyErasedCount != 1 || len(p.Positions) != 0 {
			t.Errorf("an erasure of it: %+v, %v", p, err)
		}
		if err := m.Close(); err != nil {
			t.Fatal(err)
		}
		m = OpenMachine(t, fs, nil)
		Outcomes(t, m, l.Logs)
	}
	if err := m.Close(); err != nil {
		t.Fatal(err)
	}
	m, l = OpenMachine(t, vfs.NewMem(), nil), NewLedgerAt(t, event.ClusterVersionErasedCopies-1)
	defer m.Close()
	Outcomes(t, m, l.Logs)
	for _, code := range []event.OutcomeCode{event.Accepted, event.Duplicate} { // as an ordinary event
		if o := proposed(t, m, l, copied); o.Code != code || o.Erased {
			t.Errorf("an older cluster: %+v", o)
		}
	}
	v := m.View(0)
	defer v.Close()
	if e, err := v.EventAt("account-1", 1); err != nil || e.Erased || string(e.Data) != "null" {
		t.Errorf("an older cluster has %+v, %v", e, err)
	}
}

// An erasure is released once, and only after every generation that folded its events is gone.
func TestUnneeded(t *testing.T) {
	m, l := OpenMachine(t, vfs.NewMem(), nil), NewLedger(t)
	defer m.Close()
	Outcomes(t, m, l.Logs)
	expect := func(when string, erasure, settled uint64) {
		t.Helper()
		if last, got := m.Storage().NextErasureToPermit(); last.Position != erasure || got != settled {
			t.Fatalf("%s: erasure %d, settled at %d; want %d, %d", when, last.Position, got, erasure, settled)
		}
	}
	Define(t, l, m, "ledger", LedgerProjection)
	expect("without an erasure", 0, 0)
	unfolded := Decided(t, m, l.Add(Appended(Paid("other-1", "ann")))).Last
	folded := Decided(t, m, l.Add(Appended(Paid("account-1", "bob")))).Last
	erasure := Decided(t, m, l.Add(Erasing(t, m, folded))).Last
	expect("while a projection needs the payload", 0, 0)
	again, err := rows.RedefineCommand(m.Machine, m.Catalog().Erasing()[0])
	if err != nil {
		t.Fatal(err)
	}
	Decided(t, m, l.Add(again))
	expect("while it is built again", 0, 0)
	live := Decided(t, m, l.Add(Enforced(t, m, "ledger"))).Last
	expect("after that", erasure, live)
	erasure = Decided(t, m, l.Add(Erasing(t, m, unfolded))).Last
	expect("after an erasure that no projection notices", erasure, erasure)
	Outcomes(t, m, PermitErasureWipes(t, l, m, erasure))
	expect("after the release", 0, 0)
}

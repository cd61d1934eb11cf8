package fsm_test

import (
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"cairn/event"
	"cairn/feature/rows"
	. "cairn/fsm/fsmtest"
	"cairn/fsm/projection/expr"
)

// A projection keeps the version of the expression engine with which it was defined, across cluster upgrades and replays.
// Applying its definition again after an upgrade switches it permanently to the newer engine.
func TestDefinition_UpgradesToDecimals(t *testing.T) {
	fs := vfs.NewMem()
	m := OpenMachine(t, fs, nil)
	l := NewLedgerAt(t, event.ClusterVersionProjections)
	Outcomes(t, m, l.Logs)
	deposit := func(stream string) {
		t.Helper()
		for _, sum := range []string{"0.7", "0.1"} {
			if o := Decided(t, m, l.Add(Appended(Amount(stream, "Deposited", sum)))); !o.OK() {
				t.Fatalf("%+v", o)
			}
		}
	}
	again := func(c event.Command, err error) event.Outcome {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
		return Decided(t, m, l.Add(c))
	}
	Define(t, l, m, "account", AccountDefinition)
	deposit("a-1")
	const inDoubles = `{"balance":0.7999999999999999}`
	ExpectState(t, m, "account", "a-1", rows.Moment{}, inDoubles)
	if o := again(rows.DefineCommand(m.Machine, "account", []byte(AccountDefinition))); o.Code != event.Duplicate {
		t.Errorf("applied again while old nodes may be there: %+v", o)
	}

	if o := again(event.SystemCommand(event.StreamLog, event.TypeClusterVersion, event.ClusterVersion{Version: event.ClusterVersionDecimals})); !o.OK() {
		t.Fatalf("%+v", o)
	}
	deposit("a-2")
	ExpectState(t, m, "account", "a-2", rows.Moment{}, inDoubles)
	old, _ := m.Catalog().Find("account")
	if o := again(rows.RedefineCommand(m.Machine, old)); o.Code != event.Duplicate {
		t.Errorf("made again as it is: %+v", o)
	}
	if err := m.Close(); err != nil {
		t.Fatal(err)
	}
	m = OpenMachine(t, fs, nil)
	defer func() { _ = m.Close() }()
	deposit("a-3")
	ExpectState(t, m, "account", "a-3", rows.Moment{}, inDoubles)

	Define(t, l, m, "account", AccountDefinition)
	if g, _ := m.Catalog().Find("account"); g.Engine != expr.Decimals || g.ID == old.ID {
		t.Errorf("generation %d of engine %d came after %d", g.ID, g.Engine, old.ID)
	}
	ExpectState(t, m, "account", "a-1", rows.Moment{}, `{"balance":0.8}`)
	if o := Decided(t, m, l.Add(Appended(Amount("a-1", "Withdrawn", "0.8")))); !o.OK() {
		t.Errorf("all that there is can't be taken out: %+v", o)
	}
	if o := again(rows.RedefineCommand(m.Machine, old)); o.Code != event.Duplicate {
		t.Errorf("it went back: %+v", o)
	}

	// Another node reaches the same outcomes from the same entries.
	twin := OpenMachine(t, vfs.NewMem(), nil)
	defer func() { _ = twin.Close() }()
	Outcomes(t, twin, l.Logs)
	_, position := m.Applied()
	if _, other := twin.Applied(); other != position {
		t.Errorf("the other node is at position %d, this one at %d", other, position)
	}
	ExpectState(t, twin, "account", "a-1", rows.Moment{}, `{"balance":0}`)
	ExpectState(t, twin, "account", "a-2", rows.Moment{}, `{"balance":0.8}`)
}

// Definitions from before cluster version 4 keep their behaviour: an optional access on null fails.
func TestDefinition_UpgradesToNulls(t *testing.T) {
	m := OpenMachine(t, vfs.NewMem(), nil)
	defer func() { _ = m.Close() }()
	l := NewLedgerAt(t, event.ClusterVersionNulls-1)
	Outcomes(t, m, l.Logs)
	const definition = `{"when":{"*":"{}"},"guards":{"T":[{"rule":"event.data.?coupon.?code.orValue('') == ''"}]}}`
	order := func() event.OutcomeCode {
		return Decided(t, m, l.Add(Appended(One("a-1", "T", func(e *event.Event) { e.Data = []byte(`{"coupon":null}`) })))).Code
	}
	Define(t, l, m, "order", definition)
	if code := order(); code != event.FoldFailed {
		t.Errorf("defined before: code %d", code)
	}
	raise, err := event.SystemCommand(event.StreamLog, event.TypeClusterVersion, event.ClusterVersion{Version: event.ClusterVersionNulls})
	if err != nil {
		t.Fatal(err)
	}
	Decided(t, m, l.Add(raise))
	if code := order(); code != event.FoldFailed {
		t.Errorf("defined before, after the upgrade: code %d", code)
	}
	Define(t, l, m, "order", definition)
	if code := order(); code != event.Accepted {
		t.Errorf("defined again: code %d", code)
	}
}

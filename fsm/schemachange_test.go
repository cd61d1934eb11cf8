package fsm_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/hashicorp/raft"

	"cairn/event"
	"cairn/feature/rows"
	. "cairn/fsm/fsmtest"
	"cairn/fsm/projection/schema"
)

const (
	paidEuros = `{"schema":{"type":"object","required":["amount"],"properties":{"amount":{"type":"number"}}}}`
	paidCents = `{"schema":{"type":"object","required":["amount"],"properties":{"amount":{"type":"integer"}}},"unnamed":1,
		"upcast":"{'amount': data.amount * 100}","examples":[{"old":{"amount":5},"new":{"amount":500}}]}`
	paidHow = `{"schema":{"type":"object","required":["amount","how"],"properties":{"amount":{"type":"integer"}}},
		"upcast":"{'amount': data.amount, 'how': 'card'}","examples":[{"old":{"amount":5},"new":{"amount":5,"how":"card"}}]}`
	paidSum = `{"match":{"category":"order"},"key":"'all'","init":{"cents":0},"when":{"Paid":"{'cents': state.cents + event.data.amount}"},
		"guards":{"Paid":[{"rule":"state.cents < 1000000"}]}}`
)

// Schema 1 has amounts in euros, and schema 2 in cents. The amount 5 is valid under both, so validation cannot tell which is meant.
// Schema 2 therefore declares that appends without a schema version use version 1. They must still count as euros after a third schema,
// and when they arrive through a node that knows only schema 1.
func TestSchema_DataThatFitsBoth(t *testing.T) {
	m, behind := OpenMachine(t, vfs.NewMem(), nil), OpenMachine(t, vfs.NewMem(), nil)
	defer m.Close()
	defer behind.Close()
	l := NewLedger(t)
	Outcomes(t, m, l.Logs)
	PutSchema(t, l, m, "Paid", 1, paidEuros)
	Define(t, l, m, "sum", paidSum)
	Outcomes(t, behind, l.Logs)
	pay := func(by *Node, amount string, number uint32) {
		t.Helper()
		a := One("order-1", "Paid", func(e *event.Event) { e.Data, e.Schema = []byte(`{"amount":`+amount+`}`), number })
		if o := through(t, l, m, by, &a); o.Code != event.Accepted {
			t.Fatalf("%s: %+v", amount, o)
		}
	}
	PutSchema(t, l, m, "Paid", 2, paidCents)
	for i, by := range []*Node{m, behind} {
		pay(by, "5", 0)
		pay(by, "12.5", 0)
		pay(m, "500", 2)
		ExpectState(t, m, "sum", "all", rows.Moment{}, fmt.Sprintf(`{"cents":%d}`, 2250*(i+1)))
	}
	PutSchema(t, l, m, "Paid", 3, paidHow)
	pay(m, "5", 0)
	pay(behind, "12.5", 0)
	pay(m, "500", 2)
	ExpectState(t, m, "sum", "all", rows.Moment{}, `{"cents":6750}`)
}

// through validates an append on one node, which may lag, and applies it on m.
func through(t Failer, l *Ledger, m, by *Node, a *event.Append) event.Outcome {
	t.Helper()
	for {
		if refused, err := by.Check(a); refused != nil || err != nil {
			t.Fatalf("%+v, %v", refused, err)
		}
		if o := Decided(t, m, l.Add(Appended(*a))); o.Code != event.SchemaChanged || by == m {
			return o
		}
		by.ApplyBatch(l.Logs)
	}
}

// An append without a schema version arrives at a node that has not yet applied schema 2. It must get the same version as on any other
// node: 1 if schema 2 declares that with "unnamed", and otherwise 2.
func TestSchema_ThroughANodeThatIsBehind(t *testing.T) {
	for unnamed, want := range map[string]uint32{`"unnamed":1,`: 1, "": 2} {
		m, behind := OpenMachine(t, vfs.NewMem(), nil), OpenMachine(t, vfs.NewMem(), nil)
		defer m.Close()
		defer behind.Close()
		l := NewLedger(t)
		Outcomes(t, m, l.Logs)
		PutSchema(t, l, m, "Paid", 1, paidEuros)
		Outcomes(t, behind, l.Logs)
		PutSchema(t, l, m, "Paid", 2, strings.Replace(paidCents, `"unnamed":1,`, unnamed, 1))
		a := Amount("order-1", "Paid", "5")
		o := through(t, l, m, behind, &a)
		v := m.View(0)
		defer v.Close()
		if e, err := v.Event(o.Last); err != nil || e.Schema != want {
			t.Errorf("with %q it is of schema %d, %v; want %d", unnamed, e.Schema, err, want)
		}
	}
}

// Once a type has a second schema, events from before its first schema are upcast as version 1. Projections built under an older
// cluster version leave them unchanged, even after an upgrade, so that rebuilding the state gives the same rows.
func TestGuard_EventsFromBeforeTheFirstSchema(t *testing.T) {
	m := OpenMachine(t, vfs.NewMem(), nil)
	defer m.Close()
	l := NewLedgerAt(t, event.ClusterVersionForms-1)
	Outcomes(t, m, l.Logs)
	pay := func(data string, number uint32) {
		t.Helper()
		a := One("order-1", "Paid", func(e *event.Event) { e.Data, e.Schema = []byte(data), number })
		if o := Decided(t, m, l.Add(Appended(a))); o.Code != event.Accepted {
			t.Fatalf("%s: %+v", data, o)
		}
	}
	late := func(body string) string { return strings.Replace(body, `"unnamed":1,`, "", 1) }
	pay(`{"amount":5}`, 0)
	PutSchema(t, l, m, "Paid", 1, paidEuros)
	PutSchema(t, l, m, "Paid", 2, late(paidCents))
	Define(t, l, m, "sum", paidSum)
	pay(`{"amount":7}`, 1)
	ExpectState(t, m, "sum", "all", rows.Moment{}, `{"cents":705}`) // the first event is not upcast
	upgrade, err := event.SystemCommand(event.StreamLog, event.TypeClusterVersion, event.ClusterVersion{Version: event.ClusterVersionForms})
	if err != nil {
		t.Fatal(err)
	}
	Decided(t, m, l.Add(upgrade))
	pay(`{"amount":3}`, event.BeforeSchemas)
	ExpectState(t, m, "sum", "all", rows.Moment{}, `{"cents":708}`)
	Define(t, l, m, "again", paidSum)
	ExpectState(t, m, "again", "all", rows.Moment{}, `{"cents":708}`)
	PutSchema(t, l, m, "Paid", 3, paidHow)
	ExpectState(t, m, "sum", "all", rows.Moment{}, `{"cents":1500}`)
	pay(`{"amount":4}`, event.BeforeSchemas)
	pay(`{"amount":100,"how":"cash"}`, 3)
	ExpectState(t, m, "sum", "all", rows.Moment{}, `{"cents":2000}`)

	other := OpenMachine(t, vfs.NewMem(), nil)
	defer other.Close()
	for _, entry := range l.Logs {
		Outcomes(t, other, []*raft.Log{entry})
	}
	built := OpenMachine(t, vfs.NewMem(), nil)
	defer built.Close()
	built.ApplyBatch(l.Logs)
	_, position := m.Applied()
	want, ok := m.RowSum(position)
	for name, node := range map[string]*Node{"entry by entry": other, "at once": built} {
		if got, known := node.RowSum(position); !ok || !known || got != want {
			t.Errorf("%s: row sum %v, %t; want %v, %t", name, got, known, want, ok)
		}
		ExpectState(t, node, "sum", "all", rows.Moment{}, `{"cents":2000}`)
	}
}

// The schema fields of cluster version 4 are rejected while some node may not support them.
func TestSchema_NeedsTheVersion(t *testing.T) {
	m := OpenMachine(t, vfs.NewMem(), nil)
	defer m.Close()
	l := NewLedgerAt(t, event.ClusterVersionForms-1)
	Outcomes(t, m, l.Logs)
	if o := Register(t, l, m, "Paid", 1, paidEuros); !o.OK() {
		t.Fatalf("%+v", o)
	}
	if o := Register(t, l, m, "Paid", 2, paidCents); o.Code != event.Refused || !strings.Contains(o.Reason, "cluster version 4") {
		t.Errorf("%+v", o)
	}
	// The older cluster version also keeps its rules for choosing an event's schema version.
	if o := Register(t, l, m, "Paid", 2, strings.Replace(paidCents, `"unnamed":1,`, "", 1)); !o.OK() {
		t.Fatalf("%+v", o)
	}
	fits := Amount("order-1", "Paid", "5")
	if refused, err := m.Check(&fits); refused != nil || err != nil || fits.Events[0].Schema != 2 || fits.Schemas != 0 {
		t.Errorf("%+v, %v: schema %d, and a form that older nodes don't know: %d", refused, err, fits.Events[0].Schema, fits.Schemas)
	}
	a := Amount("order-1", "Paid", "12.5")
	if refused, err := m.Check(&a); refused == nil || refused.Code != event.SchemaViolation || err != nil {
		t.Errorf("%+v, %v", refused, err)
	}
}

// Events with a type's new name are not accepted until the rename is active, because readers of the old name would miss them.
func TestSchema_NewNameWaits(t *testing.T) {
	m := OpenMachine(t, vfs.NewMem(), nil)
	defer m.Close()
	l := NewLedger(t)
	Outcomes(t, m, l.Logs)
	PutSchema(t, l, m, "Paid", 1, paidEuros)
	Define(t, l, m, "sum", `{"match":{"category":"order"},"when":{"Paid":"event.data","Received":"event.data"}}`)
	Decided(t, m, l.Add(Appended(One("order-1", "Paid", func(e *event.Event) { e.Data, e.Schema = []byte(`{"amount":5}`), 1 }))))
	renamed := func(typ string) *schema.Registration {
		r, err := schema.Parse("Paid", 2, []byte(`{"schema":{},"renamed":"`+typ+`","upcast":"data","examples":[{"old":{"amount":5},"new":{"amount":5}}]}`))
		if err == nil {
			err = rows.PrepareSchema(m.Machine, r)
		}
		if err != nil {
			t.Fatal(err)
		}
		return r
	}
	Decided(t, m, l.Add(Appended(One("order-1", "Used"))))
	if renamed("Used").Continues || !renamed("Received").Continues {
		t.Error("only a name without events continues a type")
	}
	claims := renamed("Used")
	claims.Continues = true
	if c, err := event.SystemCommand(event.StreamTypes, event.TypeSchemaRegistered, claims.Event()); err != nil {
		t.Fatal(err)
	} else if o := Decided(t, m, l.Add(c)); o.Code != event.NotNow {
		t.Errorf("it claims that the name had no events: %+v", o)
	}
	c, err := event.SystemCommand(event.StreamTypes, event.TypeSchemaRegistered, renamed("Received").Event())
	if err != nil {
		t.Fatal(err)
	}
	if o := Decided(t, m, l.Add(c)); !o.OK() {
		t.Fatalf("%+v", o)
	}
	if o := Decided(t, m, l.Add(Appended(One("order-1", "Received")))); o.Code != event.NotNow {
		t.Errorf("an event with the new name: %+v", o)
	}
}

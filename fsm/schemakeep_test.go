package fsm_test

import (
	"fmt"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"cairn/event"
	"cairn/feature/rows"
	. "cairn/fsm/fsmtest"
	"cairn/fsm/projection"
)

// A new schema does not rebuild projections that have seen no event of its type. They use it for later events.
func TestSchema_KeepsRowsWithoutItsType(t *testing.T) {
	m := OpenMachine(t, vfs.NewMem(), nil)
	defer m.Close()
	l := NewLedger(t)
	Outcomes(t, m, l.Logs)
	Register(t, l, m, "Paid", 1, FirstSchema)
	const (
		sums    = `{"match":{"category":"%s"},"init":{"sum":0},"when":{"Paid":"{'sum': state.sum + event.data.cents}","Opened":"{}"}%s}`
		guarded = `,"guards":{"Paid":[{"rule":"event.data.cents > 0"}]}`
	)
	Define(t, l, m, "plain", fmt.Sprintf(sums, "a", ""))
	Define(t, l, m, "guarded", fmt.Sprintf(sums, "a", guarded))
	Define(t, l, m, "late", fmt.Sprintf(sums, "b", ""))
	Define(t, l, m, "paid", fmt.Sprintf(sums, "c", ""))
	Define(t, l, m, "counting", `{"match":{"category":"c"},"init":{"n":0},"when":{"Opened":"{'n': state.n + 1}"}}`)
	pay := func(stream, data string, n uint32) {
		t.Helper()
		if o := Decided(t, m, l.Add(Appended(One(stream, "Paid", func(e *event.Event) { e.Data, e.Schema = []byte(data), n })))); !o.OK() {
			t.Fatalf("%+v", o)
		}
	}
	Decided(t, m, l.Add(Appended(One("a-1", "Opened"))))
	pay("c-1", `{"amount":1}`, 1)
	Register(t, l, m, "Paid", 2, SecondSchema)
	pending, _, _ := m.Catalog().Pending()
	looked := uint64(0)
	for name, want := range map[string]bool{"plain": false, "guarded": false, "late": false, "paid": true, "counting": false} {
		found, through, err := rows.UpcastAffects(t.Context(), m.Machine, name, 0)
		if found != want || err != nil {
			t.Errorf("%s has events of the type: %v, %v", name, found, err)
		}
		looked = max(looked, through)
	}
	enforce := func(want event.OutcomeCode, keeps ...string) {
		t.Helper()
		c, err := rows.SchemaLiveCommand(pending, looked, keeps, nil)
		if err != nil {
			t.Fatal(err)
		}
		if o := Decided(t, m, l.Add(c)); o.Code != want {
			t.Errorf("with %q as they are: %+v", keeps, o)
		}
	}
	again := func(name string) {
		t.Helper()
		c, err := rows.RedefineCommand(m.Machine, m.Catalog().Newest(name))
		if err != nil {
			t.Fatal(err)
		}
		Decided(t, m, l.Add(c))
	}
	enforce(event.Refused, "plain", "guarded", "late", "counting") // the projection "paid" has seen an event of this type
	again("paid")
	pay("b-1", `{"amount":1}`, 1)
	enforce(event.Refused, "plain", "guarded", "late", "counting") // the projection "late" has now seen one too
	again("late")
	before := m.Catalog()
	enforce(event.Accepted, "plain", "guarded", "counting")

	for name, kept := range map[string]bool{"plain": true, "guarded": true, "counting": true, "late": false, "paid": false} {
		was, _ := before.Find(name)
		is, next := m.Catalog().Find(name)
		if (is.ID == was.ID) != kept || is.Schemas["Paid"] != 2 || next != nil {
			t.Errorf("%s: generation %d became %d, for schema %d", name, was.ID, is.ID, is.Schemas["Paid"])
		}
	}
	pay("a-1", `{"cents":250}`, 2)
	pay("a-1", `{"amount":1}`, 1) // through a node that does not know the new schema
	ExpectState(t, m, "plain", "a-1", rows.Moment{}, `{"sum":350}`)
	ExpectState(t, m, "guarded", "a-1", rows.Moment{}, `{"sum":350}`)
	ExpectState(t, m, "late", "b-1", rows.Moment{}, `{"sum":100}`)
	if c, err := m.LoadedCatalog(); err != nil || c.Newest("plain").Schemas["Paid"] != 2 {
		t.Errorf("catalog loaded anew: %v", err)
	}
}

// A schema rebuilds no projection whose rules read the same as before, even if an event of its type precedes the activation.
func TestSchema_KeepsRowsOfSkippedUpcasts(t *testing.T) {
	const (
		identity = `{"schema":{"type":"object"},"upcast":"data","examples":[{"old":{"amount":2},"new":{"amount":2}}]}`
		sums     = `{"init":{"n":0},"when":{"Paid":"{'n': state.n + event.data.amount}"}}`
		counts   = `{"init":{"n":0},"when":{"*":"{'n': state.n + 1}"},"guards":{"*":[{"rule":"size(event.tags) == 0"}]}}`
		keyed    = `{"key":"has(event.data.amount) ? 'a-1' : null","init":{"n":0},"when":{"*":"{'n': state.n + 1}"}}`
		parted   = `{"parts":{"Other":"[1]"},"init":{"n":0},"when":{"*":"{'n': state.n + size(part)}"}}`
		skipping = event.ClusterVersionSkippedUpcasts
	)
	for name, test := range map[string]struct {
		version            uint32
		definition, schema string
		keeps              bool
	}{
		"identity":                 {skipping, sums, identity, true},
		"identity with older node": {skipping - 1, sums, identity, false},
		"rules read no data":       {skipping, counts, SecondSchema, true},
		"rules read data":          {skipping, sums, SecondSchema, false},
		"key reads data":           {skipping, keyed, SecondSchema, false},
		"part is the data":         {skipping, parted, SecondSchema, false},
	} {
		t.Run(name, func(t *testing.T) {
			m, l := OpenMachine(t, vfs.NewMem(), nil), NewLedgerAt(t, test.version)
			defer m.Close()
			Outcomes(t, m, l.Logs)
			Define(t, l, m, "p", test.definition)
			pay := func(schema uint32) {
				a := Amount("a-1", "Paid", "1")
				a.Events[0].Schema = schema
				if o := Decided(t, m, l.Add(Appended(a))); !o.OK() {
					t.Fatalf("append: %+v", o)
				}
			}
			pay(0)
			PutSchema(t, l, m, "Paid", 1, FirstSchema)
			pay(1)
			second := event.SchemaRegistered{Type: "Paid", Number: 2, Engine: projection.Engine, Version: test.version, Body: []byte(test.schema)}
			Decided(t, m, l.Add(SystemCommand(t, event.StreamTypes, event.TypeSchemaRegistered, second)))

			affected, checked, err := rows.UpcastAffects(t.Context(), m.Machine, "p", 0)
			if err != nil || affected == test.keeps {
				t.Fatalf("the upcast affects the rows: %v, %v; want %v", affected, err, !test.keeps)
			}
			pay(1)
			pending, _, _ := m.Catalog().Pending()
			activation, err := rows.SchemaLiveCommand(pending, checked, []string{"p"}, nil)
			if err != nil {
				t.Fatal(err)
			}
			if o := Decided(t, m, l.Add(activation)); o.OK() != test.keeps {
				t.Fatalf("activation without a rebuild: %+v, want accepted: %v", o, test.keeps)
			}
			if test.keeps {
				ExpectState(t, m, "p", "a-1", rows.Moment{}, `{"n":3}`)
			}
		})
	}
}

// An upcast that a projection skips stops none of its rows in a later build, so that build agrees with the kept rows.
func TestSchema_SkippedUpcastCannotFail(t *testing.T) {
	m, l := OpenMachine(t, vfs.NewMem(), nil), NewLedger(t)
	defer m.Close()
	Outcomes(t, m, l.Logs)
	const counts = `{"init":{"n":0},"when":{"*":"{'n': state.n + 1}"}}`
	Define(t, l, m, "kept", counts)
	Decided(t, m, l.Add(Appended(Amount("a-1", "Paid", `"violates the first schema"`))))
	PutSchema(t, l, m, "Paid", 1, `{"schema":{"type":"object","properties":{"amount":{"type":"number"}}}}`)
	Decided(t, m, l.Add(Appended(One("a-1", "Paid", func(e *event.Event) { e.Data, e.Schema = []byte(`{}`), 1 }))))
	PutSchema(t, l, m, "Paid", 2, SecondSchema) // fails without an amount
	Define(t, l, m, "built", counts)
	for _, name := range []string{"kept", "built"} {
		ExpectState(t, m, name, "a-1", rows.Moment{}, `{"n":2}`)
	}
}

package fsm_test

import (
	"fmt"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"cairn/event"
	"cairn/feature/rows"
	. "cairn/fsm/fsmtest"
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

package trial

import (
	"testing"

	"cairn/event"
)

// In a long log, a dry run applies the newest events to the existing rows, because rules may depend on a row's earlier state.
func TestTrial_ComparesNewestEvents(t *testing.T) {
	m := newNode(t)
	m.register("Paid", 1, inEuros)
	m.define("pay", `{"when":{"Opened":"{'sum': 0}","Paid":"{'sum': state.sum + event.data.amount}"},"guards":{"Paid":[{"rule":"state.sum + event.data.amount <= 1000"}]}}`)
	for _, a := range []event.Append{amount("a", "Opened", "0"), amount("a", "Paid", "5"), amount("a", "Paid", "20")} {
		if a.Events[0].Type == "Paid" {
			a.Events[0].Schema = 1
		}
		if o := m.append(a); !o.OK() {
			t.Fatalf("%+v", o)
		}
	}
	e, _ := schemaEvent(t, m, "Paid", 2, inCents+`,"unnamed":1}`)
	c := m.Catalog()
	next, err := c.With(e)
	if err != nil {
		t.Fatal(err)
	}
	g := c.Newest("pay")
	then, now := newTrial(next, generation(m.Machine, next, "pay", g.Projection, g.Engine)), newTrial(c, g)
	then.beside(now)
	v := m.View(0)
	defer v.Close()
	if _, err := then.fold(t.Context(), v, v.Position()-1, true, trialTime); err != nil || then.unread != nil {
		t.Fatal(err, then.unread)
	}
	const want = `row "a" is {"sum":45} now, and would be {"sum":2025}`
	if len(then.Refused) != 1 || then.Refused[0].Position != v.Position() || then.Changed == nil || then.Changed.Reason != want {
		t.Errorf("%+v, %+v", then.Result, then.Changed)
	}
}

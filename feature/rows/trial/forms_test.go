package trial

import (
	"context"
	"strings"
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

// The dry runs of a schema share a time limit. A long log or a stall can use it up before a projection's turn.
func TestSchema_SamplesEachProjectionAfterTheDeadline(t *testing.T) {
	const events = 300
	m := newNode(t)
	for range events {
		m.append(amount("a-1", "Paid", "5"))
	}
	m.append(amount("b-1", "Paid", `"five"`))
	m.register("Paid", 1, inEuros)
	m.define("a", `{"match":{"category":"a"},"when":{"Paid":"{'last': event.data.amount}"},"guards":{"Paid":[{"rule":"event.data.amount <= 100"}]}}`)
	m.define("b", `{"match":{"category":"b"},"when":{"Paid":"{'last': event.data.amount}"}}`)
	e, r := schemaEvent(t, m, "Paid", 2, inCents+`,"unnamed":1}`)

	expired, cancel := context.WithTimeout(t.Context(), 0)
	defer cancel()
	got, err := PreviewSchema(expired, m.Machine, e, r)
	if err != nil {
		t.Fatal(err)
	}
	if len(got.Refused) == 0 || got.Refused[0].Position <= events/2 {
		t.Errorf("the guard of projection a rejects no recent event: %+v", got.Refused)
	}
	found := false
	for _, hazard := range got.Faults.Hazards {
		found = found || hazard.Projection == "b" && strings.Contains(hazard.Reason, "would miss the upcast")
	}
	if !found {
		t.Errorf("the unconvertible event of projection b is not among the hazards: %+v", got.Faults.Hazards)
	}
	if got.Tried == 0 || got.Tried >= events {
		t.Errorf("tried %d of %d events, want a sample", got.Tried, events)
	}
}

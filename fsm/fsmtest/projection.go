package fsmtest

import (
	"context"
	"fmt"
	"time"

	"cairn/event"
	"cairn/feature/rows"
	"cairn/fsm/projection"
	"cairn/fsm/projection/schema"
)

// Sample projection definitions. Account has guards, Merged is keyed by stream, and Total is keyed by event type. The
// others delete rows: Open is keyed by category, Lines and Stock (with guards) by line item, and Purse by stream.
const (
	AccountDefinition = `{"match":{"category":"a"},"init":{"balance":0},
		"when":{"Deposited":"{'balance': state.balance + event.data.amount}","Withdrawn":"{'balance': state.balance - event.data.amount}"},
		"guards":{"Withdrawn":[{"rule":"state.balance >= event.data.amount","message":"insufficient funds"}]}}`
	TotalDefinition = `{"match":{"types":["Deposited","Withdrawn"]},"key":"event.type","init":{"n":0,"sum":0},
		"when":{"*":"{'n': state.n + 1, 'sum': state.sum + event.data.amount, 'last': event.data.amount}"}}`
	MergedDefinition = `{"match":{"stream_prefix":"b"}}`
	OpenDefinition   = `{"match":{"types":["Deposited","Withdrawn","Other"]},"key":"event.stream.split('-')[0]","init":{"n":0,"sum":0},
		"when":{"Deposited":"{'n': state.n + 1, 'sum': state.sum + event.data.amount}",
			"Withdrawn":"{'sum': state.sum - event.data.amount}"},
		"ends":{"Withdrawn":"state.sum < 1","Other":"state.n > 1"}}`
	// LinesDefinition splits events into line items, several of which may update the same row.
	LinesDefinition = `{"match":{"types":["Deposited","Withdrawn","Other"]},
		"key":"event.type == 'Other' ? event.stream : part.of","init":{"n":0,"sum":0},
		"parts":{"Deposited":"event.data.lines","Withdrawn":"event.data.lines"},
		"when":{"Deposited":"{'n': state.n + 1, 'sum': state.sum + part.amount}",
			"Withdrawn":"{'sum': state.sum - part.amount}","Other":"{}"},
		"ends":{"Withdrawn":"state.sum < 1"}}`
	StockDefinition = `{"match":{"types":["Deposited","Withdrawn"]},"parts":{"*":"event.data.lines"},"key":"part.of","init":{"sum":3},
		"when":{"Deposited":"{'sum': state.sum + part.amount}","Withdrawn":"{'sum': state.sum - part.amount}"},
		"ends":{"Deposited":"state.sum > 9"},"guards":{"Withdrawn":[{"rule":"state.sum >= part.amount","message":"not enough"}]}}`
	PurseDefinition = `{"match":{"types":["Deposited","Withdrawn"]},"init":{"n":0,"sum":0},
		"when":{"Deposited":"{'sum': state.sum + event.data.amount}","Withdrawn":"{'sum': state.sum - event.data.amount}"},
		"ends":{"*":"state.sum == 0"},"guards":{"Withdrawn":[{"rule":"state.sum >= event.data.amount"}]}}`
)

// Amount returns an append of one event whose data has an "amount" field.
func Amount(stream, typ, amount string) event.Append {
	return One(stream, typ, func(e *event.Event) { e.Data = []byte(`{"amount":` + amount + `}`) })
}

// Define defines a projection and makes it live.
func Define(t Failer, l *Ledger, m *Node, name, definition string) {
	t.Helper()
	c, err := rows.DefineCommand(m.Machine, name, []byte(definition))
	if err != nil {
		t.Fatalf("define %s: %v", name, err)
	}
	if o := Decided(t, m, l.Add(c)); !o.OK() {
		t.Fatalf("define %s: %+v", name, o)
	}
	if o := Decided(t, m, l.Add(Enforced(t, m, name))); !o.OK() {
		t.Fatalf("make %s live: %+v", name, o)
	}
}

// Enforced returns the command that makes a projection's latest generation live.
func Enforced(t Failer, m *Node, name string) event.Command {
	t.Helper()
	_, position := m.Applied()
	_, g := m.Catalog().Find(name)
	if g == nil {
		t.Fatalf("projection %s has no generation that is being built", name)
	}
	c, err := rows.LiveCommand(g, position)
	if err != nil {
		t.Fatalf("%v", err)
	}
	return c
}

// StateOf returns the state of a row as JSON, after all applied events are folded.
func StateOf(t Failer, m *Node, name, key string, at rows.Moment) (string, error) {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	_, position := m.Applied()
	s, err := m.Row(ctx, name, key, at, position)
	return string(s.Row.State), err
}

// ExpectState fails the test unless StateOf returns want.
func ExpectState(t Failer, m *Node, name, key string, at rows.Moment, want string) {
	t.Helper()
	if got, err := StateOf(t, m, name, key, at); got != want || err != nil {
		t.Fatalf("%s of %s at %+v is %s, %v; want %s", key, name, at, got, err, want)
	}
}

// Line returns one element for the member "lines" that LinesDefinition and StockDefinition read.
func Line(of string, amount any) string { return fmt.Sprintf(`{"of":%q,"amount":%v}`, of, amount) }

// Register registers a schema and returns the outcome.
func Register(t Failer, l *Ledger, m *Node, typ string, number uint32, body string) event.Outcome {
	t.Helper()
	c, err := event.SystemCommand(event.StreamTypes, event.TypeSchemaRegistered,
		event.SchemaRegistered{Type: typ, Number: number, Engine: projection.Engine, Body: []byte(body)})
	if err != nil {
		t.Fatalf("%v", err)
	}
	return Decided(t, m, l.Add(c))
}

const (
	FirstSchema  = `{"schema":{"type":"object","properties":{"amount":{"type":"number"}},"required":["amount"]}}`
	SecondSchema = `{"schema":{"type":"object","properties":{"cents":{"type":"number"}},"required":["cents"]},
		"upcast":"{'cents': data.amount * 100}","examples":[{"old":{"amount":2},"new":{"cents":200}}]}`
)

// PutSchema registers and activates a schema as a node does. It rebuilds the projections whose events the upcast
// changes; the others keep their rows.
func PutSchema(t Failer, l *Ledger, m *Node, typ string, number uint32, body string) {
	t.Helper()
	r, err := schema.Parse(typ, number, []byte(body))
	if err == nil {
		err = rows.PrepareSchema(m.Machine, r)
	}
	if err != nil {
		t.Fatalf("schema %d of %s: %v", number, typ, err)
	}
	commit := func(c event.Command, err error) {
		t.Helper()
		if err != nil {
			t.Fatalf("schema %d of %s: %v", number, typ, err)
		}
		if o := Decided(t, m, l.Add(c)); !o.OK() {
			t.Fatalf("schema %d of %s: %+v", number, typ, o)
		}
	}
	commit(event.SystemCommand(event.StreamTypes, event.TypeSchemaRegistered, r.Event()))
	pending, lacking, _ := m.Catalog().Pending()
	if pending == nil {
		return
	}
	_, position := m.Applied()
	var keep []string
	for _, name := range lacking {
		affected, through, err := rows.UpcastAffects(context.Background(), m.Machine, name, 0)
		if err != nil {
			t.Fatalf("%v", err)
		}
		if affected {
			commit(rows.RedefineCommand(m.Machine, m.Catalog().Newest(name)))
		} else {
			keep = append(keep, name)
			position = min(position, through)
		}
	}
	commit(rows.SchemaLiveCommand(pending, position, keep, nil))
}

package trial

import (
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"cairn/client/api"
	"cairn/event"
	"cairn/feature/removal"
	"cairn/feature/rows"
	"cairn/fsm/projection/schema"
)

// schemaEvent is the event that would register a schema.
func schemaEvent(t *testing.T, m *node, typ string, number uint32, body string) (*event.Event, *schema.Registration) {
	t.Helper()
	r, err := schema.Parse(typ, number, []byte(body))
	if err == nil {
		err = rows.PrepareSchema(m.Machine, r)
	}
	if err != nil {
		t.Fatal(err)
	}
	c, err := event.SystemCommand(event.StreamTypes, event.TypeSchemaRegistered, r.Event())
	if err != nil {
		t.Fatal(err)
	}
	_, c.Append.Events[0].Position = m.Applied()
	c.Append.Events[0].Position++
	return &c.Append.Events[0], r
}

const (
	inEuros = `{"schema":{"properties":{"amount":{"type":"number"}}}}`
	inCents = `{"schema":{"properties":{"amount":{"type":"integer"}}},"upcast":"{'amount': data.amount * 100}","examples":[{"old":{"amount":5},"new":{"amount":500}}]`
	moved   = `{"schema":{"required":["cents"]},"upcast":"{'cents': data.amount * 100}","examples":[{"old":{"amount":5},"new":{"cents":500}}]}`
)

// No event exists yet, but the schema's example shows that a guard would reject every event of the new version.
func TestPreviewSchema_TriesExamplesOnProjections(t *testing.T) {
	m := newNode(t)
	m.register("Withdrawn", 1, inEuros)
	m.define("account", accountDefinition)
	m.define("seen", `{"match":{"stream_prefix":"b","tags":["x"]},"when":{"*":"{'n': event.data.amount}"}}`)
	m.define("other", `{"match":{"types":["Deposited"]},"when":{"*":"{'n': event.data.amount}"}}`)
	m.define("never", `{"when":{"*":"{'n': event.data.none}"}}`)
	e, r := schemaEvent(t, m, "Withdrawn", 2, moved)
	got, err := PreviewSchema(t.Context(), m.Machine, e, r)
	if err != nil || len(got.Examples) != 2 || got.Examples[0].Projection != "account" || got.Examples[1].Projection != "seen" ||
		!strings.Contains(got.Examples[0].Reason, `event.data has no member "amount"`) {
		t.Errorf("%+v, %v", got, err)
	}
	m.define("shop", `{"match":{"category":"shop"},"when":{"*":"{'n': event.data.amount}"},"guards":{"Sold":[{"rule":"true"}]}}`) // this category has no withdrawals
	if faults, err := Schema(t.Context(), m.Machine, e, r); err != nil || len(faults.Examples) != 1 || faults.Examples[0].Projection != "account" || !reflect.DeepEqual(faults, got.Faults) {
		t.Errorf("with guards: %+v, %v; the preview has %+v", faults, err, got.Faults)
	}

	// The guards accept the example's 500 cents, but would reject the 5 euros that the new schema converts them to.
	m.define("least", `{"when":{"*":"{}"},"guards":{"Withdrawn":[{"rule":"event.data.amount >= 100","message":"too little"},{"rule":"has(state.open)"}]}}`)
	m.define("most", `{"when":{"*":"{}"},"guards":{"Withdrawn":[{"rule":"event.data.amount >= 100"}]}}`)
	e, r = schemaEvent(t, m, "Withdrawn", 2, `{"schema":{},"upcast":"{'amount': data.amount / 100}","examples":[{"old":{"amount":500},"new":{"amount":5}}]}`)
	got, err = PreviewSchema(t.Context(), m.Machine, e, r)
	if err != nil || len(got.Examples) != 1 || got.Examples[0] != (api.FailedExample{Projection: "most", Reason: "examples[0].new: a guard refuses it, and not the old data: this does not hold: event.data.amount >= 100"}) {
		t.Errorf("a guard that refuses the new form: %+v, %v", got.Examples, err)
	}
	if len(got.Faults.Examples) != 0 {
		t.Errorf("it stops the registration: %+v", got.Faults)
	}

	// The check also applies if the schema is registered before the projection.
	m.register("Paid", 1, moved)
	for definition, want := range map[string]int{
		`{"init":{"n":0},"when":{"Paid":"{'n': state.n + event.data.amount}"},"guards":{"Paid":[{"rule":"event.data.amount > 0"}]}}`: 1,
		`{"init":{"n":0},"when":{"Paid":"{'n': state.n + event.data.cents}"},"guards":{"Paid":[{"rule":"event.data.cents > 0"}]}}`:   0,
		`{"when":{"Paid":"{'n': state.opened + event.data.cents}"}}`:                                                                 0, // depends on the row's earlier state
		`{"when":{"*":"{'n': event.data.amount}"}}`:                                                                                  1,
		`{"match":{"category":"shop"},"when":{"*":"{'n': event.data.amount}"}}`:                                                      0, // this category has no payments
	} {
		if tried, err := Definition(t.Context(), m.Machine, "paid", []byte(definition)); err != nil || len(tried.Examples) != want {
			t.Errorf("%s: %+v, %v", definition, tried, err)
		}
	}
}

// Converts euros to cents, as in docs/schemas.md. Clients keep working, but projections would fold amounts 100 times as large.
func TestPreviewSchema_ComparesProjections(t *testing.T) {
	m := newNode(t)
	m.register("Paid", 1, inEuros)
	m.define("pay", `{"when":{"Paid":"{'sum': state.?sum.orValue(0) + event.data.amount}"},"guards":{"Paid":[{"rule":"event.data.amount <= 1000"}]}}`)
	m.define("count", `{"init":{"n":0},"when":{"Paid":"{'n': state.n + 1}"},"guards":{"Paid":[{"rule":"state.n < 1"}]}}`)
	m.define("by-amount", `{"key":"string(event.data.amount)","when":{"Paid":"{}"}}`)
	for i, sum := range []string{"5", "20"} {
		a := amount(fmt.Sprint("a-", i), "Paid", sum)
		a.Events[0].Schema = 1
		if o := m.append(a); !o.OK() {
			t.Fatalf("%+v", o)
		}
	}
	_, newest := m.Applied()
	e, r := schemaEvent(t, m, "Paid", 2, inCents+`,"unnamed":1}`)
	got, err := PreviewSchema(t.Context(), m.Machine, e, r)
	if err != nil || len(got.Stops)+len(got.Examples) > 0 {
		t.Fatalf("%+v, %v", got, err)
	}
	if want := []api.RefusedEvent{{Projection: "pay", Stream: "a-1", Position: newest, Reason: "this does not hold: event.data.amount <= 1000"}}; !slices.Equal(got.Refused, want) {
		t.Errorf("refused: %+v, want %+v", got.Refused, want)
	}
	if w := got.Writers[0]; w.Events != 2 || w.Refused != 1 || w.Changed != 0 || !strings.HasPrefix(w.Reason, "projection pay: ") {
		t.Errorf("writer: %+v", w)
	}
	want := []api.ChangedValues{
		{Projection: "by-amount", Position: newest - 1, Reason: `row "5" is {} now; row "500" would be {}`},
		{Projection: "pay", Position: newest - 1, Reason: `row "a-0" is {"sum":5} now, and would be {"sum":500}`},
	}
	if !slices.Equal(got.Changed, want) {
		t.Errorf("changed: %+v, want %+v", got.Changed, want)
	}

	// This schema keeps amount and adds cents, and the projection handles both versions.
	const both = "(has(event.data.cents) ? event.data.cents : event.data.amount * 100)"
	m.define("ready", `{"when":{"Paid":"{'sum': state.?sum.orValue(0) + `+both+`}"},"guards":{"Paid":[{"rule":"`+both+` <= 100000"}]}}`)
	e, r = schemaEvent(t, m, "Paid", 2, `{"schema":{},"upcast":"{'amount': data.amount, 'cents': data.amount * 100}","examples":[{"old":{"amount":5},"new":{"amount":5,"cents":500}}]}`)
	if got, err := PreviewSchema(t.Context(), m.Machine, e, r); err != nil || len(got.Refused)+len(got.Changed) > 0 {
		t.Errorf("with a new member: %+v, %v", got, err)
	}
}

// A wiped event still counts in totals, so an upcast must not depend on the fields that it has lost.
func TestPreviewSchema_DeletedEvents(t *testing.T) {
	m := newNode(t)
	m.register("Paid", 1, inEuros)
	m.define("pay", `{"key":"'all'","init":{"sum":0},"when":{"Paid":"{'sum': state.sum + event.data.amount}"}}`)
	var deleted uint64
	for _, a := range []event.Append{amount("a-2", "Paid", "20"), amount("a-1", "Paid", fmt.Sprintf(`5,"text":"%0200d"`, 0))} {
		a.Events[0].Schema = 1
		deleted = m.append(a).First
	}
	plan, err := removal.PlanDeletion(t.Context(), m.Machine, removal.DeleteTarget{Stream: "a-1"})
	if err != nil {
		t.Fatal(err)
	}
	commit := func(c event.Command, err error) {
		t.Helper()
		if o := m.apply(c, err); !o.OK() {
			t.Fatalf("%+v", o)
		}
	}
	commands, err := plan.Commands(event.History{Log: m.LogID()}, "", "")
	if err != nil {
		t.Fatal(err)
	}
	commit(commands[0], nil)
	e, r := schemaEvent(t, m, "Paid", 2, inCents+`,"unnamed":1}`)
	if got, err := PreviewSchema(t.Context(), m.Machine, e, r); err != nil || len(got.Changed) != 1 {
		t.Errorf("before the data is gone: %+v, %v", got.Changed, err)
	}
	_, through := m.Applied()
	found, err := removal.FindPermitCandidates(t.Context(), m.Machine, 0, through, time.Hour)
	if err != nil {
		t.Fatal(err)
	}
	if commands, err = found.ExtractCommands(); err != nil || len(commands) != 1 {
		t.Fatalf("extracts: %v, %v", commands, err)
	}
	commit(commands[0], nil)
	commit(found.PermitCommand())
	if got, err := PreviewSchema(t.Context(), m.Machine, e, r); err != nil || len(got.Faults.Hazards) > 0 {
		t.Errorf("hazards of an upcast of the retained field = %+v, %v; want none", got.Faults.Hazards, err)
	}
	e, r = schemaEvent(t, m, "Paid", 2, strings.Replace(inCents, "* 100", "* (has(data.text) ? 1 : 100)", 1)+"}")
	got, err := PreviewSchema(t.Context(), m.Machine, e, r)
	if _, why := got.Faults.Refusal(); err != nil || !strings.Contains(why, fmt.Sprint("deleted event at position ", deleted)) {
		t.Errorf("refusal of an upcast that reads a wiped field = %q, %v; want position %d", why, err, deleted)
	}
}

// Existing writers send euros. Under the next schema, 5 would mean 5 cents, and 5.5 would be invalid.
func TestPreviewSchema_RevalidatesStoredEvents(t *testing.T) {
	m := newNode(t)
	m.register("Paid", 1, inEuros)
	m.define("sum", `{"when":{"Paid":"{'odd': event.data.amount == 700 ? event.data.none : 1}"}}`)
	for _, sum := range []string{"5", "7", "5.5"} {
		a := amount("a-"+sum, "Paid", sum)
		a.Events[0].Schema = 1
		m.append(a)
	}
	e, r := schemaEvent(t, m, "Paid", 2, inCents+`}`)
	got, err := PreviewSchema(t.Context(), m.Machine, e, r)
	if err != nil || got.Tried != 3 || len(got.Writers) != 1 || len(got.Unreadable) > 0 {
		t.Fatalf("%+v, %v", got, err)
	}
	if w := got.Writers[0]; w.Schema != 1 || w.Events != 3 || w.Changed != 2 || w.Refused != 0 {
		t.Errorf("%+v", w)
	}
	if len(got.Stops) != 1 || got.Stops[0].Key != "a-7" || got.Stops[0].Guarding {
		t.Errorf("stops %+v", got.Stops)
	}
	e, r = schemaEvent(t, m, "Paid", 2, inCents+`,"unnamed":1}`)
	if got, err := PreviewSchema(t.Context(), m.Machine, e, r); err != nil || got.Writers[0].Changed+got.Writers[0].Refused > 0 {
		t.Errorf("with unnamed: %+v, %v", got, err)
	}
}

// Clients that specify no schema version read the new one, unless the schema keeps them on an earlier version. In that case
// they must also be able to read events from new clients.
func TestPreviewSchema_ClientsWithoutSchemaVersion(t *testing.T) {
	const downcast = `,"downcast":"{'amount': data.%s / 100}"`
	for registration, want := range map[string]string{
		moved: `{"amount":5} {"cents":500} `,
		strings.TrimSuffix(moved, "}") + fmt.Sprintf(downcast, "cents") + `}`:                `{"amount":5} {"cents":500} `,
		strings.TrimSuffix(moved, "}") + fmt.Sprintf(downcast, "cents") + `,"unnamed":1}`:    "",
		strings.TrimSuffix(moved, "}") + `,"unnamed":1}`:                                     `{"amount":5}  its data can't be converted to schema 1`,
		inCents + fmt.Sprintf(downcast, "amount") + `}`:                                      `{"amount":5} {"amount":500} `,
		inCents + fmt.Sprintf(downcast, "amount") + `,"unnamed":1}`:                          "",
		`{"schema":{},"upcast":"data","examples":[{"old":{"amount":5},"new":{"amount":5}}]}`: "",
	} {
		m := newNode(t)
		m.register("Paid", 1, `{"schema":{"required":["amount"]}}`)
		a := amount("a", "Paid", "5")
		a.Events[0].Schema = 1
		m.append(a)
		e, r := schemaEvent(t, m, "Paid", 2, registration)
		got, err := PreviewSchema(t.Context(), m.Machine, e, r)
		if err != nil {
			t.Fatal(err)
		}
		text, reason, _ := strings.Cut(want, "  ")
		switch u := got.Unnamed; {
		case u == nil && want != "" || u != nil && want == "":
			t.Errorf("%s: got %+v, want %s", registration, u, want)
		case u != nil && (strings.TrimSpace(string(u.Before)+" "+string(u.After)) != strings.TrimSpace(text) || !strings.Contains(u.Reason, reason)):
			t.Errorf("%s: before %s, after %s, %s; want %s", registration, u.Before, u.After, u.Reason, want)
		case reason != "" && !strings.HasPrefix(u.Reason, "if it were appended with the new schema: "):
			t.Errorf("%s: the reason blames the stored event: %s", registration, u.Reason)
		}
	}
}

// Data that the new schema rejects cannot be appended, so it cannot make a read fail.
func TestPreviewSchema_IgnoresImpossibleAppends(t *testing.T) {
	const integer = `"schema":{"properties":{"amount":{"type":"integer"}}}`
	m := newNode(t)
	m.register("Paid", 1, `{"schema":{}}`)
	_, cents := schemaEvent(t, m, "Paid", 2, `{`+integer+`,"upcast":"{'amount': data.amount * 100}","downcast":"{'amount': data.amount / 100}",
		"unnamed":1,"examples":[{"old":{"amount":5},"new":{"amount":500}}]}`)
	o := m.apply(event.SystemCommand(event.StreamTypes, event.TypeSchemaRegistered, cents.Event()))
	if !o.OK() {
		t.Fatalf("got %+v, want schema 2 to be accepted", o)
	}
	a := amount("a", "Paid", "1.005")
	a.Events[0].Schema = 1
	m.append(a)
	e, r := schemaEvent(t, m, "Paid", 3, `{`+integer+`,"renamed":"Charged","upcast":"data","examples":[{"old":{"amount":5},"new":{"amount":5}}]}`)
	got, err := PreviewSchema(t.Context(), m.Machine, e, r)
	if err != nil || got.Tried != 1 || got.Unnamed != nil {
		t.Errorf("got %d events, the change %+v and the error %v, want 1 event and no change", got.Tried, got.Unnamed, err)
	}
}

// As in an append, each part of an example sees the changes of the parts before it.
func TestPreviewSchema_PartsOfExampleShareRow(t *testing.T) {
	m := newNode(t)
	m.register("Paid", 1, `{"schema":{}}`)
	m.define("pay", `{"parts":{"Paid":"event.data.lines"},"key":"'all'","init":{"sum":0},"when":{"Paid":"{'sum': state.sum + part}"},
		"guards":{"Paid":[{"rule":"state.sum + part <= 100","message":"too much"}]}}`)
	e, r := schemaEvent(t, m, "Paid", 2, `{"schema":{},"upcast":"{'lines': data.lines.map(l, l * 100)}",
		"examples":[{"old":{"lines":[1,1]},"new":{"lines":[100,100]}}]}`)
	got, err := PreviewSchema(t.Context(), m.Machine, e, r)
	if err != nil || len(got.Examples) != 1 || !strings.HasSuffix(got.Examples[0].Reason, "too much") {
		t.Errorf("failed examples = %+v, %v; want the rejection of the second part", got.Examples, err)
	}
}

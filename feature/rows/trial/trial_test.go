package trial

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"cairn/event"
	"cairn/fsm/projection"
	"cairn/fsm/projection/expr"
	"cairn/fsm/projection/schema"
)

// trialMachine returns a node with a few accounts, one of which has a string as an amount.
func trialMachine(t *testing.T) *node {
	m := newNode(t)
	for _, a := range []event.Append{
		amount("a-1", "Deposited", "10"), amount("a-1", "Withdrawn", "4"), amount("a-2", "Deposited", "5"),
		amount("a-3", "Deposited", `"x"`), amount("a-3", "Deposited", "1"), amount("b-1", "Other", "1"),
	} {
		m.append(a)
	}
	return m
}

func TestTryDefinition(t *testing.T) {
	m := trialMachine(t)
	const deposited = `"Deposited":"{'balance': state.balance + event.data.amount}"`
	for _, test := range []struct {
		name, definition string
		tried, failed    int
		first            string // the first failure
	}{
		{"as it should be", accountDefinition, 5, 1, `"a-3" 5 when.Deposited`},
		{"a member that is misspelt", strings.ReplaceAll(accountDefinition, "event.data.amount", "event.data.amuont"), 5, 5, `"a-1" 2 when.Deposited`},
		{"a member of the row that is misspelt", strings.ReplaceAll(accountDefinition, "state.balance", "state.balanec"), 5, 5, `"a-1" 2 when.Deposited`},
		{"a row without its beginning", `{"match":{"category":"a"},"when":{` + deposited + `}}`, 4, 4, `"a-1" 2 when.Deposited`},
		{"a key that is misspelt", `{"match":{"category":"a"},"key":"event.data.who","when":{"*":"null"}}`, 5, 5, `"" 2 key`},
		{"a key that is no text", `{"match":{"category":"a"},"key":"event.data.amount","when":{"*":"{}"}}`, 5, 4, `"" 2 key`},
		{"a guard that is misspelt", `{"match":{"category":"a"},"when":{"*":"{}"},"guards":{"Withdrawn":[{"rule":"event.data.amuont > 0"}]}}`, 5, 1, `"a-1" 3 guards.Withdrawn`},
		{"a guard that did not hold", `{"match":{"category":"a"},"when":{"*":"{}"},"guards":{"*":[{"rule":"false"}]}}`, 5, 0, ""},
		{"no event for it", `{"match":{"category":"c"},"when":{"*":"event.data.none"}}`, 0, 0, ""},
		{"no rule for the events", `{"match":{"category":"a"},"when":{"Another":"event.data.none"}}`, 0, 0, ""},
	} {
		got, err := Definition(t.Context(), m.Machine, "account", []byte(test.definition))
		first := ""
		if len(got.Stops) > 0 {
			path, _, _ := strings.Cut(got.Stops[0].Reason, ":")
			first = fmt.Sprintf("%q %d %s", got.Stops[0].Key, got.Stops[0].Position, path)
		}
		if err != nil || got.Tried != test.tried || got.Failed != test.failed || !strings.HasPrefix(first, test.first) || (first == "") != (test.first == "") {
			t.Errorf("%s: %+v, %v", test.name, got, err)
		}
	}
	m.define("account", accountDefinition)
	if got, err := Definition(t.Context(), m.Machine, "account", []byte(accountDefinition)); err != nil || got.Tried != 0 {
		t.Errorf("what is defined already: %+v, %v", got, err)
	}
	if _, err := Definition(t.Context(), m.Machine, "account", []byte(`{"key":"("}`)); !errors.As(err, new(*projection.Error)) {
		t.Errorf("what can't be a definition: %v", err)
	}
}

// A dry run on the tail of a long log lacks the rows' earlier state, so a missing state field is not a failure.
func TestTrial_IgnoresMissingEarlierState(t *testing.T) {
	m := trialMachine(t)
	for definition, want := range map[string][2]int{
		`{"match":{"category":"a"},"when":{"*":"{'n': state.opened + 1}"}}`:               {3, 3}, // only a-2 and a-3 fail, because the dry run sees their whole history
		`{"match":{"category":"a"},"when":{"*":"{'n': event.data.amuont}"}}`:              {4, 4},
		`{"match":{"category":"a"},"key":"event.type","when":{"*":"{'n': state.n + 1}"}}`: {0, 0},
	} {
		p := mustProjection(t, definition)
		v := m.View(0)
		tried := newTrial(m.Catalog(), generation(m.Machine, m.Catalog(), "p", p, expr.Decimals))
		_, err := tried.fold(t.Context(), v, 2, true, trialTime)
		v.Close()
		if err != nil || tried.Tried != want[0] || tried.Failed != want[1] {
			t.Errorf("%s: %+v, %v", definition, tried.Result, err)
		}
	}
}

func mustProjection(t *testing.T, definition string) *projection.Projection {
	t.Helper()
	d, err := projection.ParseDefinition("p", []byte(definition))
	if err != nil {
		t.Fatal(err)
	}
	p, err := projection.Compile(d, expr.Decimals)
	if err != nil {
		t.Fatal(err)
	}
	return p
}

func TestTrySchema_NamesTheRowsThatWouldStop(t *testing.T) {
	m := trialMachine(t)
	m.define("account", accountDefinition)
	m.define("seen", `{"when":{"*":"event.data"}}`)
	m.define("signed", `{"match":{"category":"b"},"when":{"*":"{}"},"guards":{"Other":[{"rule":"event.data.by != ''"}],"More":[{"rule":"event.data.amount > 0"}]}}`)
	m.append(amount("b-1", "More", "1"))
	for _, test := range []struct{ name, typ, body, want string }{
		{"an upcast that fails for one event", "Withdrawn", `{"schema":{},"upcast":"{'amount': data.none}","examples":[{"old":{"none":1},"new":{"amount":1}}]}`, `account "a-1" 3`},
		{"a form that the projection can't fold", "Deposited", `{"schema":{},"upcast":"{'cents': data.amount}","examples":[{"old":{"amount":1},"new":{"cents":1}}]}`, `account "a-1" 2, account "a-2" 4`},
		{"one that it can", "Deposited", `{"schema":{},"upcast":"{'amount': data.amount, 'more': 1}","examples":[{"old":{"amount":1},"new":{"amount":1,"more":1}}]}`, ``},
		{"no upcast", "Deposited", `{"schema":{}}`, ``},
		{"a form that its guard can't be asked about", "More", `{"schema":{},"upcast":"{'cents': data.amount}","examples":[{"old":{"amount":1},"new":{"cents":1}}]}`, `signed "b-1" 14`},
		{"a guard that could not be asked before", "Other", `{"schema":{},"upcast":"{'cents': data.amount}","examples":[{"old":{"amount":1},"new":{"cents":1}}]}`, ``},
		{"a type that no projection with guards is about", "Another", `{"schema":{},"upcast":"{'amount': data.none}","examples":[{"old":{"none":1},"new":{"amount":1}}]}`, ``},
	} {
		c, err := event.SystemCommand(event.StreamTypes, event.TypeSchemaRegistered,
			event.SchemaRegistered{Type: test.typ, Number: 1, Engine: projection.Engine, Body: []byte(test.body)})
		if err != nil {
			t.Fatal(err)
		}
		_, position := m.Applied()
		c.Append.Events[0].Position = position + 1
		r, err := schema.Parse(test.typ, 1, []byte(test.body))
		if err != nil {
			t.Fatal(err)
		}
		faults, err := Schema(t.Context(), m.Machine, &c.Append.Events[0], r)
		var got []string
		for name, rows := range faults.Stops {
			for _, r := range rows {
				got = append(got, fmt.Sprintf("%s %q %d", name, r.Key, r.Position))
			}
		}
		if strings.Join(got, ", ") != test.want || err != nil {
			t.Errorf("%s: %v, %v; want %s", test.name, got, err, test.want)
		}
	}
}

// If a type's first schema has no upcast, earlier events keep the old type name after a rename. A definition must keep its rules for them.
func TestTryDefinition_KeepsRulesOfTheOldName(t *testing.T) {
	m := trialMachine(t)
	m.register("Withdrawn", 1, `{"schema":{}}`)
	m.register("Withdrawn", 2, `{"schema":{},"upcast":"data","renamed":"Taken","examples":[{"old":{},"new":{}}]}`)
	new := strings.ReplaceAll(accountDefinition, "Withdrawn", "Taken")
	_, err := Definition(t.Context(), m.Machine, "account", []byte(new))
	if err == nil || !strings.Contains(err.Error(), "position 3") {
		t.Errorf("rules for the new name alone: %v", err)
	}
	if _, err := Definition(t.Context(), m.Machine, "account", []byte(strings.Replace(new, `"category":"a"`, `"category":"b"`, 1))); err != nil {
		t.Errorf("where there are no such events: %v", err)
	}
	both := strings.NewReplacer(`"Withdrawn":"`, `"Taken":"{'balance': state.balance - event.data.amount}","Withdrawn":"`,
		`"Withdrawn":[`, `"Taken":[{"rule":"state.balance >= event.data.amount"}],"Withdrawn":[`).Replace(accountDefinition)
	if _, err := Definition(t.Context(), m.Machine, "account", []byte(both)); err != nil {
		t.Errorf("rules for both: %v", err)
	}
}

// If a projection cannot compute the row key of an existing event, its guards would reject every append that they check. The dry
// run reports this before the definition is stored.
func TestDefinition_ReportsEventWithoutKey(t *testing.T) {
	const definition = `{"key":"event.data.owner","init":{"cents":0},
		"when":{"Deposited":"{'cents': state.cents + event.data.cents}","Withdrawn":"{'cents': state.cents - event.data.cents}"},
		"guards":{"Withdrawn":[{"rule":"state.cents >= event.data.cents"}]}}`
	const upcast = `{"schema":{},"upcast":"{'owner': data.who, 'cents': data.amount * 100}","examples":[{"old":{"who":"a","amount":2},"new":{"owner":"a","cents":200}}]}`
	for name, test := range map[string]struct {
		typ, data  string
		schema     string // the type's schema, if any
		definition string
		lost       bool
	}{
		"no upcast":               {"Withdrawn", `{"cents":70}`, "", definition, true},
		"an upcast fails":         {"Withdrawn", `{"who":"ann","amount":"70"}`, upcast, definition, true},
		"an upcast works":         {"Withdrawn", `{"who":"bob","amount":0}`, upcast, definition, false},
		"no rule is for the type": {"Noted", `{}`, "", definition, false},
		"it is of no row":         {"Withdrawn", `{"cents":70}`, "", strings.Replace(definition, "event.data.owner", "has(event.data.owner) ? event.data.owner : null", 1), false},
	} {
		t.Run(name, func(t *testing.T) {
			m := newNodeAt(t, event.ClusterVersionStranded)
			a := amount("a-1", test.typ, "0")
			a.Events[0].Data = []byte(test.data)
			m.append(a)
			if test.schema != "" {
				m.register(test.typ, 1, test.schema)
			}
			if tried, err := Definition(t.Context(), m.Machine, "account", []byte(test.definition)); err != nil || (tried.Lost != nil) != test.lost {
				t.Errorf("%+v, %v", tried, err)
			}
		})
	}
}

// A definition that needs a newer cluster version is rejected before it is proposed.
func TestDefinition_RequiresClusterVersion(t *testing.T) {
	for definition, needed := range map[string]uint32{
		`{"init":{"n":0},"when":{"*":"{'n': 1}"},"ends":{"*":"state.n == 0"}}`: event.ClusterVersionEnds,
		`{"parts":{"*":"event.data.lines"}}`:                                   event.ClusterVersionParts,
	} {
		for version, ok := range map[uint32]bool{needed - 1: false, needed: true} {
			if _, err := Definition(t.Context(), newNodeAt(t, version).Machine, "purse", []byte(definition)); (err == nil) != ok {
				t.Errorf("%s, version %d: %v", definition, version, err)
			}
		}
	}
}

// The newest events of a long log may all belong to rows that an earlier event has given the indexed field.
func TestIndexWarnings_IgnoreRowsWithSkippedEvents(t *testing.T) {
	m := newNode(t)
	m.append(amount("loan-1", "Opened", "1"))
	_, opened := m.Applied()
	m.append(amount("loan-1", "Returned", "1"))
	for field, wantWarning := range map[string]bool{"branch": false, "brnach": true} {
		d, err := m.Catalog().Parse("loans", []byte(`{"match":{"category":"loan"},"indexes":{"by_branch":["`+field+`"]},
			"when":{"Opened":"{'branch': 'north'}","Returned":"{'open': false}"}}`))
		if err != nil {
			t.Fatal(err)
		}
		g, err := defined(m.Machine, m.Catalog(), d)
		if err != nil {
			t.Fatal(err)
		}
		for _, after := range []uint64{0, opened} {
			v := m.View(0)
			run := newTrial(m.Catalog(), g)
			_, err := run.fold(t.Context(), v, after, after > 0, time.Minute)
			v.Close()
			if got, want := run.indexWarnings(), wantWarning && after == 0; err != nil || (len(got) > 0) != want {
				t.Errorf("index on %s, events after %d: got the warnings %q and error %v, want a warning: %t", field, after, got, err, want)
			}
		}
	}
}

// A build skips the events of a type without a rule, so their keys cannot keep it from going live.
func TestDefinition_AcceptsUnfoldedEventWithoutKey(t *testing.T) {
	const definition = `{"key":"event.data.owner","when":{"Opened":"{}"},"guards":{"Checked":[{"rule":"true"}]}}`
	m := newNode(t)
	opened := amount("a-1", "Opened", `0,"owner":"ann"`)
	for _, a := range []event.Append{amount("a-1", "Checked", "0"), opened} {
		m.append(a)
		got, err := Definition(t.Context(), m.Machine, "account", []byte(definition))
		if _, refusal := got.Refusal(); err != nil || refusal != "" || got.Failed != 1 {
			t.Errorf("after %s: got %d failures and the refusal %q, %v; want 1 and none", a.Events[0].Type, got.Failed, refusal, err)
		}
	}
}

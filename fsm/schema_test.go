package fsm_test

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"
	"github.com/hashicorp/raft"

	"cairn/event"
	"cairn/feature/rows"
	"cairn/fsm"
	. "cairn/fsm/fsmtest"
	"cairn/fsm/projection"
)

func TestCheck_SetsSchemaVersionAndValidates(t *testing.T) {
	m := OpenMachine(t, vfs.NewMem(), nil)
	defer m.Close()
	l := NewLedger(t)
	Outcomes(t, m, l.Logs)
	check := func(a event.Append) (uint32, string) {
		t.Helper()
		refused, err := m.Check(&a)
		if err != nil {
			t.Fatal(err)
		}
		if refused == nil {
			return a.Events[0].Schema, ""
		}
		return 0, fmt.Sprintf("%d: %+v", refused.Code, refused.Violation.Errors)
	}
	withSchema := func(a event.Append, n uint32) event.Append {
		a.Events[0].Schema = n
		return a
	}
	if n, refused := check(Amount("b-1", "Paid", `"x"`)); n != 0 || refused != "" {
		t.Errorf("a type without schemas: %d, %s", n, refused)
	}
	if _, refused := check(withSchema(Amount("b-1", "Paid", "1"), 1)); !strings.Contains(refused, "has no schemas: register one first with 'cairn schema put'") {
		t.Errorf("a schema that does not exist: %s", refused)
	}
	before := Amount("b-1", "Paid", "1")
	if o := Register(t, l, m, "Paid", 1, FirstSchema); !o.OK() {
		t.Fatalf("schema 1: %+v", o)
	}
	if n, refused := check(Amount("b-1", "Paid", "1")); n != 1 || refused != "" {
		t.Errorf("data that conforms: %d, %s", n, refused)
	}
	if _, refused := check(Amount("b-1", "Paid", `"x"`)); !strings.Contains(refused, "/amount") {
		t.Errorf("data that does not: %s", refused)
	}
	// This append was validated before schema 1 was known.
	if o := Decided(t, m, l.Add(Appended(before))); o.Code != event.SchemaChanged {
		t.Errorf("an append without a schema: %+v", o)
	}
	known := One("b-1", "Paid", WithID("p1"), func(e *event.Event) { e.Data, e.Schema = []byte(`{"amount":1}`), 1 })
	if o := Decided(t, m, l.Add(Appended(known))); o.Code != event.Accepted {
		t.Fatalf("%+v", o)
	}
	if o := Register(t, l, m, "Paid", 2, SecondSchema); !o.OK() {
		t.Fatalf("schema 2: %+v", o)
	}
	if n, refused := check(withSchema(Amount("b-1", "Paid", "1"), 1)); n != 1 || refused != "" {
		t.Errorf("a program of yesterday says which schema it writes: %d, %s", n, refused)
	}
	// A retry is still recognized after further schemas are registered.
	retry := known
	retry.Events = append([]event.Event{}, known.Events...)
	retry.Events[0].Schema = 0
	if n, refused := check(retry); refused != "" || n != 2 {
		t.Errorf("a retry from before schema 2: %d, %s", n, refused)
	}
	retry.Events[0].Schema = 2
	if o := Decided(t, m, l.Add(Appended(retry))); o.Code != event.Duplicate {
		t.Errorf("a retry from before schema 2: %+v", o)
	}
}

// A schema with an upcast stays pending until the projections that use its type are rebuilt. The schema and the new builds are
// then activated atomically.
func TestSchema_GoesLiveWithItsProjections(t *testing.T) {
	m := OpenMachine(t, vfs.NewMem(), nil)
	defer m.Close()
	l := NewLedger(t)
	Outcomes(t, m, l.Logs)
	Register(t, l, m, "Paid", 1, FirstSchema)
	Define(t, l, m, "sum", `{"match":{"types":["Paid"]},"key":"'all'","init":{"sum":0},
		"when":{"Paid":"{'sum': state.sum + (has(event.data.cents) ? event.data.cents : event.data.amount * 100)}"},
		"guards":{"Paid":[{"rule":"state.sum < 1000","message":"enough"}]}}`)
	pay := func(data string, n uint32) event.Outcome {
		return Decided(t, m, l.Add(Appended(One("b-1", "Paid", func(e *event.Event) { e.Data, e.Schema = []byte(data), n }))))
	}
	pay(`{"amount":3}`, 1)
	if o := Register(t, l, m, "Paid", 2, SecondSchema); !o.OK() {
		t.Fatalf("schema 2: %+v", o)
	}
	pending, lacking, _ := m.Catalog().Pending()
	if !pending.Has("Paid", 2) || len(lacking) != 1 || m.Catalog().Types().Newest("Paid") != 1 {
		t.Fatalf("pending %+v, lacking %v, newest %d", pending, lacking, m.Catalog().Types().Newest("Paid"))
	}
	if o := Register(t, l, m, "Other", 1, FirstSchema); o.Code != event.NotNow {
		t.Errorf("another schema while one is pending: %+v", o)
	}
	live, err := rows.SchemaLiveCommand(pending, m.Position(), nil, nil)
	if err != nil {
		t.Fatal(err)
	}
	if o := Decided(t, m, l.Add(live)); o.Code != event.Refused {
		t.Errorf("in force without the projection: %+v", o)
	}
	old, _ := m.Catalog().Find("sum")
	again, err := rows.DefineCommand(m.Machine, "sum", old.Definition().Canonical())
	if err != nil {
		t.Fatal(err)
	}
	if o := Decided(t, m, l.Add(again)); o.Code != event.Accepted {
		t.Fatalf("the generation for schema 2: %+v", o)
	}
	if o := Decided(t, m, l.Add(Enforced(t, m, "sum"))); o.Code != event.Refused {
		t.Errorf("the generation without its schema: %+v", o)
	}
	pay(`{"amount":4}`, 1)
	if live, err = rows.SchemaLiveCommand(pending, m.Position(), nil, nil); err != nil {
		t.Fatal(err)
	}
	if o := Decided(t, m, l.Add(live)); o.Code != event.Accepted {
		t.Fatalf("schema 2 goes live: %+v", o)
	}
	ExpectState(t, m, "sum", "all", rows.Moment{}, `{"sum":700}`)
	if o := pay(`{"cents":350}`, 2); !o.OK() {
		t.Errorf("an event of schema 2: %+v", o)
	}
	if o := pay(`{"amount":1}`, 1); o.Code != event.GuardFailed || o.Guard.Message != "enough" {
		t.Errorf("an event of schema 1 beyond the guard: %+v", o)
	}
	ExpectState(t, m, "sum", "all", rows.Moment{}, `{"sum":1050}`)
	// A restart loads the same projections and schemas from the log.
	if c, err := m.LoadedCatalog(); err != nil || c.Types().Newest("Paid") != 2 || len(c.Guarding()) != 1 {
		t.Errorf("catalog loaded anew: %v", err)
	}
}

func TestPrecheck_CompensatesAnEventOfItsStream(t *testing.T) {
	m := OpenMachine(t, vfs.NewMem(), nil)
	defer m.Close()
	l := NewLedger(t)
	Outcomes(t, m, l.Logs)
	chosen, given := One("b-1", "Paid", WithID("p1")), One("b-1", "Paid")
	Outcomes(t, m, []*raft.Log{l.Add(Appended(chosen)), l.Add(Appended(given))})
	for _, test := range []struct {
		stream, id string
		ok         bool
	}{{"b-1", "p1", true}, {"b-1", given.Events[0].ID, true}, {"b-2", "p1", false}, {"b-1", "p2", false},
		{"b-2", given.Events[0].ID, false}, {"b-1", event.NewID(), false}} {
		a := One(test.stream, "Refunded", func(e *event.Event) { e.Compensates = test.id })
		_, refusal, err := m.Precheck(t.Context(), &a)
		if err != nil || (refusal == nil) != test.ok {
			t.Errorf("%s in %s: %+v, %v", test.id, test.stream, refusal, err)
		}
	}
	both := event.Append{Events: append(One("b-3", "Paid", WithID("p3")).Events, One("b-3", "Refunded", func(e *event.Event) { e.Compensates = "p3" }).Events...)}
	if _, refusal, err := m.Precheck(t.Context(), &both); err != nil || refusal != nil {
		t.Errorf("an event of the same append: %+v, %v", refusal, err)
	}
}

// An event can name an earlier one that it compensates, and Precheck verifies that this event exists. An ID generated under an older
// cluster version can be found only by scanning the stream, and the scan has a limit. If it reaches the limit, the event may still
// exist, so Precheck must accept the append.
func TestPrecheck_CompensatesInALongStream(t *testing.T) {
	m := OpenMachine(t, vfs.NewMem(), nil)
	defer m.Close()
	l := NewLedgerAt(t, event.ClusterVersionPlaceIDs-1)
	Outcomes(t, m, l.Logs)
	var long event.Append
	for range 10_001 {
		long.Events = append(long.Events, One("b-1", "Paid").Events...)
	}
	Outcomes(t, m, []*raft.Log{l.Add(Appended(long))})
	for id, ok := range map[string]bool{long.Events[0].ID: true, long.Events[10_000].ID: true, "p1": false} {
		a := One("b-1", "Refunded", func(e *event.Event) { e.Compensates = id })
		if _, refusal, err := m.Precheck(t.Context(), &a); err != nil || (refusal == nil) != ok {
			t.Errorf("%s: %+v, %v", id, refusal, err)
		}
	}
}

// However many events an append compensates, their stream is read once.
func TestPrecheck_CompensatesReadsAStreamOnce(t *testing.T) {
	var reads atomic.Int64
	fs := errorfs.Wrap(vfs.NewMem(), errorfs.InjectorFunc(func(op errorfs.Op) error {
		if op.Kind == errorfs.OpFileReadAt {
			reads.Add(1)
		}
		return nil
	}))
	m := OpenMachine(t, fs, nil)
	defer m.Close()
	l := NewLedger(t)
	Outcomes(t, m, l.Logs)
	var paid, refunded event.Append
	for range fsm.MaxIDScan {
		given := One("b-1", "Paid").Events[0]
		paid.Events = append(paid.Events, given)
		refunded.Events = append(refunded.Events, One("b-1", "Refunded", func(e *event.Event) { e.Compensates = given.ID }).Events...)
	}
	Outcomes(t, m, []*raft.Log{l.Add(Appended(paid))})
	reads.Store(0)
	if _, refusal, err := m.Precheck(t.Context(), &refunded); err != nil || refusal != nil {
		t.Errorf("%+v, %v", refusal, err)
	}
	if n := reads.Load(); n >= fsm.MaxIDScan {
		t.Errorf("%d reads for %d events", n, fsm.MaxIDScan)
	}
	refunded.Events[7].Compensates = event.NewID()
	if _, refusal, err := m.Precheck(t.Context(), &refunded); err != nil || refusal == nil {
		t.Errorf("an event that is not there: %+v, %v", refusal, err)
	}
}

// A KindFollowing append is retried whenever its predecessor is. A KindDependent append is also skipped if its predecessor is rejected.
func TestApply_Chains(t *testing.T) {
	m := OpenMachine(t, vfs.NewMem(), nil)
	defer m.Close()
	l := NewLedger(t)
	Outcomes(t, m, l.Logs)
	if o := Register(t, l, m, "Paid", 1, FirstSchema); !o.OK() {
		t.Fatalf("%+v", o)
	}
	if o := Decided(t, m, l.Add(Appended(One("b-1", "Other", WithID("x"))))); !o.OK() {
		t.Fatalf("%+v", o)
	}
	after := func(kind event.CommandKind, a event.Append) event.Command {
		c := Appended(a)
		c.Kind = kind
		return c
	}
	reused := One("b-1", "Another", WithID("x"))
	const following, dependent = event.KindFollowing, event.KindDependent
	for _, test := range []struct {
		name     string
		commands []event.Command
		want     []event.OutcomeCode
	}{
		{"proposed again", []event.Command{Appended(One("b-1", "Paid")), after(following, One("b-2", "Other")), after(dependent, One("b-3", "Other")), Appended(One("b-4", "Other"))},
			[]event.OutcomeCode{event.SchemaChanged, event.SchemaChanged, event.SchemaChanged, event.Accepted}},
		{"refused", []event.Command{Appended(reused), after(following, One("b-2", "Other")), after(following, reused), after(dependent, One("b-3", "Other")), after(dependent, One("b-3", "Other")), Appended(One("b-4", "Other"))},
			[]event.OutcomeCode{event.IDReused, event.Accepted, event.IDReused, event.NotAttempted, event.NotAttempted, event.Accepted}},
		{"a repeat", []event.Command{Appended(One("b-1", "Other", WithID("x"))), after(dependent, One("b-3", "Other"))}, []event.OutcomeCode{event.Duplicate, event.Accepted}},
	} {
		var got []event.OutcomeCode
		for _, o := range Outcomes(t, m, []*raft.Log{l.Add(test.commands...)}) {
			got = append(got, o.Code)
		}
		if !slices.Equal(got, test.want) {
			t.Errorf("%s: %v, want %v", test.name, got, test.want)
		}
	}
}

// If an append must be proposed again, so must later appends to its streams in the same entry, to preserve their order.
func TestStale_KeepsTheOrderOfAStream(t *testing.T) {
	m := OpenMachine(t, vfs.NewMem(), nil)
	defer m.Close()
	l := NewLedger(t)
	Outcomes(t, m, l.Logs)
	if o := Register(t, l, m, "Paid", 1, FirstSchema); !o.OK() {
		t.Fatalf("%+v", o)
	}
	entry := l.Add(Appended(One("b-1", "Paid")), Appended(One("b-1", "Other")), Appended(One("b-2", "Other")))
	var codes []event.OutcomeCode
	for _, o := range Outcomes(t, m, []*raft.Log{entry}) {
		codes = append(codes, o.Code)
	}
	if want := []event.OutcomeCode{event.SchemaChanged, event.SchemaChanged, event.Accepted}; !slices.Equal(codes, want) {
		t.Errorf("%v, want %v", codes, want)
	}
	if o := Decided(t, m, l.Add(Appended(One("b-1", "Other")))); o.Code != event.Accepted {
		t.Errorf("in the next entry: %+v", o)
	}
}

// An event type for which a projection has rules cannot be renamed to one without rules, because that would silently disable the
// projection's guards.
func TestSchema_RenameKeepsRules(t *testing.T) {
	m := OpenMachine(t, vfs.NewMem(), nil)
	defer m.Close()
	l := NewLedger(t)
	Outcomes(t, m, l.Logs)
	Define(t, l, m, "account", AccountDefinition)
	body := `{"schema":{},"upcast":"data","renamed":"Taken","examples":[{"old":{},"new":{}}]}`
	if o := Register(t, l, m, "Withdrawn", 1, body); o.Code != event.Refused || !strings.Contains(o.Reason, "account") {
		t.Errorf("renamed under a guard: %+v", o)
	}
	if o := Register(t, l, m, "Other", 1, body); o.Code != event.Accepted {
		t.Errorf("renamed without rules: %+v", o)
	}
}

// Like event reads, a row's history uses the current type names.
func TestHistory_NamesRenamedTypes(t *testing.T) {
	m := OpenMachine(t, vfs.NewMem(), nil)
	defer m.Close()
	l := NewLedger(t)
	Outcomes(t, m, l.Logs)
	Outcomes(t, m, []*raft.Log{l.Add(Appended(One("b-1", "Other")))})
	if o := Register(t, l, m, "Other", 1, `{"schema":{},"upcast":"data","renamed":"Taken","examples":[{"old":{},"new":{}}]}`); !o.OK() {
		t.Fatalf("renamed: %+v", o)
	}
	Define(t, l, m, "seen", `{"match":{"category":"b"},"key":"event.stream","when":{"*":"{'n': event.version}"}}`)
	_, position := m.Applied()
	page, err := m.History(t.Context(), "seen", "b-1", 0, 10, 1<<20, position)
	if err != nil || len(page.Entries) != 1 || page.Entries[0].Type != "Taken" {
		t.Errorf("history %+v, %v", page, err)
	}
}

// The row accesses and evaluations that one append causes in Apply are limited.
func TestGuard_BoundsTheWorkOfAnAppend(t *testing.T) {
	m := OpenMachine(t, vfs.NewMem(), nil)
	defer m.Close()
	l := NewLedger(t)
	Outcomes(t, m, l.Logs)
	Define(t, l, m, "big", `{"match":{"category":"big"},"key":"'all'","when":{"Filled":"event.data","*":"{'n': event.position}"},"guards":{"*":[{"rule":"true","message":"no"}]}}`)
	text := strings.Repeat("x", 60<<10)
	if o := Decided(t, m, l.Add(Appended(One("big-1", "Filled", func(e *event.Event) { e.Data = []byte(`{"text":"` + text + `"}`) })))); !o.OK() {
		t.Fatalf("%+v", o)
	}
	var many event.Append
	for range 1000 {
		many.Events = append(many.Events, One("big-1", "Touched").Events...)
	}
	if o := Decided(t, m, l.Add(Appended(many))); o.Code != event.FoldFailed || !strings.Contains(o.Guard.Message, "several requests") {
		t.Errorf("a thousand events on a large row: %+v", o)
	}
	if o := Decided(t, m, l.Add(Appended(One("big-1", "Touched")))); !o.OK() {
		t.Errorf("one event on it: %+v", o)
	}
}

// Upcasts for a guarded projection count against the append's work budget.
func TestGuard_BoundsTheUpcastsOfAnAppend(t *testing.T) {
	m := OpenMachine(t, vfs.NewMem(), nil)
	defer m.Close()
	l := NewLedger(t)
	Outcomes(t, m, l.Logs)
	Register(t, l, m, "Counted", 1, `{"schema":{}}`)
	Register(t, l, m, "Counted", 2, `{"schema":{},"upcast":"data.l.all(x, x < 5) ? {'n': 1} : data","examples":[{"old":{"l":[1]},"new":{"n":1}}]}`)
	Define(t, l, m, "sum", `{"match":{"category":"b"},"init":{"n":0},"when":{"*":"{'n': state.n + event.data.n}"},"guards":{"*":[{"rule":"state.n < 100"}]}}`)
	old := One("b-1", "Counted", func(e *event.Event) { e.Data, e.Schema = []byte(`{"l":[`+strings.Repeat("1,", 50_000)+`1]}`), 1 })
	if o := Decided(t, m, l.Add(Appended(old))); !o.OK() {
		t.Fatalf("one event: %+v", o)
	}
	var many event.Append
	for range 60 {
		many.Events = append(many.Events, old.Events...)
	}
	if o := Decided(t, m, l.Add(Appended(many))); o.Code != event.FoldFailed || !strings.Contains(o.Guard.Message, projection.ErrBudget.Error()) {
		t.Errorf("sixty events: %+v", o)
	}
	ExpectState(t, m, "sum", "b-1", rows.Moment{}, `{"n":1}`)
}

// If an old event cannot be upcast, the projection stops updating its row. The guard then rejects appends to that row, because
// its state is unknown.
func TestGuard_RejectsAfterAnEventThatCantBeUpcast(t *testing.T) {
	const deposits = `"Deposited":"{'cents': state.cents + event.data.cents}"`
	const withdrawals = `"Withdrawn":"{'cents': state.cents - event.data.cents}"`
	guards := `,"guards":{"Withdrawn":[{"rule":"state.cents >= event.data.cents"}]}`
	for name, test := range map[string]struct {
		definition string
		code       event.OutcomeCode
	}{
		"a row is a stream":                   {`{"init":{"cents":0},"when":{` + deposits + `,` + withdrawals + `}` + guards + `}`, event.FoldFailed},
		"a row is a tag":                      {`{"key":"event.tags[0]","init":{"cents":0},"when":{` + deposits + `,` + withdrawals + `}` + guards + `}`, event.FoldFailed},
		"a row is a member of the data":       {`{"key":"event.data.who","init":{"cents":0},"when":{` + deposits + `,` + withdrawals + `}` + guards + `}`, event.FoldFailed},
		"the event would change nothing":      {`{"init":{"cents":100},"when":{` + deposits + `}` + guards + `}`, event.Accepted},
		"no guards, and the append is let in": {`{"init":{"cents":0},"when":{` + deposits + `,` + withdrawals + `}}`, event.Accepted},
	} {
		t.Run(name, func(t *testing.T) {
			m := OpenMachine(t, vfs.NewMem(), nil)
			defer m.Close()
			l := NewLedger(t)
			Outcomes(t, m, l.Logs)
			moved := func(typ, amount string, schema uint32) event.Outcome {
				return Decided(t, m, l.Add(Appended(One("a-1", typ, func(e *event.Event) {
					e.Data, e.Tags, e.Schema = []byte(`{"who":"ann",`+amount+`}`), []string{"ann"}, schema
				}))))
			}
			moved("Withdrawn", `"amount":"70"`, 0)
			moved("Deposited", `"cents":100`, 0)
			if o := Register(t, l, m, "Withdrawn", 1, `{"schema":{},"upcast":"{'who': data.who, 'cents': data.amount * 100}",
				"examples":[{"old":{"who":"a","amount":2},"new":{"who":"a","cents":200}}]}`); !o.OK() {
				t.Fatalf("%+v", o)
			}
			Define(t, l, m, "account", test.definition)
			if o := moved("Withdrawn", `"cents":100`, 1); o.Code != test.code {
				t.Errorf("%+v, %+v", o, o.Guard)
			}
			key := "a-1"
			if strings.Contains(test.definition, `"key"`) {
				key = "ann"
			}
			_, position := m.Applied()
			s, err := m.Row(t.Context(), "account", key, rows.Moment{}, position)
			if stopped := !strings.Contains(name, "nothing"); err != nil || (s.Row.Failed != nil) != stopped || stopped && s.Row.Failed.Position != 2 {
				t.Errorf("the row is %+v, %v", s.Row, err)
			}
			if before, err := m.Row(t.Context(), "account", key, rows.Moment{Position: position}, position); err != nil || (before.Row.Failed != nil) != (s.Row.Failed != nil) {
				t.Errorf("as of then it is %+v, %v", before.Row, err)
			}
			effects, err := m.Effects(t.Context(), 2, rows.EffectsQuery{May: func(string) bool { return true }, Bytes: 1})
			if said := len(effects.List) == 1 && effects.List[0].Key == key && effects.List[0].Failed != ""; err != nil || said != (s.Row.Failed != nil) {
				t.Errorf("the event that stopped the row did %+v, %v", effects.List, err)
			}
		})
	}
}

// An earlier event whose key cannot be computed could belong to any row, so the guards reject every event that they check.
// Other appends continue, and events without a rule are ignored.
func TestGuard_RejectsAfterEventWithoutKey(t *testing.T) {
	const definition = `{"key":"event.data.owner","init":{"cents":0},
		"when":{"Deposited":"{'cents': state.cents + event.data.cents}","Withdrawn":"{'cents': state.cents - event.data.cents}"},
		"guards":{"Withdrawn":[{"rule":"state.cents >= event.data.cents"}]}}`
	const upcast = `{"schema":{},"upcast":"{'owner': data.who, 'cents': data.amount * 100}","examples":[{"old":{"who":"a","amount":2},"new":{"owner":"a","cents":200}}]}`
	for name, test := range map[string]struct {
		typ, data  string
		schema     string // the type's schema, if any
		definition string
		code       event.OutcomeCode
	}{
		"no upcast":               {"Withdrawn", `{"cents":70}`, "", definition, event.FoldFailed},
		"an upcast fails":         {"Withdrawn", `{"who":"ann","amount":"70"}`, upcast, definition, event.FoldFailed},
		"an upcast works":         {"Withdrawn", `{"who":"bob","amount":0}`, upcast, definition, event.Accepted},
		"no rule is for the type": {"Noted", `{}`, "", definition, event.Accepted},
		"it is of no row":         {"Withdrawn", `{"cents":70}`, "", strings.Replace(definition, "event.data.owner", "has(event.data.owner) ? event.data.owner : null", 1), event.Accepted},
	} {
		t.Run(name, func(t *testing.T) {
			fs := vfs.NewMem()
			m := OpenMachine(t, fs, nil)
			l := NewLedgerAt(t, event.ClusterVersionStranded) // later versions would not activate the definition
			Outcomes(t, m, l.Logs)
			moved := func(typ, data string) event.Outcome {
				return Decided(t, m, l.Add(Appended(One("a-1", typ, func(e *event.Event) { e.Data, e.Schema = []byte(data), m.Catalog().Types().Newest(typ) }))))
			}
			moved(test.typ, test.data)
			if test.schema != "" {
				if o := Register(t, l, m, test.typ, 1, test.schema); !o.OK() {
					t.Fatalf("%+v", o)
				}
			}
			Define(t, l, m, "account", test.definition)
			for range 2 { // the second pass follows a restart
				if o := moved("Deposited", `{"owner":"ann","cents":100}`); !o.OK() {
					t.Errorf("%+v, %+v", o, o.Guard)
				}
				if o := moved("Withdrawn", `{"owner":"ann","cents":100}`); o.Code != test.code {
					t.Errorf("%+v, %+v", o, o.Guard)
				}
				if o := moved("Noted", `{}`); !o.OK() {
					t.Errorf("%+v, %+v", o, o.Guard)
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
		})
	}
}

// A projection built under an older cluster version keeps that version's handling of failed upcasts. Applying the definition
// again rebuilds it with the current rules.
func TestGeneration_KeepsRulesOfItsClusterVersion(t *testing.T) {
	m := OpenMachine(t, vfs.NewMem(), nil)
	defer m.Close()
	l := NewLedger(t)
	Outcomes(t, m, l.Logs)
	Decided(t, m, l.Add(Appended(Amount("a-1", "Deposited", `"x"`))))
	Register(t, l, m, "Deposited", 1, `{"schema":{},"upcast":"{'amount': data.amount * 1}","examples":[{"old":{"amount":2},"new":{"amount":2}}]}`)
	c, err := rows.DefineCommand(m.Machine, "account", []byte(AccountDefinition))
	if err != nil {
		t.Fatal(err)
	}
	var body event.ProjectionDefined
	if err := json.Unmarshal(c.Append.Events[0].Data, &body); err != nil || body.Version != event.ClusterVersionNewest {
		t.Fatalf("%+v, %v", body, err)
	}
	body.Version = 0
	if c, err = event.SystemCommand(event.StreamProjections, event.TypeProjectionDefined, body); err != nil {
		t.Fatal(err)
	}
	Decided(t, m, l.Add(c))
	Decided(t, m, l.Add(Enforced(t, m, "account")))
	if o := Decided(t, m, l.Add(Appended(One("a-1", "Deposited", func(e *event.Event) { e.Data, e.Schema = []byte(`{"amount":1}`), 1 })))); !o.OK() {
		t.Errorf("under the rules of before: %+v", o)
	}
	Define(t, l, m, "account", AccountDefinition)
	if o := Decided(t, m, l.Add(Appended(One("a-1", "Deposited", func(e *event.Event) { e.Data, e.Schema = []byte(`{"amount":1}`), 1 })))); o.Code != event.FoldFailed {
		t.Errorf("defined again: %+v", o)
	}
}

// An event imported with BeforeSchemas is stored under its old type name, and is read through the first upcast.
func TestCheck_BeforeSchemas(t *testing.T) {
	m := OpenMachine(t, vfs.NewMem(), nil)
	defer m.Close()
	l := NewLedger(t)
	Outcomes(t, m, l.Logs)
	Register(t, l, m, "Paid", 1, `{"schema":{"required":["cents"]},"upcast":"{'cents': data.euros * 100}","examples":[{"old":{"euros":1},"new":{"cents":100}}]}`)
	Register(t, l, m, "Old", 1, `{"schema":{},"upcast":"data","renamed":"New","examples":[{"old":{},"new":{}}]}`)
	for _, test := range []struct{ typ, data, want string }{{"Paid", `{"euros":5}`, `Paid {"cents":500}`}, {"Old", `{"a":1}`, `New {"a":1}`}, {"Other", `1`, `Other 1`}} {
		a := One("b-1", test.typ, func(e *event.Event) { e.Data, e.Schema = []byte(test.data), event.BeforeSchemas })
		if refused, err := m.Check(&a); refused != nil || err != nil {
			t.Fatalf("%s: %+v, %v", test.typ, refused, err)
		}
		o := Decided(t, m, l.Add(Appended(a)))
		if o.Code != event.Accepted {
			t.Fatalf("%s: %+v", test.typ, o)
		}
		v := m.View(0)
		e, err := v.Event(o.First)
		v.Close()
		if err == nil {
			err = m.Catalog().Types().Upcast(&e, 0)
		}
		if got := e.Type + " " + string(e.Data); err != nil || got != test.want {
			t.Errorf("%s is read as %s, %v", test.typ, got, err)
		}
	}
	plain := One("b-1", "Paid", func(e *event.Event) { e.Data = []byte(`{"euros":5}`) })
	if refused, err := m.Check(&plain); refused == nil || err != nil {
		t.Errorf("one that does not say so: %v", err)
	}
}

// Older nodes cannot decode an append with BeforeSchemas, so it is rejected until the cluster version advances.
func TestCheck_BeforeSchemasNeedsTheVersion(t *testing.T) {
	m := OpenMachine(t, vfs.NewMem(), nil)
	defer m.Close()
	Outcomes(t, m, []*raft.Log{birth(SegmentSize)})
	a := One("b-1", "Paid", func(e *event.Event) { e.Schema = event.BeforeSchemas })
	if refused, err := m.Check(&a); refused != nil || err != nil || a.Events[0].Schema != 0 {
		t.Errorf("a type without schemas: %+v, %v", refused, err)
	}
	a.Events[0].Schema = event.BeforeSchemas
	c, err := event.SystemCommand(event.StreamTypes, event.TypeSchemaRegistered,
		event.SchemaRegistered{Type: "Paid", Number: 1, Engine: projection.Engine, Body: []byte(`{"schema":{}}`)})
	if err != nil {
		t.Fatal(err)
	}
	catalog, err := projection.NewCatalog().With(&c.Append.Events[0])
	if err != nil {
		t.Fatal(err)
	}
	if refused := m.FromBefore(catalog, &a.Events[0], 0); refused == nil || refused.Code != event.Refused {
		t.Errorf("a type with schemas: %+v", refused)
	}
}

// An event that keeps an old type name must not bypass the guards of the new name.
func TestCheck_BeforeSchemasAndGuards(t *testing.T) {
	m := OpenMachine(t, vfs.NewMem(), nil)
	defer m.Close()
	l := NewLedger(t)
	Outcomes(t, m, l.Logs)
	Register(t, l, m, "Old", 1, `{"schema":{}}`)
	Register(t, l, m, "Old", 2, `{"schema":{},"upcast":"data","renamed":"Withdrawn","examples":[{"old":{},"new":{}}]}`)
	Define(t, l, m, "account", AccountDefinition)
	for stream, ok := range map[string]bool{"a-1": false, "b-1": true} {
		a := One(stream, "Old", func(e *event.Event) { e.Schema = event.BeforeSchemas })
		if refused, err := m.Check(&a); err != nil || (refused == nil) != ok {
			t.Errorf("%s: %+v, %v", stream, refused, err)
		}
	}
}

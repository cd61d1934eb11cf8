package fsm_test

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"cairn/event"
	"cairn/feature/removal"
	"cairn/feature/rows"
	"cairn/fsm/fsmtest"
	"cairn/internal/testutil/sample"
)

func renameTo(name string) string {
	return fmt.Sprintf(`{"schema":{},"upcast":"data","renamed":%q,"examples":[{"old":{},"new":{}}]}`, name)
}

// renameLog is a state machine with the entries that it has applied.
type renameLog struct {
	t *testing.T
	m *fsmtest.Node
	l *fsmtest.Ledger
}

func newRenameLog(t *testing.T, l *fsmtest.Ledger) renameLog {
	m := fsmtest.OpenMachine(t, vfs.NewMem(), nil)
	t.Cleanup(func() { m.Close() })
	fsmtest.Outcomes(t, m, l.Logs)
	return renameLog{t, m, l}
}

func (r renameLog) commit(c event.Command, err error) uint64 {
	r.t.Helper()
	if err != nil {
		r.t.Fatal(err)
	}
	o := fsmtest.Decided(r.t, r.m, r.l.Add(c))
	if !o.OK() {
		r.t.Fatalf("got outcome %+v", o)
	}
	return o.First
}

func (r renameLog) add(stream, typ string, amount int) event.Command {
	a := fsmtest.Amount(stream, typ, fmt.Sprint(amount))
	a.Events[0].Meta = fmt.Appendf(nil, `{"pad":"%0500d"}`, 0) // large enough that a deletion retains only the fields in use
	if refused, err := r.m.Check(&a); refused != nil || err != nil {
		r.t.Fatalf("check %s: %+v, %v", typ, refused, err)
	}
	return fsmtest.Appended(a)
}

func (r renameLog) erase(position uint64) {
	r.commit(fsmtest.Erasing(r.t, r.m, position), nil)
	for _, g := range r.m.Catalog().Erasing() {
		r.commit(rows.EraseCommand(r.t.Context(), r.m.Machine, r.m.Catalog(), g))
		r.commit(fsmtest.Enforced(r.t, r.m, g.Name), nil)
	}
}

func (r renameLog) wantSum(name, typ string, sum int) {
	r.t.Helper()
	got, err := fsmtest.StateOf(r.t, r.m, name, typ, rows.Moment{})
	if sum == 0 && errors.Is(err, rows.ErrNoRow) {
		return
	}
	if want := fmt.Sprintf(`{"sum":%d}`, sum); err != nil || !strings.Contains(got, want) {
		r.t.Fatalf("row %s of %s: got %s, %v, want %s", typ, name, got, err, want)
	}
}

// sumOf returns one of four projections that list only typ, and sum its events in a row with that key.
func sumOf(typ string, variant int) string {
	const sum, guard = `"{'sum': state.sum + event.data.amount}"`, `[{"rule":"event.data.amount > 0"}]`
	return strings.ReplaceAll(`{"key":"event.type","init":{"sum":0},`+[]string{
		`"match":{"types":["TYPE"]},"when":{"TYPE":` + sum + `}}`,
		`"match":{"types":["TYPE"]},"when":{"*":` + sum + `}}`,
		`"when":{"TYPE":` + sum + `},"guards":{"TYPE":` + guard + `}}`,
		`"match":{"types":["TYPE"]},"when":{"*":` + sum + `},"guards":{"*":` + guard + `}}`,
	}[variant], "TYPE", typ)
}

// Whichever name a projection lists, it has the rows and guards of a model that ignores names.
func TestRename_ProjectionsMatchModel(t *testing.T) {
	sample.Long(t)
	rng := rand.New(rand.NewPCG(sample.Seed(t), 0))
	for i := range sample.Size(12, 100) {
		t.Run(fmt.Sprint(i), func(t *testing.T) { renameHistory(t, rng) })
	}
}

func renameHistory(t *testing.T, rng *rand.Rand) {
	type stored struct {
		stream   string
		position uint64
		amount   int
	}
	r, names := newRenameLog(t, fsmtest.NewLedger(t)), []string{"T0"}
	var events []stored
	listed, sums, guarded := map[string]string{}, map[string]int{}, false
	define := func(name, typ string) {
		variant := rng.IntN(4)
		fsmtest.Define(t, r.l, r.m, name, sumOf(typ, variant))
		listed[name], guarded = typ, guarded || variant >= 2
		for _, e := range events {
			sums[name] += e.amount
		}
	}
	count := func(amount int) {
		for name := range listed {
			sums[name] += amount
		}
	}
	for step := range 30 {
		typ, id := names[rng.IntN(len(names))], fmt.Sprintf("s-%d", step)
		switch op := rng.IntN(10); {
		case op == 0:
			next := fmt.Sprintf("T%d", len(names))
			if rng.IntN(2) == 0 {
				define(id, next)
			}
			fsmtest.PutSchema(t, r.l, r.m, names[len(names)-1], 1, renameTo(next))
			names = append(names, next)
		case op == 1:
			define(id, typ)
		case op == 2 && len(events) > 0:
			r.erase(events[0].position)
			count(-events[0].amount)
			events = events[1:]
		case op == 3 && len(events) > 0: // a deleted event still counts in existing projections
			fsmtest.Deleted(t, r.l, r.m, removal.DeleteTarget{Stream: events[0].stream})
			fsmtest.PermitDeletionWipes(t, r.l, r.m, func() {})
			events = events[1:]
		case op == 4 && guarded:
			if o := fsmtest.Decided(t, r.m, r.l.Add(r.add(id, typ, -1))); o.Code != event.GuardFailed {
				t.Fatalf("%s bypassed a guard: %+v", typ, o)
			}
		default:
			events = append(events, stored{id, r.commit(r.add(id, typ, step+1), nil), step + 1})
			count(step + 1)
		}
		for name, typ := range listed {
			r.wantSum(name, typ, sums[name])
		}
	}
	replica := newRenameLog(t, r.l)
	for name, typ := range listed {
		replica.wantSum(name, typ, sums[name])
	}
}

// If a type was renamed before ClusterVersionAliases, a projection that lists only the new name skips events with the old name. An
// erasure or a new index recomputes its rows. It must still skip those events, or its totals would change.
func TestRename_EarlierVersionKeepsRows(t *testing.T) {
	r := newRenameLog(t, fsmtest.NewLedger(t))
	fsmtest.Define(t, r.l, r.m, "sum", sumOf("New", 0))
	r.commit(r.add("s-1", "Old", 1), nil)
	r.commit(event.SystemCommand(event.StreamTypes, event.TypeSchemaRegistered, event.SchemaRegistered{
		Type: "Old", Number: 1, Engine: 1, Body: []byte(renameTo("New")), Version: event.ClusterVersionAliases - 1, Continues: true,
	}))
	r.commit(r.add("s-1", "New", 2), nil)
	r.erase(r.commit(r.add("s-1", "New", 4), nil))
	r.wantSum("sum", "New", 2)
	r.commit(rows.DefineCommand(r.m.Machine, "sum", []byte(`{"indexes":{"sum":["sum"]},`+sumOf("New", 0)[1:])))
	r.commit(fsmtest.Enforced(t, r.m, "sum"), nil)
	r.wantSum("sum", "New", 2)
	fsmtest.Define(t, r.l, r.m, "other", sumOf("New", 0))
	if got := fmt.Sprint(r.m.Catalog().Warnings(r.m.Catalog().Newest("other"))); !strings.Contains(got, "other name Old") {
		t.Errorf("a new definition that skips events: got warnings %s", got)
	}
}

// Once Old is renamed to New, the projection "sum" of New also counts Old events. Deleted events have two cases:
//   - s-1 is deleted before the rename. Only the fields that "count" needs were retained, so "sum" must not use the event.
//   - s-2 is deleted after the rename. "sum" has counted its event and must keep it, even though no upcast converts it.
func TestRename_DeletedEvents(t *testing.T) {
	r := newRenameLog(t, fsmtest.NewLedger(t))
	remove := func(stream string) {
		fsmtest.Deleted(t, r.l, r.m, removal.DeleteTarget{Stream: stream})
		fsmtest.PermitDeletionWipes(t, r.l, r.m, func() {})
	}
	fsmtest.Define(t, r.l, r.m, "count", `{"key":"'all'","when":{"Old":"{'seen': true}"}}`)
	fsmtest.Define(t, r.l, r.m, "sum", sumOf("New", 0))
	r.commit(r.add("s-1", "Old", 1), nil)
	r.commit(r.add("s-2", "Old", 2), nil)
	remove("s-1")
	fsmtest.PutSchema(t, r.l, r.m, "Old", 1, `{"schema":{"maxProperties":0}}`)
	fsmtest.PutSchema(t, r.l, r.m, "Old", 2, renameTo("New"))
	r.wantSum("sum", "New", 2)
	remove("s-2")
	r.erase(r.commit(r.add("s-3", "New", 4), nil))
	r.wantSum("sum", "New", 2)
}

// A node validates an append before it proposes it. If the node has not yet applied a rename, it finds no schema for the new name, and
// accepts any data. Apply must return SchemaChanged for such an append, so that the node validates it again.
func TestRename_AppendCheckedBeforeRename(t *testing.T) {
	r := newRenameLog(t, fsmtest.NewLedger(t))
	valid, invalid := r.add("s-1", "New", 1), r.add("s-2", "New", -1)
	fsmtest.PutSchema(t, r.l, r.m, "Old", 1,
		`{"schema":{"properties":{"amount":{"minimum":0}}},"upcast":"data","renamed":"New","examples":[{"old":{},"new":{}}]}`)
	for _, c := range []event.Command{valid, invalid} {
		if o := fsmtest.Decided(t, r.m, r.l.Add(c)); o.Code != event.SchemaChanged {
			t.Fatalf("unvalidated append: got %+v, want SchemaChanged", o)
		}
	}
	if o, err := r.m.Check(&invalid.Append); err != nil || o == nil || o.Code != event.SchemaViolation {
		t.Errorf("second check of invalid data: got %+v, %v, want SchemaViolation", o, err)
	}
	if o, err := r.m.Check(&valid.Append); err != nil || o != nil {
		t.Fatalf("second check of valid data: got %+v, %v", o, err)
	}
	r.commit(valid, nil)
}

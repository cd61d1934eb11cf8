package rows_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"pgregory.net/rapid"

	"cairn/event"
	"cairn/feature/rows"
	. "cairn/fsm/fsmtest"
	"cairn/fsm/projection"
	"cairn/internal/testutil/crashfs"
	"cairn/internal/testutil/sample"
)

// Random histories combine events that change several rows, rows that are removed, recreated or fail, schemas, erasures,
// restarts, rebuilds and snapshot installs. At every position, lists, rows and histories must match a reference model without the
// erased events, both before and after the rebuilt projection is activated.
func TestEndedRows_MatchReferenceFold(t *testing.T) {
	sample.Checks(t, 15)
	rapid.Check(t, func(t *rapid.T) {
		l := NewLedger(t)
		steady := OpenMachine(t, vfs.NewMem(), nil)
		defer func() { _ = steady.Close() }()
		Outcomes(t, steady, l.Logs)
		names := map[string]string{"open": OpenDefinition, "purse": PurseDefinition, "lines": LinesDefinition}
		stops := rapid.Bool().Draw(t, "rows stop") // if set, events that make a row fail are not rejected
		if !stops {
			names["stock"] = StockDefinition
		}
		for name, definition := range names {
			Define(t, l, steady, name, definition)
		}
		for range rapid.IntRange(5, 30).Draw(t, "steps") {
			anyEnding(t, l, steady, stops)
		}
		r := &Replica{Logs: l.Logs, Fs: crashfs.New()}
		other := &Replica{Logs: l.Logs, Fs: crashfs.New()}
		r.Open(t)
		other.Open(t)
		defer func() { _ = errors.Join(r.M.Close(), other.M.Close()) }()
		for r.Behind() {
			r.AnyStep(t, other)
		}
		for other.Behind() {
			other.AnyStep(t, r)
		}
		compareWithFold(t, steady, r.M, other.M)
		rebuilt := false
		for name, definition := range names {
			if c := steady.Catalog(); c.HasErased(c.Newest(name)) {
				Define(t, l, steady, name, definition)
				rebuilt = true
			}
		}
		if rebuilt {
			compareWithFold(t, steady)
		}
		if err := r.M.Close(); err != nil {
			t.Fatalf("close: %v", err)
		}
		r.Check(t)
	})
}

// anyEnding appends random events that create, change, remove or break projection rows, or erases some events.
func anyEnding(t *rapid.T, l *Ledger, m *Node, stops bool) {
	kind := rapid.IntRange(0, 10).Draw(t, "kind")
	if stops && kind == 1 {
		PutSchema(t, l, m, "Other", m.Catalog().Types().Newest("Other")+1, `{"schema":{},"upcast":"{'amount': data.amount + 1, 'lines': data.lines}",
			"examples":[{"old":{"amount":1,"lines":[]},"new":{"amount":2,"lines":[]}}]}`)
		return
	}
	if kind == 9 {
		AnyDeletion(t, l, m, "a-1", "a-2", "b-1")
		return
	}
	if kind == 0 {
		v := m.View(0).WithDeleted()
		defer v.Close()
		position := rapid.Uint64Range(2, v.Position()).Draw(t, "position")
		if e, err := v.Event(position); err != nil || event.IsSystem(e.Stream) || e.Erased {
			return
		}
		Decided(t, m, l.Add(Erasing(t, m, position)))
		return
	}
	a := event.Append{}
	for range rapid.IntRange(1, 3).Draw(t, "events") {
		amounts := []string{"1", "2", "1", "2", "5", `"x"`}
		if !stops {
			amounts = amounts[:5]
		}
		var lines []string
		for range rapid.IntRange(0, 4).Draw(t, "lines") {
			lines = append(lines, fmt.Sprintf(`{"of":%q,"amount":%s}`, rapid.SampledFrom([]string{"x", "y", "y2", "z"}).Draw(t, "of"), rapid.SampledFrom(amounts).Draw(t, "amount")))
		}
		e := One(rapid.SampledFrom([]string{"a-1", "a-2", "b-1"}).Draw(t, "stream"), rapid.SampledFrom([]string{"Deposited", "Withdrawn", "Other"}).Draw(t, "type")).Events[0]
		whole := amounts[:2]
		if e.Type == "Other" { // this type has no guard, and only upcasts read its amount
			whole = amounts
		}
		e.Data = fmt.Appendf(nil, `{"amount":%s,"lines":[%s]}`, rapid.SampledFrom(whole).Draw(t, "amount"), strings.Join(lines, ","))
		a.Events = append(a.Events, e)
	}
	Decided(t, m, l.Add(Stamped(t, m, a)))
}

// Below the required cluster version, definitions that use "ends" or "parts" are rejected both before the proposal and by Apply.
func TestDefinition_RequiresClusterVersion(t *testing.T) {
	needsVersion(t, "ends", PurseDefinition, event.ClusterVersionEnds)
	needsVersion(t, "parts", `{"parts":{"*":"event.data.lines"}}`, event.ClusterVersionParts)
}

func needsVersion(t *testing.T, member, definition string, needed uint32) {
	t.Helper()
	for version, ok := range map[uint32]bool{needed - 1: false, needed: true} {
		m, l := OpenMachine(t, vfs.NewMem(), nil), NewLedgerAt(t, version)
		Outcomes(t, m, l.Logs)
		var bad *projection.Error
		if _, err := rows.DefineCommand(m.Machine, "purse", []byte(definition)); (err == nil) != ok || err != nil && !errors.As(err, &bad) {
			t.Errorf("version %d: %v", version, err)
		}
		d, err := projection.ParseDefinition("purse", []byte(definition))
		if err != nil {
			t.Fatal(err)
		}
		c, err := rows.DefineUnchecked(m.Machine, d, event.ProjectionDefined{Engine: projection.EngineAt(version), Version: version})
		if err != nil {
			t.Fatal(err)
		}
		if o := Decided(t, m, l.Add(c)); o.OK() != ok || !ok && !strings.Contains(o.Reason, member+": needs cluster version") {
			t.Errorf("version %d, Apply: %+v", version, o)
		}
		if err := m.Close(); err != nil {
			t.Fatal(err)
		}
	}
}

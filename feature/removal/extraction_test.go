package removal_test

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/hashicorp/raft"
	"pgregory.net/rapid"

	"cairn/event"
	"cairn/feature/removal"
	"cairn/feature/rows"
	. "cairn/fsm/fsmtest"
	"cairn/fsm/projection"
	"cairn/internal/testutil/crashfs"
	"cairn/internal/testutil/sample"
)

// simpleRow is a projection row in the reference model, which never loses a payload.
type simpleRow struct {
	state  []byte
	failed bool
}

// simpleFold is the reference model: it computes a row by applying all its events up to a position.
func simpleFold(t Failer, g *projection.Generation, key string, events []event.Event, through uint64, erased func(position uint64) bool) (row simpleRow) {
	t.Helper()
	for i := range events {
		e := &events[i]
		if e.Position > through {
			break
		}
		if g.ByStream() && event.IsDeletion(e) {
			rows := map[string]PlainRow{key: {}}
			if EndPlainRows(t, rows, e); len(rows) == 0 {
				row = simpleRow{}
			}
		}
		if !g.Matches(e) || g.Unseen.Has(e.Position) || row.failed || erased(e.Position) {
			continue
		}
		in, before := projection.NewInput(e), row
		for more := true; more; more = in.NextPart() {
			if of, ok, err := g.Key(in); err != nil || !ok || of != key || row.failed {
				continue
			}
			next, changed, _, err := g.Step(row.state, in, false)
			if err != nil {
				row = simpleRow{before.state, true}
			} else if changed {
				row.state = next
			}
		}
	}
	return row
}

// expectSimple compares single and listed rows with the reference model at every position. Only rows whose streams were later
// deleted may be missing, and they must be reported. all holds every event with its payload.
func expectSimple(t Failer, what string, m *Node, all []event.Event) (gone int) {
	t.Helper()
	catalog, erasures := m.Catalog(), m.Erasures()
	for _, name := range catalog.Names() {
		g, _ := catalog.Find(name)
		if g == nil {
			continue
		}
		keys, lives := map[string]bool{}, LivesOf(t, all, g)
		for i := range all {
			if e := &all[i]; g.Matches(e) {
				for _, key := range catalog.KeysOf(g, e) {
					keys[key] = true
				}
			}
		}
		for position := uint64(len(all)); position > 0; position-- {
			at := rows.Moment{Position: position}
			if position == uint64(len(all)) {
				at = rows.Moment{}
			}
			then, list := lives.Then(position, nil), []string{}
			for _, key := range slices.Sorted(maps.Keys(keys)) {
				got, err := m.Row(context.Background(), name, key, at, uint64(len(all)))
				if then.Deleted[key] {
					if gone++; !errors.Is(err, rows.ErrDeletedPast) {
						t.Fatalf("%s: row %q of %s at %+v, whose stream was deleted since, is %s, %v", what, key, name, at, got.Row.State, err)
					}
					continue
				}
				want := simpleFold(t, g, key, all, position, erasures.Erased)
				if want.state == nil && !want.failed {
					if !errors.Is(err, rows.ErrNoRow) {
						t.Fatalf("%s: row %q of %s at %+v, which doesn't exist, is %s, %v", what, key, name, at, got.Row.State, err)
					}
					continue
				}
				if err != nil || string(got.Row.State) != string(want.state) || (got.Row.Failed != nil) != want.failed {
					t.Fatalf("%s: row %q of %s at %+v is %s, %v, %v; want %s, %v", what, key, name, at, got.Row.State, got.Row.Failed, err, want.state, want.failed)
				}
				list = append(list, LineOf(got))
			}
			page, err := m.Rows(context.Background(), name, rows.Query{Limit: 100, Bytes: 1 << 20, At: at}, uint64(len(all)))
			var got []string
			for _, r := range page.Rows {
				got = append(got, LineOf(r))
			}
			if err != nil || !slices.Equal(got, list) || page.Deleted.Streams != len(then.Deleted) {
				t.Fatalf("%s: list of %s at %+v has %q, lacks %+v, %v; want %q, without %v", what, name, at, got, page.Deleted, err, list, then.Deleted)
			}
		}
	}
	return gone
}

// Rows count each deleted event exactly once after its payload is removed, across restarts, crashes, rebuilds, snapshots,
// erasures and projection rebuilds.
func TestExtracts_EqualTheSimpleFold(t *testing.T) {
	sample.Long(t)
	sample.Checks(t, 25)
	releases, wipes, again, gone := 0, 0, 0, 0
	check := func(t *rapid.T) {
		l := NewLedger(t)
		steady := OpenMachine(t, vfs.NewMem(), nil) // this machine never removes payloads
		defer func() { _ = steady.Close() }()
		Outcomes(t, steady, l.Logs)
		definitions := map[string]string{
			"account": AccountDefinition, "total": TotalDefinition, "merged": strings.Replace(MergedDefinition, `"b"`, `"a"`, 1), "open": OpenDefinition, "purse": PurseDefinition,
			"guarded": strings.Replace(TotalDefinition, `"when":{`, `"guards":{"Withdrawn":[{"rule":"event.data.amount < 3"}]},"when":{`, 1),
		}
		for _, name := range slices.Sorted(maps.Keys(definitions)) {
			if rapid.Bool().Draw(t, name) {
				Define(t, l, steady, name, definitions[name])
			}
		}
		padding := rapid.SampledFrom([]int{1, 200}).Draw(t, "padding")
		step := func() {
			switch rapid.IntRange(0, 10).Draw(t, "step") {
			default:
				a := Amount(rapid.SampledFrom([]string{"a-1", "a-2", "b-1"}).Draw(t, "stream"), rapid.SampledFrom([]string{"Deposited", "Withdrawn", "Other"}).Draw(t, "type"),
					rapid.SampledFrom([]string{"1", "2", "3", `"x"`}).Draw(t, "amount")+fmt.Sprintf(`,"text":"%0*d"`, padding, 0))
				Outcomes(t, steady, []*raft.Log{l.Add(Appended(a))})
			case 10:
				if names := steady.Catalog().Names(); len(names) > 1 {
					deleted := event.ProjectionDeleted{Name: rapid.SampledFrom(names).Draw(t, "deleted projection")}
					Decided(t, steady, l.Add(SystemCommand(t, event.StreamProjections, event.TypeProjectionDeleted, deleted)))
					reduceExtracts(t, l, steady, new(removal.ExtractReducer))
				}
			case 6, 7:
				AnyDeletion(t, l, steady, "a-1", "a-2", "b-1")
			case 8:
				_, applied := steady.Applied()
				var target removal.EraseTarget
				for p := uint64(1); p <= applied; p++ {
					if e, err := steady.Log().Read(p); err == nil && !event.IsSystem(e.Stream) && rapid.IntRange(0, 5).Draw(t, "erased") == 0 {
						target.Positions = append(target.Positions, p)
					}
				}
				plan, err := steady.PlanErasure(context.Background(), target)
				if err != nil {
					t.Fatalf("plan an erasure: %v", err)
				}
				if len(plan.Positions) > 0 {
					c, err := event.SystemCommand(event.StreamErasures, event.TypePayloadsErased, event.PayloadsErased{
						Erasure: event.NewID(), Reason: "test", Positions: plan.Positions, Projections: plan.Projections, Through: plan.AsOfPosition,
					})
					if err != nil {
						t.Fatalf("%v", err)
					}
					Outcomes(t, steady, []*raft.Log{l.Add(c)})
				}
			case 9:
				for _, g := range steady.Catalog().Erasing() {
					c, err := rows.RedefineCommand(steady.Machine, g)
					if rapid.Bool().Draw(t, "refold") {
						c, err = rows.EraseCommand(context.Background(), steady.Machine, steady.Catalog(), g)
					}
					if err != nil {
						t.Fatalf("define again: %v", err)
					}
					Outcomes(t, steady, []*raft.Log{l.Add(c)})
				}
				for _, g := range steady.Catalog().Generations() {
					if g.Live == 0 {
						again++
						Outcomes(t, steady, []*raft.Log{l.Add(Enforced(t, steady, g.Name))})
					}
				}
				if through := NextErasureToPermit(steady); through > 0 {
					Outcomes(t, steady, PermitErasureWipes(t, l, steady, through))
				}
			}
		}
		for range rapid.IntRange(5, 30).Draw(t, "steps") {
			if rapid.IntRange(0, 5).Draw(t, "release") > 0 {
				step()
			} else if PermitDeletionWipes(t, l, steady, func() {
				if rapid.IntRange(0, 3).Draw(t, "between") == 0 {
					step()
				}
			}) {
				releases++
				reduceExtracts(t, l, steady, new(removal.ExtractReducer))
			}
		}
		_, applied := steady.Applied()
		all := make([]event.Event, applied)
		for i := range all {
			var err error
			if all[i], err = steady.Log().ReadStored(uint64(i) + 1); err != nil || all[i].Erased {
				t.Fatalf("read position %d: %+v, %v", i+1, all[i], err)
			}
		}
		for i := range all {
			t.Logf("%d %s %s %.300s", i+1, all[i].Stream, all[i].Type, all[i].Data)
		}
		a, b := &Replica{Logs: l.Logs, Fs: crashfs.New()}, &Replica{Logs: l.Logs, Fs: crashfs.New()}
		a.Open(t)
		b.Open(t)
		defer func() { _ = errors.Join(a.M.Close(), b.M.Close()) }()
		for a.Behind() || b.Behind() {
			one, other := a, b
			if !a.Behind() || b.Behind() && rapid.Bool().Draw(t, "the second goes on") {
				one, other = b, a
			}
			one.AnyStep(t, other)
			if Wipe(t, one.M) {
				wipes++
			}
		}
		gone += expectSimple(t, "whole", steady, all)
		for i, r := range []*Replica{a, b} {
			expectSimple(t, fmt.Sprint("replica ", i), r.M, all)
			if err := r.M.Close(); err != nil {
				t.Fatalf("close: %v", err)
			}
			r.Check(t)
		}
	}
	sample.CheckUntil(t, check, func() bool { return min(releases, wipes, again, gone) > 0 })
	t.Logf("%d releases, %d wipes, %d new generations, %d rows of the past gone", releases, wipes, again, gone)
	if min(releases, wipes, again, gone) == 0 {
		t.Error("the test tested nothing")
	}
}

// The fields that the log retains from a deleted event (its extract) are stored under the new name of a renamed type, because the
// projection matches that name.
func TestExtracts_RenamedType(t *testing.T) {
	m, l := OpenMachine(t, vfs.NewMem(), nil), NewLedger(t)
	defer m.Close()
	Outcomes(t, m, l.Logs)
	Define(t, l, m, "paid", `{"match":{"category":"a"},"key":"'all'","init":{"sum":0},"when":{"Paid":"{'sum': state.sum + event.data.amount, 'type': event.type}"}}`)
	long := fmt.Sprintf(`2,"text":"%0200d"`, 0)
	first := Decided(t, m, l.Add(Appended(Amount("a-1", "Old", long)))).First
	Decided(t, m, l.Add(Appended(Amount("a-1", "Old", long))))
	PutSchema(t, l, m, "Old", 1, `{"schema":{},"renamed":"Paid","upcast":"data","examples":[{"old":{},"new":{}}]}`)
	ExpectState(t, m, "paid", "all", rows.Moment{}, `{"sum":4,"type":"Paid"}`)
	Deleted(t, l, m, removal.DeleteTarget{Stream: "a-1"})
	if !PermitDeletionWipes(t, l, m, func() {}) {
		t.Fatal("the total holds the events")
	}
	Decided(t, m, l.Add(Erasing(t, m, first))) // so that the row is computed again
	ExpectState(t, m, "paid", "all", rows.Moment{}, `{"sum":2,"type":"Paid"}`)
}

// Extracts are the fields of deleted events that the log retains for projections. The removal of erased payloads may start
// only once their extracts are erased too, or the erasure would be reported as complete while they are on disk. Later
// erasures of other extracts must not postpone it.
func TestReleaseErased_IncludesExtracts(t *testing.T) {
	m, l := OpenMachine(t, vfs.NewMem(), nil), NewLedger(t)
	defer m.Close()
	Outcomes(t, m, l.Logs)
	Define(t, l, m, "total", TotalDefinition)
	var events [3]uint64
	for i := range events {
		events[i] = Decided(t, m, l.Add(Appended(Amount("a-1", "Deposited", fmt.Sprintf(`2,"text":"%0200d"`, 0))))).First
	}
	Deleted(t, l, m, removal.DeleteTarget{Stream: "a-1"})
	if !PermitDeletionWipes(t, l, m, func() {}) {
		t.Fatal("nothing to release")
	}
	erase := func(position uint64) uint64 {
		erasure := Decided(t, m, l.Add(Erasing(t, m, position))).First
		c, err := rows.RedefineCommand(m.Machine, m.Catalog().Erasing()[0])
		if err != nil {
			t.Fatal(err)
		}
		Decided(t, m, l.Add(c))
		Decided(t, m, l.Add(Enforced(t, m, "total")))
		return erasure
	}
	release := func(through, want uint64) (newest uint64) {
		t.Helper()
		Outcomes(t, m, PermitErasureWipes(t, l, m, through))
		if got, _ := m.Erasures().LastPermit(); got != want {
			t.Fatalf("with erasures up to %d unneeded, those up to %d are released; want %d", through, got, want)
		}
		return m.Erasures().NewestPosition()
	}
	first := erase(events[0])
	ofFirst := release(first, 0)
	release(first, 0)
	second := erase(events[1])
	release(second, ofFirst)
	ofSecond := release(second, ofFirst)
	release(second, ofFirst)
	release(ofSecond, ofSecond)
}

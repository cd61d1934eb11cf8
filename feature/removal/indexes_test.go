package removal_test

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"cairn/event"
	"cairn/feature/removal"
	"cairn/feature/rows"
	. "cairn/fsm/fsmtest"
	"cairn/fsm/projection"
	"cairn/fsm/projection/expr"
	"cairn/internal/testutil/crashfs"
	"cairn/internal/testutil/sample"
)

func withIndexes(definition, indexes string) string {
	return `{"indexes":` + indexes + "," + definition[1:]
}

// numbersOf returns the values of numeric fields of a row. A missing field is 0.
func numbersOf(t *rapid.T, s rows.State, fields []string) (values []float64) {
	var state map[string]any
	if err := json.Unmarshal([]byte(cmp.Or(string(s.Row.State), string(s.Init))), &state); err != nil {
		t.Fatal(err)
	}
	for _, field := range fields {
		value, _ := state[field].(float64)
		values = append(values, value)
	}
	return values
}

// expectIndexes compares random queries of the projection "indexed" with the sorted and filtered rows of "plain", which
// has never had an index. It returns the number of rows that it has compared.
func expectIndexes(t *rapid.T, m *Node) (compared int) {
	g, _ := m.Catalog().Find("indexed")
	if g == nil {
		return 0
	}
	plain, err := m.Rows(t.Context(), "plain", rows.Query{Limit: 100, Bytes: 1 << 20}, m.Position())
	if err != nil {
		t.Fatal(err)
	}
	for _, x := range g.Indexes() {
		fields, want := g.Definition().Indexes[x.Name], slices.Clone(plain.Rows)
		slices.SortStableFunc(want, func(a, b rows.State) int { return slices.Compare(numbersOf(t, a, fields), numbersOf(t, b, fields)) })
		q := rows.Query{Limit: rapid.IntRange(1, 3).Draw(t, "limit"), Bytes: 1 << 20, Index: projection.IndexQuery{Name: x.Name}}
		if q.Index.Descending = rapid.Bool().Draw(t, "descending"); q.Index.Descending {
			slices.Reverse(want)
		}
		if least := rapid.Int64Range(-3, 4).Draw(t, "least"); least > 0 {
			q.Index.Range = expr.MapOf(fields[:1], []expr.Value{expr.MapOf([]string{"gte"}, []expr.Value{expr.NumberOf(least)})})
			want = slices.DeleteFunc(want, func(s rows.State) bool { return numbersOf(t, s, fields)[0] < float64(least) })
		}
		compared += len(want)
		for more := true; more; {
			page, err := m.Rows(t.Context(), "indexed", q, m.Position())
			n := min(q.Limit, len(want))
			if got := linesOf(page.Rows); err != nil || !slices.Equal(got, linesOf(want[:n])) || page.More != (n < len(want)) {
				t.Fatalf("index %v: got %q, more %v, %v; want %d of %q", fields, got, page.More, err, n, linesOf(want))
			}
			want, q.After, more = want[n:], page.Next, page.More
		}
	}
	return compared
}

func linesOf(all []rows.State) (lines []string) {
	for _, s := range all {
		lines = append(lines, LineOf(s))
	}
	return lines
}

// expectNoOrphans checks that each row has one entry per index. Queries would silently skip additional ones.
func expectNoOrphans(t *rapid.T, m *Node) {
	counts := map[byte]int{}
	for key := range liveRecords(t, m) {
		if record, ok := strings.CutPrefix(key, "indexed "); ok {
			counts[record[0]]++
		}
	}
	if g, _ := m.Catalog().Find("indexed"); g != nil && counts['i'] != counts['r']*len(g.Indexes()) {
		t.Fatalf("%d entries for %d rows and %d indexes", counts['i'], counts['r'], len(g.Indexes()))
	}
}

// Indexes agree with the rows while they are added and changed, at each step of erasures and deletions, and on nodes
// that crash, wipe payloads, install snapshots and rebuild their state.
func TestIndexes_EqualSortedRows(t *testing.T) {
	sample.Long(t)
	sample.Checks(t, 15)
	compared, refolds := 0, 0
	definitions := maps.Clone(refoldDefinitions)
	delete(definitions, "owner") // its fields are not numeric
	check := func(t *rapid.T) {
		w := newTwins(t, event.ClusterVersionNewest)
		defer w.m.Close()
		definition := definitions[rapid.SampledFrom(slices.Sorted(maps.Keys(definitions))).Draw(t, "definition")]
		indexes := rapid.SampledFrom([]string{`{"a":["sum","balance"]}`, `{"a":["n","sum"],"b":["balance"],"c":["sum"]}`, `{}`})
		Define(t, w.l, w.m, "plain", definition)
		Define(t, w.l, w.m, "indexed", withIndexes(definition, indexes.Draw(t, "indexes")))
		pay := func() { w.apply(anyPayment(t), anyPayment(t), anyPayment(t), anyPayment(t)) }
		steps := []func(){
			pay,
			func() { AnyDeletion(t, w.l, w.m, "a-1", "a-2", "b-1") },
			func() { PermitDeletionWipes(t, w.l, w.m, func() {}) },
			func() {
				c, err := rows.DefineCommand(w.m.Machine, "indexed", []byte(withIndexes(definition, indexes.Draw(t, "indexes"))))
				if err != nil {
					t.Fatal(err)
				}
				w.apply(c)
			},
			pay,
			func() { w.activate(anyPayment(t)) },
			func() { w.eraseAny(t) },
			pay,
			func() { AnyDeletion(t, w.l, w.m, "a-1", "a-2", "b-1") },
			func() { w.eraseAny(t) },
			pay,
			func() { refolds += w.redefine() },
			func() { w.activate(anyPayment(t)) },
			func() {
				if through := NextErasureToPermit(w.m); through > 0 {
					Outcomes(t, w.m, PermitErasureWipes(t, w.l, w.m, through))
				}
			},
		}
		for _, step := range slices.Repeat(steps, rapid.IntRange(2, 4).Draw(t, "rounds")) {
			if rapid.IntRange(0, 3).Draw(t, "skipped") != 3 {
				step()
				compared += expectIndexes(t, w.m)
			}
		}
		w.activate()
		w.redefine()
		w.activate()
		a, b := &Replica{Logs: w.l.Logs, Fs: crashfs.New()}, &Replica{Logs: w.l.Logs, Fs: crashfs.New()}
		a.Open(t)
		b.Open(t)
		defer func() { _ = errors.Join(a.M.Close(), b.M.Close()) }()
		for ; a.Behind() || b.Behind(); a, b = b, a {
			a.AnyStep(t, b)
			Wipe(t, a.M)
		}
		for _, m := range []*Node{w.m, a.M, b.M} {
			expectIndexes(t, m)
			expectNoOrphans(t, m)
		}
		w.expectRebuilt(a.M, b.M)
	}
	sample.CheckUntil(t, check, func() bool { return min(compared, refolds) > 0 })
	if t.Logf("%d rows, %d refolds", compared, refolds); min(compared, refolds) == 0 {
		t.Error("the histories lack rows or refolds")
	}
}

// No file keeps the current or an earlier entry of a row whose events were erased or deleted.
func TestIndexes_LeaveNoBytes(t *testing.T) {
	// Only index entries contain these texts in lower case.
	const earlier, current = "ZQ8#WV3!KX", "JM5%TB7?YH"
	for _, guards := range []string{"{}", `{"*":[{"rule":"true"}]}`} {
		for _, how := range []string{"erase", "delete"} {
			t.Run(how+" "+guards, func(t *testing.T) {
				w := newTwins(t, event.ClusterVersionNewest)
				defer w.m.Close()
				Define(t, w.l, w.m, "names", `{"match":{"category":"a"},"indexes":{"a":["nocase(amount)"]},"guards":`+guards+`}`)
				w.deposits("a-2", 1)
				var positions []uint64
				for _, secret := range []string{earlier, current} {
					w.apply(Appended(Amount("a-1", "Deposited", fmt.Sprintf("%q", secret))))
					positions = append(positions, w.m.Position())
					if w.save(); !w.stateHas(strings.ToLower(secret)) {
						t.Fatal("the entry is not visible in the files")
					}
				}
				if how == "delete" {
					Deleted(t, w.l, w.m, removal.DeleteTarget{Stream: "a-1"})
					PermitDeletionWipes(t, w.l, w.m, func() {})
				} else {
					w.apply(Erasing(t, w.m, positions...))
					w.redefine()
					w.activate()
					Outcomes(t, w.m, PermitErasureWipes(t, w.l, w.m, NextErasureToPermit(w.m)))
				}
				if w.purge(t); w.stateHas(strings.ToLower(earlier)) || w.stateHas(strings.ToLower(current)) {
					t.Error("a file still contains an entry")
				}
			})
		}
	}
}

// Apply parses each guarded row whose entries it deletes, so a plan spreads large rows over several commands.
func TestIndexes_DeletionIsBudgeted(t *testing.T) {
	for indexes, want := range map[string]int{`{}`: 1, `{"a":["amount"]}`: 2} {
		w := newTwins(t, event.ClusterVersionNewest)
		defer w.m.Close()
		Define(t, w.l, w.m, "indexed", withIndexes(fmt.Sprintf(`{"init":{"text":"%060000d"},"guards":{"*":[{"rule":"true"}]}}`, 0), indexes))
		targets := make([]removal.DeleteTarget, 150)
		for i := range targets {
			targets[i].Stream = fmt.Sprint("a-", i)
			w.deposits(targets[i].Stream, 1)
		}
		commands := Deleting(t, w.m, targets...)
		w.apply(commands...)
		page, err := w.m.Rows(t.Context(), "indexed", rows.Query{Limit: 1}, w.m.Position())
		if err != nil || len(commands) != want || len(page.Rows) > 0 {
			t.Errorf("indexes %s: got %d commands, %d rows, %v; want %d commands", indexes, len(commands), len(page.Rows), err, want)
		}
	}
}

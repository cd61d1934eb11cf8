package rows_test

import (
	"errors"
	"fmt"
	"slices"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/hashicorp/raft"

	"cairn/event"
	"cairn/feature/rows"
	. "cairn/fsm/fsmtest"
)

// A read accesses the log and the rows several times, and here they change after the first access. The result must reflect
// exactly the events up to the position that it reports.
func TestRead_ConsistentUnderAppends(t *testing.T) {
	const (
		byStream = `{"match":{"category":"account"},"init":{"names":""},"when":{"Paid":"{'names': state.names + event.data.name}"}`
		byTag    = `{"match":{"category":"account"},"key":"event.tags[0]","init":{"names":""},"when":{"Paid":"{'names': state.names + event.data.name}"}`
		guards   = `,"guards":{"Paid":[{"rule":"event.data.name != ''"}]}`
	)
	for name, definition := range map[string]string{
		"streams": byStream + "}", "guarded streams": byStream + guards + "}", "tags": byTag + "}", "guarded tags": byTag + guards + "}",
	} {
		for _, erased := range []bool{false, true} {
			t.Run(fmt.Sprintf("%s, erased %t", name, erased), func(t *testing.T) {
				m, l := OpenMachine(t, vfs.NewMem(), nil), NewLedger(t)
				t.Cleanup(func() { _ = m.Close() }) // after the readers are closed
				Outcomes(t, m, l.Logs)
				pay := func(key, name string) {
					t.Helper()
					a := Paid(key, name)
					a.Events[0].Tags = []string{key}
					if o := Decided(t, m, l.Add(Appended(a))); o.Code != event.Accepted {
						t.Fatalf("%s: %+v", name, o)
					}
				}
				Define(t, l, m, "names", definition)
				for _, name := range []string{"a", "b", "c"} {
					pay("account-1", name)
				}
				want := "abc"
				if erased {
					Decided(t, m, l.Add(Erasing(t, m, m.Position()-1)))
					want = "ac"
				}
				_, position := m.Applied()
				next := 'd'

				// later opens a reader, and then changes the rows before the reader accesses them.
				later := func(at rows.Moment) *rows.RowReader {
					t.Helper()
					_, position = m.Applied()
					r, err := m.OpenReader(t.Context(), "names", "account-1", at, position)
					if err != nil {
						t.Fatal(err)
					}
					t.Cleanup(r.Close)
					pay("account-1", string(next))
					pay("account-2"+string(next), "in "+string(next))
					next++
					_, now := m.Applied()
					if err := m.Folds().WaitFolded(t.Context(), r.Generation(), now); err != nil {
						t.Fatal(err)
					}
					return r
				}
				state := func(names string) string { return `{"names":"` + names + `"}` }

				s, err := later(rows.Moment{}).Row(t.Context(), "account-1")
				if err != nil || s.AsOf != position || string(s.Row.State) != state(want) {
					t.Errorf("row: %s as of %d, %v; want %s as of %d", s.Row.State, s.AsOf, err, want, position)
				}
				want += "d"
				if s, err := later(rows.Moment{}).Row(t.Context(), "account-2e"); !errors.Is(err, rows.ErrNoRow) || s.AsOf != position {
					t.Errorf("a row that was made later: %+v, %v", s, err)
				}
				want += "e"

				page, err := later(rows.Moment{}).Rows(t.Context(), &rows.Query{Limit: 100, Bytes: 1 << 20})
				if err != nil || page.AsOf != position || len(page.Rows) != 3 || string(page.Rows[0].Row.State) != state(want) {
					t.Errorf("rows: %+v, %v; want %s as of %d", page, err, want, position)
				}
				want += "f"

				h, err := later(rows.Moment{}).History(t.Context(), "account-1", 0, 100, 1<<20)
				if err != nil || h.AsOf != position || len(h.Entries) != len(want) || string(h.Entries[len(want)-1].State) != state(want) {
					t.Errorf("history: %+v, %v; want %s as of %d", h, err, want, position)
				}
				want += "g"

				// A position beyond the end of the log is clamped to the position at which the reader was opened.
				s, err = later(rows.Moment{Position: position + 100}).Row(t.Context(), "account-1")
				if err != nil || s.Final || s.AsOf != position || string(s.Row.State) != state(want) {
					t.Errorf("row as of what is to come: %s, %+v, %v; want %s as of %d", s.Row.State, s, err, want, position)
				}
			})
		}
	}
}

// All pages of a list reflect the same position, despite appends between them.
func TestRows_PagesShareOnePosition(t *testing.T) {
	m, l := OpenMachine(t, vfs.NewMem(), nil), NewLedger(t)
	defer m.Close()
	Outcomes(t, m, l.Logs)
	Define(t, l, m, "merged", MergedDefinition)
	Decided(t, m, l.Add(Appended(One("b-1", "T"))))
	Decided(t, m, l.Add(Appended(One("b-3", "T"))))
	_, position := m.Applied()
	r, err := m.OpenReader(t.Context(), "merged", "", rows.Moment{}, position)
	if err != nil {
		t.Fatal(err)
	}
	defer r.Close()
	next, err := r.RowsFrom(t.Context(), &rows.Query{Limit: 0})
	if err != nil {
		t.Fatal(err)
	}
	var got []string
	for range 3 {
		rows, _, err := next()
		if err != nil {
			t.Fatal(err)
		}
		for _, s := range rows {
			if err := r.Rewind(t.Context(), &s); err != nil || s.AsOf != position {
				t.Errorf("%s as of %d, %v; want %d", s.Key, s.AsOf, err, position)
			}
			got = append(got, fmt.Sprint(s.Key, " ", s.Row.Events))
		}
		Decided(t, m, l.Add(Appended(One("b-2", "T"))))
		Decided(t, m, l.Add(Appended(One("b-3", "T"))))
		_, now := m.Applied()
		if err := m.Folds().WaitFolded(t.Context(), r.Generation(), now); err != nil {
			t.Fatal(err)
		}
	}
	if want := []string{"b-1 1", "b-2 0", "b-3 1"}; !slices.Equal(got, want) {
		t.Errorf("rows and their events: %v, want %v", got, want)
	}
}

// A result reflects a concurrent erasure either completely or not at all.
func TestRead_ConcurrentErasure(t *testing.T) {
	m, l := OpenMachine(t, vfs.NewMem(), nil), NewLedger(t)
	t.Cleanup(func() { _ = m.Close() })
	Outcomes(t, m, l.Logs)
	Define(t, l, m, "ledger", LedgerProjection)
	for _, name := range []string{"ann", "bob", "cid"} {
		Decided(t, m, l.Add(Appended(Paid("account-1", name))))
	}
	_, position := m.Applied()
	r, err := m.OpenReader(t.Context(), "ledger", "account-1", rows.Moment{Position: position - 1}, position)
	if err != nil {
		t.Fatal(err)
	}
	defer r.Close()
	v := m.View(0)
	defer v.Close()
	Decided(t, m, l.Add(Erasing(t, m, position-2, position-1)))
	if s, err := r.Row(t.Context(), "account-1"); !errors.Is(err, rows.ErrHidden) {
		t.Errorf("row: %s, %v", s.Row.State, err)
	}
	if s, err := rows.StateOfStream(t.Context(), v, m.Catalog().Types(), "account-1", rows.Moment{}); !errors.Is(err, rows.ErrHidden) {
		t.Errorf("state of the stream: %s, %v", s.State, err)
	}
	var trial rows.Without
	if err := r.TryWithout(t.Context(), position, &trial); !errors.Is(err, rows.ErrHidden) {
		t.Errorf("trial of another erasure: %+v, %v", trial, err)
	}

	// RetryIfErased repeats a read that an erasure has invalidated.
	tries := 0
	s, err := rows.RetryIfErased(t.Context(), m.Machine, func() (rows.StreamState, error) {
		if tries++; tries == 1 {
			Decided(t, m, l.Add(Appended(Paid("account-2", "dan"))))
			return rows.StreamState{}, rows.ErrHidden
		}
		return m.StreamState(t.Context(), "account-1", rows.Moment{}, 0, m.Catalog().Types())
	})
	if err != nil || tries != 2 || string(s.State) != `{"amount":1,"name":"cid"}` {
		t.Errorf("after %d tries: %s, %v", tries, s.State, err)
	}
	m.Apply(&raft.Log{Index: l.Index + 1, Data: []byte("no entry")})
	if _, err := rows.RetryIfErased(t.Context(), m.Machine, func() (int, error) { return 0, rows.ErrHidden }); err == nil || errors.Is(err, rows.ErrHidden) {
		t.Errorf("on a machine that has stopped: %v", err)
	}
}

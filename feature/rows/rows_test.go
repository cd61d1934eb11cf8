package rows_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/hashicorp/raft"

	"cairn/event"
	"cairn/feature/rows"
	"cairn/fsm"
	"cairn/fsm/fold"
	. "cairn/fsm/fsmtest"
)

func TestReplay_StopsOnCancellation(t *testing.T) {
	m := OpenMachine(t, vfs.NewMem(), nil)
	defer m.Close()
	l := NewLedger(t)
	Outcomes(t, m, l.Logs)
	large := One("b-1", "Large", func(e *event.Event) { e.Data = []byte(`{"text":"` + strings.Repeat("x", 60<<10) + `"}`) })
	Decided(t, m, l.Add(Appended(large)))
	for range 10 {
		var a event.Append
		for range 60 {
			a.Events = append(a.Events, Amount("b-1", "Deposited", "1").Events...)
		}
		Outcomes(t, m, []*raft.Log{l.Add(Appended(a))})
	}
	Define(t, l, m, "merged", MergedDefinition)
	_, position := m.Applied()
	if _, err := m.Row(context.Background(), "merged", "b-1", rows.Moment{}, position); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	if s, err := m.Row(ctx, "merged", "b-1", rows.Moment{Version: 600}, 0); !errors.Is(err, context.Canceled) {
		t.Errorf("a row after %d events: %v", s.Replayed, err)
	}
	if s, err := m.StreamState(ctx, "b-1", rows.Moment{}, 0, m.Catalog().Types()); !errors.Is(err, context.Canceled) {
		t.Errorf("a stream's state of %d events: %v", s.Events, err)
	}
}

func TestStreamState(t *testing.T) {
	m := OpenMachine(t, vfs.NewMem(), nil)
	defer m.Close()
	l := NewLedger(t)
	Outcomes(t, m, l.Logs)
	Register(t, l, m, "Paid", 1, FirstSchema)
	paid := func(stream, data string) {
		t.Helper()
		Decided(t, m, l.Add(Appended(One(stream, "Paid", func(e *event.Event) { e.Data, e.Schema = []byte(data), 1 }))))
	}
	paid("b-1", `{"amount":2}`)
	paid("b-1", `{"amount":"x"}`) // a node that did not know the schema yet could have accepted this
	for range 4 {
		paid("b-2", `{"`+event.NewID()+`":"`+strings.Repeat("x", 300<<10)+`"}`)
	}
	if o := Register(t, l, m, "Paid", 2, SecondSchema); !o.OK() {
		t.Fatalf("schema 2: %+v", o)
	}
	ctx := context.Background()
	if s, err := m.StreamState(ctx, "b-1", rows.Moment{}, 0, m.Catalog().Types()); err != nil || string(s.State) != `{"amount":"x","cents":200}` || s.Events != 2 || !s.Final {
		t.Errorf("%s, %+v, %v", s.State, s, err)
	}
	if s, err := m.StreamState(ctx, "b-1", rows.Moment{Version: 1}, 0, m.Catalog().Types()); err != nil || string(s.State) != `{"cents":200}` || s.AsOf != 3 {
		t.Errorf("at version 1: %s, %+v, %v", s.State, s, err)
	}
	if _, err := m.StreamState(ctx, "b-2", rows.Moment{}, 0, m.Catalog().Types()); !errors.Is(err, rows.ErrStateTooLarge) {
		t.Errorf("too large: %v", err)
	}
	for _, missing := range []struct {
		stream string
		at     rows.Moment
	}{{"b-3", rows.Moment{}}, {"b-1", rows.Moment{Position: 2}}, {"b-1", rows.Moment{Version: 3}}} {
		if _, err := m.StreamState(ctx, missing.stream, missing.at, 0, m.Catalog().Types()); !errors.Is(err, rows.ErrNoRow) {
			t.Errorf("%s at %+v: %v", missing.stream, missing.at, err)
		}
	}
}

// A read at an early position visits only the rows that existed then. Cluster versions that do not index when rows were created
// return the same result.
func TestRows_EarlyPositionSkipsLaterRows(t *testing.T) {
	for version, visited := range map[uint32]int{event.ClusterVersionBirths: 2, event.ClusterVersionBirths - 1: 101} {
		m := OpenMachine(t, vfs.NewMem(), nil)
		defer m.Close()
		l := NewLedgerAt(t, version)
		Outcomes(t, m, l.Logs)
		Define(t, l, m, "merged", MergedDefinition)
		Decided(t, m, l.Add(Appended(One("b-7", "T"))))
		Decided(t, m, l.Add(Appended(One("b-2", "T"))))
		_, early := m.Applied()
		var later event.Append
		for i := range 300 {
			later.Events = append(later.Events, One(fmt.Sprint("b-", i), "T").Events...)
		}
		Decided(t, m, l.Add(Appended(later)))
		_, position := m.Applied()
		read := func(q rows.Query) (keys []string) {
			t.Helper()
			q.Bytes = 1 << 20
			page, err := m.Rows(t.Context(), "merged", q, position)
			if err != nil || page.AsOf != min(q.At.Position, position) {
				t.Errorf("rows as of %d, %v", page.AsOf, err)
			}
			for _, r := range page.Rows {
				keys = append(keys, r.Key)
			}
			return append(keys, fmt.Sprint(page.More))
		}
		for _, test := range []struct {
			q    rows.Query
			want string
		}{
			{rows.Query{Limit: 100, At: rows.Moment{Position: early}}, "b-2 b-7 false"},
			{rows.Query{Limit: 1, At: rows.Moment{Position: early}}, "b-2 true"},
			{rows.Query{Limit: 1, After: "b-2", At: rows.Moment{Position: early}}, "b-7 false"},
			{rows.Query{Limit: 100, Prefix: "b-7", At: rows.Moment{Position: early}}, "b-7 false"},
			{rows.Query{Limit: 100, At: rows.Moment{Position: early - 1}}, "b-7 false"},
			{rows.Query{Limit: 100, At: rows.Moment{Position: early - 2}}, "false"},
			{rows.Query{Limit: 2, Prefix: "b-29", At: rows.Moment{Position: position}}, "b-29 b-290 true"},
		} {
			if got := strings.Join(read(test.q), " "); got != test.want {
				t.Errorf("version %d, %+v: %s, want %s", version, test.q, got, test.want)
			}
		}
		r, err := m.OpenReader(t.Context(), "merged", "", rows.Moment{Position: early}, position)
		if err != nil {
			t.Fatal(err)
		}
		next, err := r.RowsFrom(t.Context(), &rows.Query{Limit: 100})
		if err != nil {
			t.Fatal(err)
		}
		if rows, _, err := next(); len(rows) != visited || err != nil {
			t.Errorf("version %d: %d rows are looked at, %v; want %d", version, len(rows), err, visited)
		}
		r.Close()
	}
}

// A row with many events has periodic checkpoints, so a historical read replays a bounded number of events.
func TestRow_AsOf_ReplaysFewEvents(t *testing.T) {
	m := OpenMachine(t, vfs.NewMem(), func(o *fsm.Options) { o.SavepointEvents = 700 })
	defer m.Close()
	l := NewLedger(t)
	Outcomes(t, m, l.Logs)
	Define(t, l, m, "total", TotalDefinition)
	Define(t, l, m, "account", AccountDefinition)
	const deposits = 2000
	for range deposits / 10 {
		var a event.Append
		for range 10 {
			a.Events = append(a.Events, Amount("a-1", "Deposited", "1").Events...)
		}
		Outcomes(t, m, []*raft.Log{l.Add(Appended(a))})
	}
	_, position := m.Applied()
	for _, n := range []uint64{1, 255, 256, 257, 1024, 1999, 2000} {
		for name, key := range map[string]string{"total": "Deposited", "account": "a-1"} {
			at := rows.Moment{Position: position - deposits + n}
			s, err := m.Row(context.Background(), name, key, at, position)
			if err != nil || s.Row.Events != n || s.Row.Last != at.Position || s.Replayed >= 2*fold.KeepEvents || !s.Final || s.AsOf != at.Position {
				t.Errorf("%s after %d deposits: %+v, %v", name, n, s, err)
			}
			if want := fmt.Sprintf(`"sum":%d}`, n); name == "total" && !strings.HasSuffix(string(s.Row.State), want) {
				t.Errorf("after %d deposits: %s", n, s.Row.State)
			}
		}
	}
	page, err := m.History(context.Background(), "total", "Deposited", position-5, 3, 1<<20, position)
	if err != nil || len(page.Entries) != 3 || !page.More || page.Entries[0].Position != position-4 || string(page.Entries[2].State) != `{"last":1,"n":1998,"sum":1998}` {
		t.Errorf("history %+v, %v", page, err)
	}
}

// BenchmarkRows_Early reads the rows as of the first of many events, each of which creates a row.
func BenchmarkRows_Early(b *testing.B) {
	for _, size := range []int{10_000, 100_000} {
		b.Run(fmt.Sprint(size), func(b *testing.B) {
			b.Chdir(b.TempDir())
			m := OpenMachine(b, vfs.Default, nil)
			defer m.Close()
			l := NewLedger(b)
			Outcomes(b, m, l.Logs)
			Define(b, l, m, "merged", MergedDefinition)
			Decided(b, m, l.Add(Appended(One("b-0", "T"))))
			_, early := m.Applied()
			for n := 0; n < size; {
				a := event.Append{}
				for range 1000 {
					n++
					a.Events = append(a.Events, One(fmt.Sprintf("b-%d", n), "T").Events...)
				}
				l.Logs = nil
				Outcomes(b, m, []*raft.Log{l.Add(Appended(a))})
			}
			_, position := m.Applied()
			for b.Loop() {
				page, err := m.Rows(context.Background(), "merged", rows.Query{Limit: 100, Bytes: 1 << 20, At: rows.Moment{Position: early}}, position)
				if err != nil || len(page.Rows) != 1 {
					b.Fatal(len(page.Rows), err)
				}
			}
		})
	}
}

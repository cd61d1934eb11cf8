package rows_test

import (
	"context"
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/hashicorp/raft"

	"cairn/event"
	"cairn/feature/rows"
	"cairn/fsm"
	. "cairn/fsm/fsmtest"
)

// erasedHead describes a projection in which the row of stream a-z follows rows whose first event is erased.
type erasedHead struct {
	definition string
	types      []string // of the events of each erased row
}

var erasedHeads = map[string]erasedHead{
	"by stream":     {`{}`, []string{"T"}},
	"by expression": {`{"key":"event.stream + ''"}`, []string{"T"}},
	"ends":          {`{"ends":{"Done":true}}`, []string{"T"}},
	"ended":         {`{"ends":{"Done":true}}`, []string{"T", "Done"}},
	"other events":  {`{"match":{"types":["T"]}}`, []string{"T", "Other"}},
}

func headKey(i int) string { return fmt.Sprintf("a-%06d", i) }

// open returns a machine with count erased rows. The projection is not rebuilt.
func (h erasedHead) open(t testing.TB, l *Ledger, count int) *Node {
	m := OpenMachine(t, vfs.NewMem(), func(o *fsm.Options) { o.CacheBytes = 64 << 20 })
	t.Cleanup(func() { m.Close() })
	Outcomes(t, m, l.Logs)
	Define(t, l, m, "orders", h.definition)
	Decided(t, m, l.Add(Appended(Amount("a-z", "T", "1"))))
	var erased []uint64
	for i := range count {
		var commands []event.Command
		for _, typ := range h.types {
			commands = append(commands, Appended(Amount(headKey(i), typ, "1")))
		}
		erased = append(erased, m.Position()+1)
		Outcomes(t, m, []*raft.Log{l.Add(commands...)})
	}
	for part := range slices.Chunk(erased, 1000) {
		if outcome := Decided(t, m, l.Add(Erasing(t, m, part...))); !outcome.OK() {
			t.Fatalf("erase: %+v", outcome)
		}
	}
	if err := m.Folds().WaitFolded(t.Context(), m.Catalog().Newest("orders"), m.Position()); err != nil {
		t.Fatal(err)
	}
	Take(t, m, OpenStore(t, m.FS, m))
	return m
}

func expectFirstKey(t testing.TB, rd *rows.Reader, at rows.Moment, least uint64, want string) {
	t.Helper()
	page, err := rd.Rows(t.Context(), "orders", rows.Query{Limit: 1, Bytes: 1 << 20, At: at}, least)
	if err != nil || len(page.Rows) != 1 || page.Rows[0].Key != want || page.Next != want {
		t.Fatalf("first page at %+v = %+v, %v; want the row %s", at, page, err, want)
	}
}

// checksOf returns how often read checks its context. A listing does so once for each batch of rows or of removals.
func checksOf(t *testing.T, read func(context.Context)) int {
	ctx := &brief{t.Context(), math.MaxInt}
	read(ctx)
	return math.MaxInt - ctx.looks
}

// A repeated page reads erased rows in large batches and examines none of them again, even if the log has grown. Allocations
// stand for that work: reading a stored row takes about three, and examining its events many more.
func TestRows_ErasedRowsAreExaminedOnce(t *testing.T) {
	const count, maxAllocationsPerRow, maxChecks = 1000, 5, 60
	for name, head := range erasedHeads {
		t.Run(name, func(t *testing.T) {
			l := NewLedger(t)
			m := head.open(t, l, count)
			allocations := testing.AllocsPerRun(3, func() {
				Decided(t, m, l.Add(Appended(Amount("b-1", "T", "1"))))
				expectFirstKey(t, m.Reader, rows.Moment{}, m.Position(), "a-z")
			})
			if allocations > count*maxAllocationsPerRow {
				t.Errorf("allocations per erased row = %.1f, want at most %d", allocations/count, maxAllocationsPerRow)
			}

			checks := checksOf(t, func(ctx context.Context) {
				page, err := m.Rows(ctx, "orders", rows.Query{Limit: 1, Bytes: 1 << 20, Count: true}, 0)
				if want := (rows.Count{Rows: 2}); err != nil || page.Count != want {
					t.Errorf("count = %+v, %v; want %+v", page.Count, err, want)
				}
			})
			if checks > maxChecks {
				t.Errorf("the page and its count read %d batches, want at most %d", checks, maxChecks)
			}
		})
	}
}

// A new event brings back a row that earlier pages have found to be absent, but only from its position on.
func TestRows_ErasedRowReturns(t *testing.T) {
	for name, head := range erasedHeads {
		t.Run(name, func(t *testing.T) {
			l := NewLedger(t)
			m := head.open(t, l, 50)
			want := "a-z"
			expectFirstKey(t, m.Reader, rows.Moment{}, 0, want)
			for i, laterEvents := range []int{0, 10, 200} { // with many events, the page examines the rows instead of the log
				before, key := rows.Moment{Position: m.Position()}, headKey(40-i)
				Decided(t, m, l.Add(Appended(Amount(key, "T", "2"))))
				for range laterEvents {
					Decided(t, m, l.Add(Appended(Amount("b-1", "T", "1"))))
				}
				expectFirstKey(t, m.Reader, rows.Moment{}, m.Position(), key)
				expectFirstKey(t, m.Reader, before, 0, want)
				expectFirstKey(t, m.Reader, rows.Moment{}, 0, key)
				want = key
			}
		})
	}
}

// A row that is absent now is still listed at a position at which it existed.
func TestRows_AbsentRowKeepsItsPast(t *testing.T) {
	l := NewLedger(t)
	m := erasedHeads["ends"].open(t, l, 3)
	Decided(t, m, l.Add(Appended(Amount(headKey(1), "T", "2"))))
	existed := rows.Moment{Position: m.Position()}
	Decided(t, m, l.Add(Appended(Amount(headKey(1), "Done", "2"))))
	expectFirstKey(t, m.Reader, rows.Moment{}, m.Position(), "a-z")
	expectFirstKey(t, m.Reader, existed, 0, headKey(1))
}

// The time budget ends a page among erased rows, but only if the cluster can encrypt the cursor.
func TestRows_PageEndsAmongErasedRows(t *testing.T) {
	for name, head := range erasedHeads {
		for _, version := range []uint32{event.ClusterVersionSecretCursors - 1, event.ClusterVersionSecretCursors} {
			t.Run(fmt.Sprint(name, ", version ", version), func(t *testing.T) {
				const count = 10
				m := head.open(t, NewLedgerAt(t, version), count)
				q := rows.Query{Limit: 1, Bytes: 1 << 20}
				emptyPages := 0
				for ; emptyPages <= count; emptyPages++ {
					page, err := m.Rows(hurried{t.Context()}, "orders", q, 0)
					if err == nil && len(page.Rows) == 1 && page.Rows[0].Key == "a-z" {
						break
					}
					if err != nil || len(page.Rows) > 0 || !page.More || !strings.HasPrefix(page.Next, rows.CursorPrefix) {
						t.Fatalf("page = %+v, %v; want no rows and an encrypted cursor", page, err)
					}
					q.After = page.Next
				}
				hasCursors := version >= event.ClusterVersionSecretCursors
				if emptyPages > count || (emptyPages > 0) != hasCursors {
					t.Errorf("%d empty pages precede the row; want at most %d, and some only with encrypted cursors", emptyPages, count)
				}
			})
		}
	}
}

// The batches of a historical page share the removals that they read, and miss no row that is removed between two of them.
func TestRows_HistoricalPageSharesRemovals(t *testing.T) {
	const count, maxChecks = 3000, 60
	m, l := OpenMachine(t, vfs.NewMem(), nil), NewLedger(t)
	defer m.Close()
	Outcomes(t, m, l.Logs)
	Define(t, l, m, "orders", erasedHeads["ends"].definition)
	appendToEach := func(typ string, first, step int) {
		for i := first; i < count; i += step {
			Outcomes(t, m, []*raft.Log{l.Add(Appended(Amount(headKey(i), typ, "1")))})
		}
		if err := m.Folds().WaitFolded(t.Context(), m.Catalog().Newest("orders"), m.Position()); err != nil {
			t.Fatal(err)
		}
	}
	appendToEach("T", 0, 1)
	q := rows.Query{Limit: count, Bytes: math.MaxInt, At: rows.Moment{Position: m.Position()}}
	list := func(ctx context.Context, beforeBatch func(batch int)) {
		r, err := m.OpenReader(ctx, "orders", "", q.At, m.Position())
		if err != nil {
			t.Fatal(err)
		}
		defer r.Close()
		next, listed := r.AllRows(ctx, &q), 0
		for batch, more := 0, true; more; batch++ {
			beforeBatch(batch)
			var found []rows.State
			if found, more, err = next(); err != nil {
				t.Fatal(err)
			}
			for _, s := range found {
				if s.Key != headKey(listed) {
					t.Fatalf("row %d has the key %s, want %s", listed, s.Key, headKey(listed))
				}
				listed++
			}
		}
		if listed != count {
			t.Errorf("got %d rows, want %d", listed, count)
		}
	}

	list(t.Context(), func(batch int) {
		if batch == 3 {
			appendToEach("Done", 0, 2)
		}
	})
	appendToEach("Done", 1, 2)
	if checks := checksOf(t, func(ctx context.Context) { list(ctx, func(int) {}) }); checks > maxChecks {
		t.Errorf("the page read %d batches of removals, want at most %d", checks, maxChecks)
	}
}

// BenchmarkPageBehindErasedRows measures a page of one row that follows many erased rows in key order. The first page includes
// identifying those rows.
func BenchmarkPageBehindErasedRows(b *testing.B) {
	for name, head := range erasedHeads {
		for _, count := range []int{5000, 20_000} {
			b.Run(fmt.Sprint(name, "/", count), func(b *testing.B) {
				m := head.open(b, NewLedger(b), count)
				b.Run("first", func(b *testing.B) {
					defer ReportCPU(b)()
					for b.Loop() {
						expectFirstKey(b, rows.NewReader(m.Machine), rows.Moment{}, 0, "a-z")
					}
				})
				b.Run("repeated", func(b *testing.B) {
					expectFirstKey(b, m.Reader, rows.Moment{}, 0, "a-z")
					defer ReportCPU(b)()
					for b.Loop() {
						expectFirstKey(b, m.Reader, rows.Moment{}, 0, "a-z")
					}
				})
			})
		}
	}
}

// The first page at a recent position reads none of the rows that ended before it.
func TestRows_RecentPositionSkipsEndedRows(t *testing.T) {
	const ended, maxAllocations = 2000, 500
	m, l := OpenMachine(t, vfs.NewMem(), nil), NewLedger(t)
	defer m.Close()
	Outcomes(t, m, l.Logs)
	Define(t, l, m, "orders", `{"ends":{"Done":true}}`)
	for i := range ended {
		Outcomes(t, m, []*raft.Log{l.Add(Appended(Amount(headKey(i), "T", "1")), Appended(Amount(headKey(i), "Done", "1")))})
	}
	at := rows.Moment{Position: Decided(t, m, l.Add(Appended(Amount("a-z", "T", "1")))).Last}
	Decided(t, m, l.Add(Appended(Amount("a-new", "T", "1"))))
	if got := testing.AllocsPerRun(3, func() { expectFirstKey(t, m.Reader, at, m.Position(), "a-z") }); got > maxAllocations {
		t.Errorf("the page took %.0f allocations, want at most %d", got, maxAllocations)
	}
}

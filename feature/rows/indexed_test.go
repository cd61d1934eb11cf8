package rows_test

import (
	"encoding/base64"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/hashicorp/raft"

	"cairn/event"
	"cairn/feature/rows"
	. "cairn/fsm/fsmtest"
	"cairn/fsm/projection"
	"cairn/internal/testutil/sample"
)

func byAmount(limit int) rows.Query {
	return rows.Query{Limit: limit, Bytes: 1 << 20, Index: projection.IndexQuery{Name: "amount"}}
}

// ranOutOfTime reports whether a page may have been cut short by its time limit, which exceeds two seconds.
func ranOutOfTime(more bool, begun time.Time) bool { return more && time.Since(begun) >= 2*time.Second }

// Each append moves the first row to the end of the index. Every page must still show all rows as of one position.
func TestIndex_PageIsConsistentUnderWrites(t *testing.T) {
	const count = 5
	for _, guards := range []string{"{}", `{"*":[{"rule":"true"}]}`} {
		m, l := OpenMachine(t, vfs.NewMem(), nil), NewLedger(t)
		defer m.Close()
		Outcomes(t, m, l.Logs)
		Define(t, l, m, "a", `{"indexes":{"amount":["amount"]},"guards":`+guards+`}`)
		move := func(n int) {
			for range n {
				next := m.Position() + 1
				Decided(t, m, l.Add(Appended(Amount(fmt.Sprint("a-", next%count), "T", fmt.Sprint(next)))))
			}
		}
		move(count)
		var readers sync.WaitGroup
		var done atomic.Bool
		for range 3 {
			readers.Go(func() {
				for !done.Load() && !t.Failed() {
					least, begun := m.Position(), time.Now()
					page, err := m.Rows(t.Context(), "a", byAmount(count), least)
					complete := len(page.Rows) == count && !page.More
					if err != nil || !complete && !ranOutOfTime(page.More, begun) || page.AsOf < least {
						t.Errorf("after position %d: got %+v, %v", least, page, err)
					}
					for i, s := range page.Rows {
						if want := page.AsOf - count + 1 + uint64(i); s.Row.Last != want {
							t.Errorf("row %d is at position %d, want %d", i, s.Row.Last, want)
						}
					}
				}
			})
		}
		move(sample.Size(1000, 3000))
		done.Store(true)
		readers.Wait()
	}
}

// Adding an index requires a cluster upgrade, but keeps the projection's older expression engine, so its sums do not
// change.
func TestIndex_AddedToOldProjection(t *testing.T) {
	const rules = `"init":{"amount":0},"when":{"*":"{'amount': state.amount + event.data.amount}"}}`
	indexed := []byte(`{"indexes":{"amount":["amount"]},` + rules)
	m, l := OpenMachine(t, vfs.NewMem(), nil), NewLedgerAt(t, event.ClusterVersionDecimals-1)
	defer m.Close()
	Outcomes(t, m, l.Logs)
	Define(t, l, m, "a", "{"+rules)
	Outcomes(t, m, []*raft.Log{l.Add(Appended(Amount("a-1", "T", "0.1")), Appended(Amount("a-1", "T", "0.2")))})
	if _, err := rows.DefineCommand(m.Machine, "a", indexed); err == nil || !strings.Contains(err.Error(), "cluster version 9") {
		t.Fatalf("before the upgrade: got %v", err)
	}
	Decided(t, m, l.Add(SystemCommand(t, event.StreamLog, event.TypeClusterVersion, event.ClusterVersion{Version: event.ClusterVersionIndexes})))
	c, err := rows.DefineCommand(m.Machine, "a", indexed)
	if err != nil {
		t.Fatal(err)
	}
	Decided(t, m, l.Add(c))
	if _, err := m.Rows(t.Context(), "a", byAmount(1), 0); !errors.As(err, new(*rows.BuildingError)) {
		t.Errorf("during the build: got %v", err)
	}
	Decided(t, m, l.Add(Enforced(t, m, "a")))
	page, err := m.Rows(t.Context(), "a", byAmount(1), 0)
	if err != nil || len(page.Rows) != 1 || string(page.Rows[0].Row.State) != `{"amount":0.30000000000000004}` {
		t.Errorf("got %+v, %v", page, err)
	}
}

// A decision that read a row stays valid when only the indexes change.
func TestIndex_IsNotARedefinition(t *testing.T) {
	m, l := OpenMachine(t, vfs.NewMem(), nil), NewLedger(t)
	defer m.Close()
	Outcomes(t, m, l.Logs)
	Define(t, l, m, "a", `{"init":{"n":0}}`)
	read := m.Position()
	Define(t, l, m, "a", `{"init":{"n":0},"indexes":{"n":["n"]}}`)
	if live, _ := m.Catalog().Find("a"); len(live.Indexes()) != 1 || m.Catalog().RedefinedAfter("a", read) {
		t.Error("the new index is not live, or counts as a redefinition")
	}
	Define(t, l, m, "a", `{"init":{"n":1},"indexes":{"n":["n"]}}`)
	if !m.Catalog().RedefinedAfter("a", read) {
		t.Error("a new initial state does not count as a redefinition")
	}
}

// A filtered page ends early when its time is up, but not after a fixed number of scanned rows. Here only the last 10 of 10,050 rows
// match. The clock is frozen, so the first page must reach them.
func TestFilter_FillsPage(t *testing.T) { synctest.Test(t, filterFillsPage) }

func filterFillsPage(t *testing.T) {
	m, l := OpenMachine(t, vfs.NewMem(), nil), NewLedger(t)
	defer m.Close()
	Outcomes(t, m, l.Logs)
	Define(t, l, m, "a", `{"indexes":{"amount":["amount"]}}`)
	commands := make([]event.Command, 10_050)
	for i := range commands {
		commands[i] = Appended(Amount(fmt.Sprintf("a-%05d", i), "T", fmt.Sprint(i)))
	}
	Outcomes(t, m, []*raft.Log{l.Add(commands...)})
	last, err := projection.CompileCondition("state.amount >= 10040")
	if err := errors.Join(err, m.Folds().WaitFolded(t.Context(), m.Catalog().Newest("a"), m.Position())); err != nil {
		t.Fatal(err)
	}
	for _, index := range []string{"", "amount"} {
		q := byAmount(10)
		q.Where, q.Index.Name = last, index
		if page, err := m.Rows(t.Context(), "a", q, 0); err != nil || len(page.Rows) != 10 || page.More {
			t.Errorf("index %q: got %d rows, more %v, %v", index, len(page.Rows), page.More, err)
		}
		if page, err := m.Rows(hurried{t.Context()}, "a", q, 0); err != nil || len(page.Rows) != 0 || page.Next == "" {
			t.Errorf("index %q without time: got %+v, %v", index, page, err)
		}
	}
}

// A page that runs out of time can end at a row that its condition excluded. Its cursor must not reveal that row's fields.
func TestIndex_CursorHidesFields(t *testing.T) {
	m, l := OpenMachine(t, vfs.NewMem(), nil), NewLedger(t)
	defer m.Close()
	Outcomes(t, m, l.Logs)
	Define(t, l, m, "a", `{"indexes":{"amount":["amount"]}}`)
	Outcomes(t, m, []*raft.Log{l.Add(Appended(Amount("private-1", "T", `"private"`)), Appended(Amount("a-2", "T", `"public"`)))})
	q := byAmount(1)
	q.Where, _ = projection.CompileCondition("state.amount == 'public'")
	page, err := m.Rows(hurried{t.Context()}, "a", q, m.Position())
	cursor, malformed := base64.RawURLEncoding.DecodeString(strings.TrimPrefix(page.Next, rows.CursorPrefix))
	if err := errors.Join(err, malformed); err != nil || len(page.Rows) > 0 || strings.Contains(string(cursor), "private") {
		t.Fatalf("got %d rows, cursor %q, %v", len(page.Rows), cursor, err)
	}
	q.After = page.Next
	if page, err = rows.NewReader(m.Machine).Rows(hurried{t.Context()}, "a", q, 0); err != nil || len(page.Rows) != 1 {
		t.Errorf("second page: got %+v, %v", page, err)
	}
}

// erasedRows returns a machine with count rows. Row i has two events, which set its amount to i and then to -i. The second event is
// erased, but the projection is not rebuilt. The stored row thus still has -i, while reads must return i.
func erasedRows(t testing.TB, count int) (*Node, *Ledger) {
	m, l := OpenMachine(t, vfs.NewMem(), nil), NewLedger(t)
	t.Cleanup(func() { m.Close() })
	Outcomes(t, m, l.Logs)
	Define(t, l, m, "a", `{"indexes":{"amount":["amount"]}}`)
	var commands []event.Command
	var erased []uint64
	for i := 1; i <= count; i++ {
		stream := fmt.Sprint("a-", i)
		commands = append(commands, Appended(Amount(stream, "T", fmt.Sprint(i))), Appended(Amount(stream, "T", fmt.Sprint(-i))))
		erased = append(erased, m.Position()+uint64(len(commands)))
	}
	Outcomes(t, m, []*raft.Log{l.Add(commands...)})
	Decided(t, m, l.Add(Erasing(t, m, erased...)))
	return m, l
}

// After an erasure, an indexed read must recompute the affected rows to find their order. Here each read times out before it has
// recomputed all 1,000. A retry must continue where the last attempt stopped, and later reads must reuse the result.
func TestIndex_LargeErasure(t *testing.T) {
	m, l := erasedRows(t, 1000)
	expectFirst := func(want string, retries int) {
		t.Helper()
		if err := m.Folds().WaitFolded(t.Context(), m.Catalog().Newest("a"), m.Position()); err != nil {
			t.Fatal(err)
		}
		page, err := rows.Page{}, rows.ErrErasedRow
		for ; retries >= 0 && errors.Is(err, rows.ErrErasedRow); retries-- {
			page, err = m.Rows(&brief{t.Context(), 200}, "a", byAmount(1), 0)
		}
		if err != nil || len(page.Rows) != 1 || page.Rows[0].Key != want {
			t.Fatalf("got %+v, %v; want row %s", page, err, want)
		}
	}
	expectFirst("a-1", 30)
	expectFirst("a-1", 0)
	moved := Decided(t, m, l.Add(Appended(Amount("a-1", "T", "5000")))).First
	Decided(t, m, l.Add(Appended(Amount("a-500", "T", "1.5"))))
	expectFirst("a-500", 0)
	Decided(t, m, l.Add(Erasing(t, m, moved)))
	expectFirst("a-1", 0)
}

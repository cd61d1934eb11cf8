package rows_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/hashicorp/raft"

	"cairn/event"
	"cairn/feature/rows"
	"cairn/fsm"
	. "cairn/fsm/fsmtest"
	"cairn/fsm/projection"
	"cairn/fsm/projection/expr"
)

var customerKeys = map[string]string{"by stream": "event.stream", "by expression": "event.stream + '.'"}

// twoCustomers returns a machine in which the customers a and b each have count rows of two events. Of each row of a, the
// last erasedPerRow events are erased. The projection is not rebuilt.
func twoCustomers(t testing.TB, key string, count, erasedPerRow int) *Node {
	m, l := OpenMachine(t, vfs.NewMem(), func(o *fsm.Options) { o.CacheBytes = 64 << 20 }), NewLedger(t)
	t.Cleanup(func() { m.Close() })
	Outcomes(t, m, l.Logs)
	Define(t, l, m, "orders", `{"key":"`+key+`","indexes":{"customer":["customer","amount"]}}`)
	var erased []uint64
	for i := range count {
		var commands []event.Command
		for _, customer := range []string{"a", "a", "b", "b"} {
			commands = append(commands, Appended(Amount(fmt.Sprint(customer, "-", i), "T", fmt.Sprintf(`%d,"customer":%q`, i, customer))))
		}
		erased = append(erased, []uint64{m.Position() + 1, m.Position() + 2}[2-erasedPerRow:]...)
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

// expectOrders reads the first page of a customer's rows, which must have want rows.
func expectOrders(ctx context.Context, t testing.TB, rd *rows.Reader, prefix, customer string, want int) {
	t.Helper()
	match := expr.MapOf([]string{"customer"}, []expr.Value{expr.TextOf(customer)})
	q := rows.Query{Prefix: prefix, Limit: 20, Bytes: 1 << 20, Index: projection.IndexQuery{Name: "customer", Match: match}}
	if page, err := rd.Rows(ctx, "orders", q, 0); err != nil || len(page.Rows) != want {
		t.Errorf("customer %s, prefix %q: got %d rows, %v; want %d", customer, prefix, len(page.Rows), err, want)
	}
}

// A page checks its context once for each row that it recomputes, so a brief context limits their number.
func TestIndex_ErasureSparesOtherCustomers(t *testing.T) {
	const count, maxRecomputed = 1000, 100
	for name, key := range customerKeys {
		t.Run(name+", rows without remaining events", func(t *testing.T) {
			m := twoCustomers(t, key, count, 2)
			expectOrders(&brief{t.Context(), maxRecomputed}, t, m.Reader, "", "b", 20)
			expectOrders(t.Context(), t, m.Reader, "", "a", 0)
		})
		t.Run(name+", rows outside the prefix", func(t *testing.T) {
			m := twoCustomers(t, key, count, 1)
			expectOrders(&brief{t.Context(), maxRecomputed}, t, m.Reader, "b-", "b", 20)
			expectOrders(&brief{t.Context(), 2 * maxRecomputed}, t, m.Reader, "a-99", "a", 11)
			expectOrders(t.Context(), t, m.Reader, "", "a", 20)

			for i := 100; i < 150; i++ { // these prefixes evict each other, but not the entries that were expensive
				expectOrders(t.Context(), t, m.Reader, fmt.Sprint("a-", i), "a", 1)
			}
			expectOrders(&brief{t.Context(), maxRecomputed}, t, m.Reader, "", "a", 20)
		})
	}
}

// If rows are keyed by stream, another customer's pages and rows do not wait until the erased events have been read.
func TestErasure_OtherCustomerReadsNoErasedEvents(t *testing.T) {
	m := twoCustomers(t, "event.stream", 300, 2)
	expectOrders(t.Context(), t, m.Reader, "b", "b", 20)
	expectOrders(t.Context(), t, m.Reader, "b-", "b", 20)
	expectOrders(t.Context(), t, m.Reader, "b-29", "b", 11)
	ExpectState(t, m, "orders", "b-7", rows.Moment{}, `{"amount":7,"customer":"b"}`)
	if m.Reader.HasReadErased() {
		t.Error("the reads of customer b have read the erased events of customer a")
	}

	for _, prefix := range []string{"a", "a-", "a-2", "a-299"} {
		rd := rows.NewReader(m.Machine)
		expectOrders(t.Context(), t, rd, prefix, "a", 0)
		if !rd.HasReadErased() {
			t.Errorf("the page with the prefix %q has not read its erased events", prefix)
		}
	}
	if row, err := m.Row(t.Context(), "orders", "a-7", rows.Moment{}, 0); !errors.Is(err, rows.ErrNoRow) {
		t.Errorf("the erased row is %s, %v; want %v", row.Row.State, err, rows.ErrNoRow)
	}
}

// A prefix and a row that one erasure has spared are checked again after the next one.
func TestErasure_ReachesSparedCustomer(t *testing.T) {
	m, l := OpenMachine(t, vfs.NewMem(), nil), NewLedger(t)
	defer m.Close()
	Outcomes(t, m, l.Logs)
	Define(t, l, m, "orders", `{"indexes":{"customer":["customer"]}}`)
	var positions []uint64
	for _, customer := range []string{"a", "b"} {
		positions = append(positions, Decided(t, m, l.Add(Appended(Amount(customer+"-1", "T", fmt.Sprintf(`1,"customer":%q`, customer))))).First)
	}
	for i, wantErr := range []error{nil, rows.ErrNoRow} {
		Decided(t, m, l.Add(Erasing(t, m, positions[i])))
		if _, err := m.Row(t.Context(), "orders", "b-1", rows.Moment{}, m.Position()); !errors.Is(err, wantErr) {
			t.Errorf("row b-1 after erasure %d: got %v, want %v", i+1, err, wantErr)
		}
		expectOrders(t.Context(), t, m.Reader, "b-", "b", 1-i)
	}
}

// A stopped row has no records of its later events, so it may return although all its recorded events are erased.
func TestIndex_ErasureResumesStoppedRow(t *testing.T) {
	for _, key := range customerKeys {
		m, l := OpenMachine(t, vfs.NewMem(), nil), NewLedger(t)
		defer m.Close()
		Outcomes(t, m, l.Logs)
		Define(t, l, m, "orders", `{"key":"`+key+`","when":{"*":"{'customer': 'a', 'n': event.data.amount + 1}"},"indexes":{"customer":["customer"]}}`)
		for _, amount := range []string{"1", `"x"`, "2"} {
			Decided(t, m, l.Add(Appended(Amount("a-1", "T", amount))))
		}
		Decided(t, m, l.Add(Erasing(t, m, m.Position()-2, m.Position()-1)))
		if err := m.Folds().WaitFolded(t.Context(), m.Catalog().Newest("orders"), m.Position()); err != nil {
			t.Fatal(err)
		}
		expectOrders(t.Context(), t, m.Reader, "", "a", 1)
	}
}

// interrupted is a context that calls during when it is checked for the nth time.
type interrupted struct {
	context.Context
	n      int
	during func()
}

func (c *interrupted) Err() error {
	c.n--
	if c.n == 0 {
		c.during()
	}
	return c.Context.Err()
}

// While one page recomputes a customer's rows, pages with other prefixes proceed.
func TestIndex_RecomputationBlocksNoOtherPrefix(t *testing.T) {
	m := twoCustomers(t, "event.stream", 300, 1)
	var pages sync.WaitGroup
	slow := &interrupted{t.Context(), 100, func() {
		pages.Go(func() { expectOrders(t.Context(), t, m.Reader, "b-", "b", 20) })
		pages.Go(func() { expectOrders(t.Context(), t, m.Reader, "a-29", "a", 11) })
		pages.Wait()
	}}
	expectOrders(slow, t, m.Reader, "a-", "a", 20)
	if slow.n > 0 {
		t.Error("the first page was not interrupted")
	}
}

// BenchmarkFirstPageAfterErasure measures another customer's first page after 30,000 of 60,000 rows were erased.
func BenchmarkFirstPageAfterErasure(b *testing.B) {
	for name, key := range customerKeys {
		b.Run(name, func(b *testing.B) {
			m := twoCustomers(b, key, 30_000, 2)
			for _, prefix := range []string{"", "b-"} {
				b.Run("prefix="+prefix, func(b *testing.B) {
					defer ReportCPU(b)()
					for b.Loop() {
						expectOrders(b.Context(), b, rows.NewReader(m.Machine), prefix, "b", 20)
					}
				})
			}
		})
	}
}

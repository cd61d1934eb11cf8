package fsm_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"cairn/event"
	"cairn/feature/rows"
	. "cairn/fsm/fsmtest"
)

func lines(typ string, all ...string) event.Append {
	return One("order-1", typ, func(e *event.Event) { e.Data = []byte(`{"lines":[` + strings.Join(all, ",") + `]}`) })
}

// A projection can split an event into parts, each of which updates a row. Each part's guard sees the state left by the previous
// parts, and if any guard fails, nothing is appended.
func TestParts_GuardsSeeEarlierParts(t *testing.T) {
	m, l := OpenMachine(t, vfs.NewMem(), nil), NewLedger(t)
	defer m.Close()
	Outcomes(t, m, l.Logs)
	Define(t, l, m, "stock", StockDefinition)
	if o := Decided(t, m, l.Add(Appended(lines("Withdrawn", Line("x", 2), Line("y", 1), Line("x", 1))))); !o.OK() {
		t.Fatalf("%+v, %+v", o, o.Guard)
	}
	ExpectState(t, m, "stock", "x", rows.Moment{}, `{"sum":0}`)
	o := Decided(t, m, l.Add(Appended(lines("Withdrawn", Line("y", 1), Line("z", 2), Line("z", 2)))))
	if o.Code != event.GuardFailed || o.Guard.Key != "z" || o.Guard.StatePosition != 0 || o.Guard.Message != "not enough" {
		t.Errorf("%+v, %+v", o, o.Guard)
	}
	ExpectState(t, m, "stock", "y", rows.Moment{}, `{"sum":2}`)
	many := func(n int) (all []string) {
		for i := range n {
			all = append(all, Line(fmt.Sprint("m", i), 1))
		}
		return all
	}
	if o := Decided(t, m, l.Add(Appended(lines("Withdrawn", many(1000)...)))); !o.OK() {
		t.Errorf("1000 parts: %+v, %+v", o, o.Guard)
	}
	_, position := m.Applied()
	page, err := m.Rows(t.Context(), "stock", rows.Query{Prefix: "m", Limit: 1000, Bytes: 1 << 20, At: rows.Moment{Position: position}}, position)
	if err != nil || len(page.Rows) != 1000 {
		t.Errorf("%d rows of 1000 parts, %v", len(page.Rows), err)
	}
	if o := Decided(t, m, l.Add(Appended(lines("Withdrawn", many(1001)...)))); o.Code != event.FoldFailed || !strings.Contains(o.Guard.Message, "it has 1001 elements, the limit is 1000") {
		t.Errorf("1001 parts: %+v, %+v", o, o.Guard)
	}
}

// If one part of an event fails in a projection without guards, only that part's row stops updating. It keeps its state from
// before the event.
func TestParts_StopTheirOwnRow(t *testing.T) {
	m, l := OpenMachine(t, vfs.NewMem(), nil), NewLedger(t)
	defer m.Close()
	Outcomes(t, m, l.Logs)
	Define(t, l, m, "lines", LinesDefinition)
	Decided(t, m, l.Add(Appended(lines("Deposited", Line("x", 1), Line("y", 1)))))
	Decided(t, m, l.Add(Appended(lines("Deposited", Line("x", 5), Line("y", 5), Line("x", `"many"`), Line("new", `"many"`), `{"amount":1}`, Line("y", 5)))))
	ExpectState(t, m, "lines", "y", rows.Moment{}, `{"n":3,"sum":11}`)
	ExpectState(t, m, "lines", "x", rows.Moment{}, `{"n":1,"sum":1}`)
	failures, n, unkeyed, err := rows.Failures(m.Machine, m.Catalog().Newest("lines"), 10)
	var keys []string
	for _, f := range failures {
		keys = append(keys, f.Key)
	}
	if got := strings.Join(keys, ","); err != nil || n != 3 || unkeyed != 1 || got != ",new,x" {
		t.Errorf("%d failures, %d without a row, %s, %v", n, unkeyed, got, err)
	}
}

// The limit on the row bytes that one append may write also applies if a single event changes many rows.
func TestParts_GuardsLimitWhatOneEventWrites(t *testing.T) {
	m, l := OpenMachine(t, vfs.NewMem(), nil), NewLedger(t)
	defer m.Close()
	Outcomes(t, m, l.Logs)
	Define(t, l, m, "large", `{"match":{"types":["Deposited"]},"parts":{"*":"event.data.lines"},"key":"part.of","init":{"text":"`+strings.Repeat("x", 60<<10)+`"},
		"when":{"*":"{}"},"guards":{"*":[{"rule":"true"}]}}`)
	for n, want := range map[int]event.OutcomeCode{100: event.Accepted, 200: event.FoldFailed} {
		var all []string
		for i := range n {
			all = append(all, Line(fmt.Sprint(n, "-", i), 1))
		}
		if o := Decided(t, m, l.Add(Appended(lines("Deposited", all...)))); o.Code != want {
			t.Errorf("%d new rows of 60 KiB: %+v, %+v", n, o, o.Guard)
		}
	}
}

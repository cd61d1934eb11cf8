package rows_test

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"cairn/event"
	"cairn/feature/rows"
	"cairn/fsm"
	. "cairn/fsm/fsmtest"
)

// Until a projection is rebuilt after an erasure, a read that times out names the erasure as the cause.
func TestRow_TimeoutAfterErasure(t *testing.T) {
	m, l := OpenMachine(t, vfs.NewMem(), nil), NewLedger(t)
	defer m.Close()
	Outcomes(t, m, l.Logs)
	Define(t, l, m, "names", `{"match":{"category":"account"},"key":"event.stream","when":{"Paid":"{'name': event.data.name}"}}`)
	first := Decided(t, m, l.Add(Appended(Paid("account-1", "first")))).First
	var a event.Append
	for i := range 2 * fsm.CheckEvery {
		a.Events = append(a.Events, Paid("account-1", strconv.Itoa(i)).Events...)
	}
	Decided(t, m, l.Add(Appended(a)))
	Decided(t, m, l.Add(Erasing(t, m, first)))
	if _, err := m.Row(t.Context(), "names", "account-1", rows.Moment{}, m.Position()); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithDeadline(t.Context(), time.Unix(0, 0))
	defer cancel()
	if _, err := m.Row(ctx, "names", "account-1", rows.Moment{}, 0); !errors.Is(err, rows.ErrErasedRow) {
		t.Errorf("got %v", err)
	}
}

// brief is a context that expires after it has been checked a given number of times.
type brief struct {
	context.Context
	looks int
}

func (b *brief) Err() error {
	if b.looks--; b.looks < 0 {
		return context.DeadlineExceeded
	}
	return nil
}

// If a read times out while refolding a row with erased events, the next read resumes the work. The saved progress never
// exposes data that was erased later, or events after the requested time.
func TestRow_RefoldResumesAcrossReads(t *testing.T) {
	for name, key := range map[string]string{"a row for a stream": "event.stream", "another key": "'account-1'"} {
		t.Run(name, func(t *testing.T) {
			m, l := OpenMachine(t, vfs.NewMem(), nil), NewLedger(t)
			defer m.Close()
			Outcomes(t, m, l.Logs)
			Define(t, l, m, "sums", `{"match":{"category":"account"},"key":"`+key+`","init":{"n":0},"when":{"Paid":"{'n': state.n + event.data.amount}"}}`)
			const events = 10 * fsm.CheckEvery
			var a event.Append
			for i := range events {
				a.Events = append(a.Events, Paid("account-1", strconv.Itoa(i)).Events...)
			}
			first := Decided(t, m, l.Add(Appended(a))).First
			read := func(at uint64) (string, int) {
				t.Helper()
				for tries := 1; ; tries++ {
					s, err := m.Row(&brief{t.Context(), 2}, "sums", "account-1", rows.Moment{Position: at}, 0)
					if err == nil {
						return string(s.Row.State), tries
					}
					if !errors.Is(err, rows.ErrErasedRow) || tries > events/fsm.CheckEvery+2 {
						t.Fatalf("read %d: %v", tries, err)
					}
				}
			}
			if _, err := m.Row(t.Context(), "sums", "account-1", rows.Moment{}, first); err != nil { // waits until it is folded
				t.Fatal(err)
			}
			Decided(t, m, l.Add(Erasing(t, m, first)))
			if got, tries := read(0); got != fmt.Sprintf(`{"n":%d}`, events-1) || tries < 3 {
				t.Errorf("%s after %d reads", got, tries)
			}
			if got, tries := read(0); got != fmt.Sprintf(`{"n":%d}`, events-1) || tries > 1 {
				t.Errorf("again: %s after %d reads", got, tries)
			}
			if got, _ := read(first + 999); got != `{"n":999}` {
				t.Errorf("as of event 1000: %s", got)
			}
			Decided(t, m, l.Add(Erasing(t, m, first+1000)))
			if got, _ := read(0); got != fmt.Sprintf(`{"n":%d}`, events-2) {
				t.Errorf("after another erasure: %s", got)
			}
		})
	}
}

// A stopped row resumes only if the event that stopped it is erased, both before and after the rebuild.
func TestRow_StoppedAndErased(t *testing.T) {
	const sum = `"init":{"n":0},"when":{"Paid":"{'n': state.n + event.data.amount}"}}`
	const upcast = `{"schema":{},"upcast":"{'amount': data.amount + 0}","examples":[{"old":{"amount":2},"new":{"amount":2}}]}`
	for kind, definition := range map[string]string{
		"a row is a stream":   `{"match":{"category":"a"},` + sum,
		"a row is a category": `{"match":{"category":"a"},"key":"event.stream.split('-')[0]",` + sum,
	} {
		for cause, schema := range map[string]string{"its upcast fails": upcast, "its rule fails": ""} {
			for erased, want := range map[uint64]string{2: `{"n":2} true`, 4: `{"n":11} false`, 5: `{"n":3} true`} {
				t.Run(kind+", "+cause, func(t *testing.T) {
					m, l := OpenMachine(t, vfs.NewMem(), nil), NewLedger(t)
					defer m.Close()
					Outcomes(t, m, l.Logs)
					for _, n := range []string{"1", "2", `"x"`, "8"} {
						Decided(t, m, l.Add(Appended(Amount("a-1", "Paid", n))))
					}
					if schema != "" {
						PutSchema(t, l, m, "Paid", 1, schema)
					}
					Define(t, l, m, "sum", definition)
					Decided(t, m, l.Add(Erasing(t, m, erased)))
					show := func() string {
						t.Helper()
						_, position := m.Applied()
						page, err := m.Rows(t.Context(), "sum", rows.Query{Limit: 2, Bytes: 1 << 20}, position)
						if err != nil || len(page.Rows) != 1 {
							t.Fatalf("%+v, %v", page, err)
						}
						return LineOf(page.Rows[0])[len(page.Rows[0].Key)+1:]
					}
					if got := show(); got != want {
						t.Errorf("without event %d it is %s, want %s", erased, got, want)
					}
					Define(t, l, m, "sum", definition)
					if got := show(); got != want {
						t.Errorf("built again without event %d it is %s, want %s", erased, got, want)
					}
				})
			}
		}
	}
}

package rows_test

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"cairn/event"
	"cairn/feature/rows"
	"cairn/feature/work"
	"cairn/fsm/fold"
	. "cairn/fsm/fsmtest"
	"cairn/fsm/index"
)

// timerLog is a machine with timers.
type timerLog struct {
	t *testing.T
	m *Node
	l *Ledger
}

func newTimerLog(t *testing.T) timerLog {
	w := timerLog{t, OpenMachine(t, vfs.NewMem(), nil), NewLedger(t)}
	t.Cleanup(func() { w.m.Close() })
	Outcomes(t, w.m, w.l.Logs)
	return w
}

// set sets a timer for one event, and returns its position.
func (w timerLog) set(id, typ, amount string) uint64 {
	w.t.Helper()
	a := Amount("a-1", typ, amount)
	_, checkErr := w.m.Check(&a) // pins the schema version
	c, err := work.TimerCommand(&a, id, event.TimerSet{Due: 1 << 62})
	if err := errors.Join(checkErr, err); err != nil {
		w.t.Fatal(err)
	}
	outcome := Decided(w.t, w.m, w.l.Add(c))
	if !outcome.OK() {
		w.t.Fatalf("set timer %s: %+v", id, outcome)
	}
	return outcome.First
}

func (w timerLog) cancel(timer uint64) {
	w.t.Helper()
	ended := SystemCommand(w.t, event.StreamTimers, event.TypeTimerEnded, event.TimerEnded{Position: timer, Result: event.TimerCancelled})
	if outcome := Decided(w.t, w.m, w.l.Add(ended)); !outcome.OK() {
		w.t.Fatalf("cancel: %+v", outcome)
	}
}

func (w timerLog) setOthers(count int) {
	for range count {
		w.set(fmt.Sprint("other-", w.m.Position()), "Other", "1")
	}
}

// reminders returns the IDs of the pending timers of the type Reminded that were set after a position.
func (w timerLog) reminders(ctx context.Context, after uint64) (ids []string, err error) {
	v := w.m.View(0)
	defer v.Close()
	err = v.EachPendingTimer(ctx, []string{"Reminded"}, after, func(id string, _ *event.Append) error {
		ids = append(ids, id)
		return nil
	})
	return ids, err
}

func TestEachPendingTimer_FollowsTimers(t *testing.T) {
	w := newTimerLog(t)
	expect := func(after uint64, want ...string) {
		t.Helper()
		if got, err := w.reminders(t.Context(), after); err != nil || !slices.Equal(got, want) {
			t.Fatalf("timers after position %d: got %v, %v; want %v", after, got, err, want)
		}
	}
	expect(0)
	first := w.set("first", "Reminded", "1")
	w.setOthers(20)
	expect(0, "first")
	before := w.m.Position()
	w.set("second", "Reminded", "1")
	expect(0, "first", "second")
	expect(before, "second")

	w.cancel(first)
	expect(0, "second")
	w.set("longer type", "RemindedAgain", "1")
	w.set("third", "Reminded", "1")
	expect(0, "second", "third")
}

// A timer index from before types were indexed is built again.
func TestEachPendingTimer_EarlierIndexFormat(t *testing.T) {
	w := newTimerLog(t)
	w.set("first", "Reminded", "1")
	cursor := binary.BigEndian.AppendUint64([]byte(w.m.LogID()), w.m.Position())
	cursor = binary.BigEndian.AppendUint64(cursor, 0)
	record := index.Pair{Key: append(fold.Keys{}.Prefix('T'), 'c'), Value: cursor}
	if err := w.m.State().(*index.Index).WriteRows([]index.Pair{record}); err != nil {
		t.Fatal(err)
	}
	if got, err := w.reminders(t.Context(), 0); err != nil || !slices.Equal(got, []string{"first"}) {
		t.Errorf("got %v, %v; want the timer named first", got, err)
	}
}

func TestEachPendingTimer_ForgetsEndedTimers(t *testing.T) {
	const timers = 1500 // more than one batch of the index
	w := newTimerLog(t)
	for i := range timers {
		w.cancel(w.set(fmt.Sprint(i), "Reminded", "1"))
	}
	if got, err := w.reminders(t.Context(), 0); err != nil || len(got) > 0 {
		t.Fatalf("got %v, %v; want no timers", got, err)
	}
	records, _, _, err := w.m.State().Rows(append(fold.Keys{}.Prefix('T'), 'y'), nil, timers, nil)
	if err != nil || len(records) > 0 {
		t.Errorf("the index still lists %d timers by type, %v; want none", len(records), err)
	}
}

// Without any lookup of a type, its records still do not accumulate, so the first release of that type pays for few finished timers.
func TestIndexTimers_PrunesEndedTimers(t *testing.T) {
	const pending, finished = 20, 500
	w := newTimerLog(t)
	w.setOthers(pending)
	for i := range finished {
		timer := w.set(fmt.Sprint(i), "Reminded", "1")
		v := w.m.View(0)
		err := v.IndexTimers(t.Context())
		v.Close()
		if err != nil {
			t.Fatal(err)
		}
		w.cancel(timer)
	}
	records, _, _, err := w.m.State().Rows(append(fold.Keys{}.Prefix('T'), 'y'), nil, finished, nil)
	if err != nil || len(records) < pending || len(records) > 3*pending {
		t.Errorf("the index lists %d timers by type, %v; want %d to %d", len(records), err, pending, 3*pending)
	}
}

// Checking a schema reads no timers of other types.
func TestUnconvertibleTimer_SkipsOtherTypes(t *testing.T) {
	const others = 2000
	w := newTimerLog(t)
	PutSchema(t, w.l, w.m, "Reminded", 1, `{"schema":{}}`)
	w.setOthers(others)
	w.set("faulty", "Reminded", `"x"`)
	before := w.m.Catalog().Types()
	if outcome := Register(t, w.l, w.m, "Reminded", 2, SecondSchema); !outcome.OK() {
		t.Fatalf("register: %+v", outcome)
	}
	v := w.m.View(0)
	defer v.Close()

	var why string
	var err error
	check := func() { why, err = rows.UnconvertibleTimer(t.Context(), v, before, w.m.Catalog(), 0) }
	allocations := testing.AllocsPerRun(3, check) // it does not count the first call, which brings the timer index up to date
	if err != nil || !strings.Contains(why, "timer faulty") {
		t.Fatalf("got %q, %v; want the timer named faulty", why, err)
	}
	if allocations > others {
		t.Errorf("the check takes %.0f allocations, want fewer than one for each of the %d other timers", allocations, others)
	}
}

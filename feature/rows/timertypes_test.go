package rows_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"cairn/event"
	"cairn/feature/rows"
	"cairn/feature/work"
	. "cairn/fsm/fsmtest"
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

func (w timerLog) setOthers(count int) {
	for range count {
		w.set(fmt.Sprint("other-", w.m.Position()), "Other", "1")
	}
}

// reminders returns the IDs of the pending timers of the type Reminded that were set after a position.
func (w timerLog) reminders(ctx context.Context, after uint64) (ids []string, err error) {
	v := w.m.View(0)
	defer v.Close()
	err = w.m.TimerTypes().Each(ctx, v, after, func(typ string) bool { return typ == "Reminded" }, func(id string, _ *event.Append) error {
		ids = append(ids, id)
		return nil
	})
	return ids, err
}

func TestTimerTypes_FollowsTimers(t *testing.T) {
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

	ended := SystemCommand(t, event.StreamTimers, event.TypeTimerEnded, event.TimerEnded{Position: first, Result: event.TimerCancelled})
	if outcome := Decided(t, w.m, w.l.Add(ended)); !outcome.OK() {
		t.Fatalf("cancel: %+v", outcome)
	}
	expect(0, "second")
	w.setOthers(50) // so many that the pending timers are listed again
	w.set("third", "Reminded", "1")
	expect(0, "second", "third")
}

func TestTimerTypes_ResumesAfterTimeout(t *testing.T) {
	w := newTimerLog(t)
	w.setOthers(100)
	w.set("last", "Reminded", "1")
	for attempt := 1; ; attempt++ {
		ids, err := w.reminders(&brief{t.Context(), 30}, 0)
		if err == nil && attempt > 1 && slices.Equal(ids, []string{"last"}) {
			return
		}
		if !errors.Is(err, context.DeadlineExceeded) || attempt == 5 {
			t.Fatalf("attempt %d: got %v, %v; want a few timeouts, and then the last timer", attempt, ids, err)
		}
	}
}

// Once the types are known, checking a schema costs the same with ten times the timers of other types.
func TestUnconvertibleTimer_SkipsOtherTypes(t *testing.T) {
	allocations := func(others int) float64 {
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
		return testing.AllocsPerRun(3, func() { // it does not count the first call
			why, err := rows.UnconvertibleTimer(t.Context(), v, w.m.TimerTypes(), before, w.m.Catalog(), 0)
			if err != nil || !strings.Contains(why, "timer faulty") {
				t.Fatalf("got %q, %v; want the timer named faulty", why, err)
			}
		})
	}
	if few, many := allocations(100), allocations(1000); many > 2*few {
		t.Errorf("the check takes %.0f allocations beside 100 other timers, and %.0f beside 1,000", few, many)
	}
}

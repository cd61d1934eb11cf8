package group

import (
	"slices"
	"testing"

	"cairn/event"
)

func (n *node) setTimer(position uint64, due int64) {
	n.apply(func(r *Rules) (bool, error) {
		r.SetTimer(position, due)
		return true, nil
	})
}

func (n *node) endTimer(want event.SettleStatus, position uint64, fires bool) {
	n.t.Helper()
	n.apply(func(r *Rules) (bool, error) {
		got, err := r.EndTimer(position, n.position, fires, n.now)
		if got != want {
			n.t.Fatalf("timer %d, fires: %t: got %v, want %v", position, fires, got, want)
		}
		return got == event.SettleOK, err
	})
}

// A scheduled append (timer) either fires or is cancelled, exactly once. It can be cancelled at any time, but never fires early.
func TestTimer_EndsOnce(t *testing.T) {
	n := newNode(t, `{}`)
	n.setTimer(2, n.now+1)
	n.setTimer(3, n.now+1)
	n.endTimer(event.LeaseLost, 2, true)
	n.endTimer(event.SettleOK, 3, false)
	if due, ended, err := TimerState(n.records, 2); due != n.now+1 || ended != 0 || err != nil {
		t.Errorf("a timer that waits is due at %d, and ended by %d: %v", due, ended, err)
	}
	n.now++
	n.endTimer(event.SettleOK, 2, true)
	by := n.position
	n.endTimer(event.AlreadySettled, 2, false)
	n.endTimer(event.AlreadySettled, 3, true)
	if due, ended, err := TimerState(n.records, 2); due != 0 || ended != by || err != nil {
		t.Errorf("a timer that %d has fired is due at %d, and ended by %d: %v", by, due, ended, err)
	}
}

// Timers are listed by due time, across several pages.
func TestEachTimer(t *testing.T) {
	n := newNode(t, `{}`)
	var want, got []uint64
	for due := range int64(2*pageRows + 1) {
		want = append(want, uint64(900-due))
		n.setTimer(uint64(900-due), due+1)
	}
	visit := func(position uint64, _ int64) (bool, error) {
		got = append(got, position)
		return true, nil
	}
	if err := EachTimer(n.records, 0, 0, visit); err != nil || !slices.Equal(got, want) {
		t.Errorf("all: got %v, %v", got, err)
	}
	got = nil
	if err := EachTimer(n.records, 2, want[1], visit); err != nil || !slices.Equal(got, want[2:]) {
		t.Errorf("after the second one: got %v, %v", got, err)
	}
	got = nil
	if err := EachDueTimer(n.records, Span{Since: 2, Until: 4}, visit); err != nil || !slices.Equal(got, want[1:3]) {
		t.Errorf("from 2 and before 4: got %v, %v", got, err)
	}
}

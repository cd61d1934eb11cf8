package fsm_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/cockroachdb/pebble/v2/vfs"

	"cairn/event"
	"cairn/feature/removal"
	"cairn/fsm"
	. "cairn/fsm/fsmtest"
)

const checkWorkers = 4

var paidEvents = event.Filter{Query: event.Query{Items: []event.QueryItem{{Types: []string{"Paid"}}}}}

// withPayments runs test in virtual time, on a log with two types, a deleted stream and an erased event. paid holds the positions
// that a serial search for paidEvents visits.
func withPayments(t *testing.T, test func(t *testing.T, v *fsm.View, paid []uint64)) {
	synctest.Test(t, func(t *testing.T) {
		m := OpenMachine(t, vfs.NewMem(), func(o *fsm.Options) { o.Replay.Workers = checkWorkers })
		defer m.Close()
		l := NewLedger(t)
		for range 20 {
			var a event.Append
			for i := range 100 {
				a.Events = append(a.Events, One(fmt.Sprint("a-", i%7), []string{"Paid", "Paid", "Other"}[i%3]).Events...)
			}
			l.Add(Appended(a))
		}
		Outcomes(t, m, l.Logs)
		Decided(t, m, l.Add(Erasing(t, m, m.Position())))
		Deleted(t, l, m, removal.DeleteTarget{Stream: "a-3"})

		v := m.View(0)
		defer v.Close()
		var paid []uint64
		err := v.Each(t.Context(), fsm.Selection{Filter: paidEvents}, func(e *event.Event) (bool, error) {
			paid = append(paid, e.Position)
			return true, nil
		})
		if err != nil || len(paid) < 1000 {
			t.Fatalf("got %d events, %v; want over 1000", len(paid), err)
		}
		test(t, v, paid)
	})
}

func TestCheckEach_VisitsEachEventOnce(t *testing.T) {
	withPayments(t, func(t *testing.T, v *fsm.View, paid []uint64) {
		var mu sync.Mutex
		var visited []uint64
		through, err := v.CheckEach(t.Context(), paidEvents, paid[9], func(own *fsm.View, e *event.Event) error {
			if e.Erased != own.Erasures.Erased(e.Position) {
				return fmt.Errorf("the event has Erased = %t, unlike its view", e.Erased)
			}
			mu.Lock()
			defer mu.Unlock()
			visited = append(visited, e.Position)
			return nil
		})
		if through != v.Position() || err != nil {
			t.Errorf("got position %d, %v; want %d", through, err, v.Position())
		}
		slices.Sort(visited)
		if !slices.Equal(visited, paid[10:]) {
			t.Errorf("visited %v, want %v", visited, paid[10:])
		}
	})
}

func TestCheckEach_ReturnsEarliestError(t *testing.T) {
	withPayments(t, func(t *testing.T, v *fsm.View, paid []uint64) {
		errEarly := errors.New("early")
		through, err := v.CheckEach(t.Context(), paidEvents, 0, func(_ *fsm.View, e *event.Event) error {
			switch {
			case e.Position == paid[5]:
				synctest.Wait() // until the other workers have failed at later events
			case e.Position == paid[6]:
				return errEarly
			case e.Position > paid[500]:
				return errors.New("late")
			}
			return nil
		})
		if through != paid[6]-1 || !errors.Is(err, errEarly) {
			t.Errorf("got position %d, %v; want %d, %v", through, err, paid[6]-1, errEarly)
		}
	})
}

func TestCheckEach_UsesAllWorkers(t *testing.T) {
	withPayments(t, func(t *testing.T, v *fsm.View, _ []uint64) {
		var running atomic.Int64
		resume := make(chan struct{})
		go func() {
			synctest.Wait()
			if got := running.Load(); got != checkWorkers {
				t.Errorf("%d checks run concurrently, want %d", got, checkWorkers)
			}
			close(resume)
		}()
		_, err := v.CheckEach(t.Context(), paidEvents, 0, func(*fsm.View, *event.Event) error {
			running.Add(1)
			<-resume
			return nil
		})
		if err != nil {
			t.Error(err)
		}
	})
}

// The leader checks a release in slices of time. Each must advance, and together they must skip no event.
func TestCheckEach_ResumesAfterDeadline(t *testing.T) {
	withPayments(t, func(t *testing.T, v *fsm.View, paid []uint64) {
		expired, cancel := context.WithTimeout(t.Context(), 0)
		defer cancel()
		var visited sync.Map
		calls := 0
		for after := uint64(0); after < v.Position(); calls++ {
			through, err := v.CheckEach(expired, paidEvents, after, func(_ *fsm.View, e *event.Event) error {
				visited.Store(e.Position, true)
				return nil
			})
			isFinished := through == v.Position()
			if through <= after || isFinished != (err == nil) {
				t.Fatalf("after position %d: got position %d, %v; want progress, and an error unless it is finished", after, through, err)
			}
			for _, position := range paid {
				if _, ok := visited.Load(position); !ok && position <= through {
					t.Fatalf("got position %d, but the event at position %d is unchecked", through, position)
				}
			}
			after = through
		}
		if most := len(paid)/100 + 1; calls < 2 || calls > most {
			t.Errorf("the check took %d calls, want 2 to %d", calls, most)
		}
	})
}

func TestCheckEach_LimitsEvents(t *testing.T) {
	withPayments(t, func(t *testing.T, v *fsm.View, paid []uint64) {
		const limit = 100
		v.LimitChecks(limit)
		var checked atomic.Int64
		through, err := v.CheckEach(t.Context(), paidEvents, 0, func(*fsm.View, *event.Event) error {
			checked.Add(1)
			return nil
		})
		if checked.Load() != limit || through != paid[limit-1] || !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("checked %d events up to position %d, %v; want %d up to position %d, and an exceeded deadline", checked.Load(), through, err, limit, paid[limit-1])
		}
	})
}

package request

import (
	"context"
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

// Long reads are scheduled fairly, and a slow client does not block the others.
func TestReadScheduler_RoundRobin(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		all := newReadScheduler(1, func() uint64 { return 0 })
		var order []string
		stuck := make(chan struct{})
		nothing := func() error { return nil }
		go func() { // occupies the scheduler until all other reads are queued
			_ = all.Run(t.Context(), func() error { time.Sleep(time.Second); return nil }, func() error { <-stuck; return nil })
		}()
		synctest.Wait()
		for _, name := range []string{"a", "b", "c"} {
			go func() {
				for range 3 {
					if err := all.Run(t.Context(), func() error { order = append(order, name); return nil }, nothing); err != nil {
						t.Error(err)
					}
				}
			}()
			synctest.Wait()
		}
		gone, cancel := context.WithCancel(t.Context())
		cancel()
		if err := all.Run(gone, nothing, nothing); !errors.Is(err, context.Canceled) {
			t.Errorf("one whose client is gone: %v", err)
		}
		time.Sleep(time.Minute)
		synctest.Wait()
		if want := []string{"a", "b", "c", "a", "b", "c", "a", "b", "c"}; !slices.Equal(order, want) {
			t.Errorf("turns %v, want %v", order, want)
		}
		close(stuck)
	})
}

// While appends are running, queued long reads pause to leave them CPU time.
func TestReadScheduler_Pause(t *testing.T) {
	applied := uint64(0)
	all := newReadScheduler(1, func() uint64 { return applied })
	now := time.Unix(1, 0)
	for _, step := range []struct {
		appends uint64
		waiting int64
		later   time.Duration
		want    time.Duration
	}{
		{0, 1, 0, 0},
		{1, 1, 0, 0}, // the read has done too little work to pause
		{0, 1, 0, pauseFactor * 2 * 600 * time.Microsecond},
		{1, 0, 0, 0}, // no other read is waiting
		{1, 1, 0, 0},
		{0, 1, time.Second, 0}, // the appends have stopped
		{0, 1, 0, 0},
	} {
		applied += step.appends
		all.Waiting.Store(step.waiting)
		now = now.Add(step.later)
		if got := all.pause(now, 600*time.Microsecond); got != step.want {
			t.Errorf("%+v: a pause of %s", step, got)
		}
	}
}

func TestPanic_ReleasesReadTurn(t *testing.T) {
	turns := newReadScheduler(1, func() uint64 { return 0 })
	fine := func() error { return nil }
	fault := func() error { panic("a fault") }
	for _, steps := range [][2]func() error{{fault, fine}, {fine, fault}} {
		func() {
			defer func() {
				if recover() == nil {
					t.Error("the request does not learn of the panic")
				}
			}()
			_ = turns.Run(t.Context(), steps[0], steps[1])
		}()
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		if err := turns.Run(ctx, fine, fine); err != nil {
			t.Errorf("nobody has a turn any more: %v", err)
		}
		cancel()
	}
}

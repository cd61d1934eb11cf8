package task

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"
)

func TestLoop_ReportsOnlyLastingFailures(t *testing.T) {
	broken := errors.New("broken")
	for name, c := range map[string]struct {
		err      error
		reported bool
	}{
		"success":             {nil, false},
		"waiting":             {fmt.Errorf("a: %w", errors.Join(Waiting("b: %w", broken), Waiting("c"))), false},
		"failure":             {broken, true},
		"failure and waiting": {fmt.Errorf("a: %w", errors.Join(Waiting("b"), broken)), true},
	} {
		synctest.Test(t, func(t *testing.T) {
			r, last, pause := NewRunner(slog.New(slog.DiscardHandler)), time.Now(), time.Duration(0)
			l := r.Start(Task{Name: name, Every: time.Second, MaxBackoff: time.Minute, Step: func(context.Context) error {
				last, pause = time.Now(), time.Since(last)
				return c.err
			}})
			if time.Sleep(Grace - time.Millisecond); len(r.Failures()) > 0 {
				t.Errorf("%s: reported too early", name)
			}
			if time.Sleep(time.Hour); len(r.Failures()) > 0 != c.reported {
				t.Errorf("%s: got %v", name, r.Failures())
			}
			l.Close()
			if want := map[bool]time.Duration{false: time.Second, true: time.Minute}[c.reported]; pause != want {
				t.Errorf("%s: pauses for %s, want %s", name, pause, want)
			}
		})
	}
}

func TestLoop_RetriesWithoutBeingWoken(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, results := NewRunner(slog.New(slog.DiscardHandler)), []error{errors.New("broken"), nil}
		l := r.Start(Task{Name: "idle", Wait: func(ctx context.Context) { <-ctx.Done() }, Step: func(context.Context) (err error) {
			err, results = results[0], results[1:]
			return err
		}})
		defer l.Close()
		if time.Sleep(time.Hour); len(r.Failures()) > 0 {
			t.Errorf("a single error is still reported: %v", r.Failures())
		}
	})
}

package task

import (
	"bytes"
	"context"
	"errors"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"cairn/internal/sleep"
	"cairn/internal/watchdog"
)

func failingSeconds(t *testing.T, r *Runner) float64 {
	t.Helper()
	registry := prometheus.NewRegistry()
	registry.MustRegister(r)
	families, err := registry.Gather()
	if err != nil {
		t.Fatal(err)
	}
	for _, family := range families {
		if family.GetName() == "cairn_task_failing_seconds" {
			return family.GetMetric()[0].GetGauge().GetValue()
		}
	}
	t.Fatal("cairn_task_failing_seconds is missing")
	return 0
}

// The step ignores its context, as a read from a hung mount does.
func TestLoop_ReportsBlockedStep(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log bytes.Buffer
		r := NewRunner(slog.New(slog.NewTextHandler(&log, nil)))
		pieces := make(chan struct{})
		l := r.Start(Task{Name: "blocked", Every: 24 * time.Hour, Step: func(ctx context.Context) error {
			for range pieces {
				watchdog.NoteProgress(ctx)
			}
			return nil
		}})
		expect := func(when string, wantSeconds float64) {
			t.Helper()
			synctest.Wait()
			failures := r.Failures()
			isListed := len(failures) == 1 && strings.Contains(failures[0].Error, "no progress for")
			if got := failingSeconds(t, r); got != wantSeconds || isListed != (wantSeconds > 0) {
				t.Errorf("%s: the metric is %v and the failures are %v, want %v seconds", when, got, failures, wantSeconds)
			}
		}

		time.Sleep(defaultStallAfter - time.Second)
		expect("before the limit", 0)
		time.Sleep(time.Hour - defaultStallAfter + time.Second)
		expect("after an hour", 3600)
		pieces <- struct{}{}
		expect("after progress", 0)
		time.Sleep(time.Hour)
		expect("blocked again", 3600)
		close(pieces)
		expect("after the step", 0)
		l.Close()
		for _, message := range []string{`WARN msg="background task makes no progress" task=blocked`, "is no longer blocked"} {
			if got := strings.Count(log.String(), message); got != 2 {
				t.Errorf("%s was logged %d times, want once for each of two stalls", message, got)
			}
		}
	})
}

func TestLoop_DoesNotReportLongOrIdleTask(t *testing.T) {
	nothing := func(context.Context) error { return nil }
	slowly := func(piece func(context.Context) error) func(context.Context) error {
		return func(ctx context.Context) (err error) {
			for err == nil {
				err = errors.Join(sleep.For(ctx, defaultStallAfter-time.Second), piece(ctx))
			}
			return err
		}
	}
	for name, task := range map[string]Task{
		"idle":    {Step: nothing, Wait: func(ctx context.Context) { <-ctx.Done() }},
		"rare":    {Step: nothing, Every: time.Hour},
		"long":    {Step: slowly(watchdog.Check)},
		"patient": {Step: slowly(nothing), StallAfter: 24 * time.Hour},
		"paced": {Step: slowly(func(ctx context.Context) error {
			return YieldToAppends(func() (time.Duration, int64) { return 0, 0 }, nil)(ctx, 0)
		})},
	} {
		synctest.Test(t, func(t *testing.T) {
			var log bytes.Buffer
			l := NewRunner(slog.New(slog.NewTextHandler(&log, nil))).Start(task)
			time.Sleep(10 * time.Hour)
			l.Close()
			if log.Len() > 0 {
				t.Errorf("the %s task logged %s, want nothing", name, &log)
			}
		})
	}
}

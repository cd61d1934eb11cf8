package task

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"cairn/internal/sleep"
	"cairn/internal/watchdog"
)

const (
	// Grace is how long a task must keep failing before it is reported. Shorter failures are normal, for example during
	// an election, so they are only counted and logged at Info level.
	Grace = 5 * time.Second
	// backoffShare sets the pause after a failed step to 1/backoffShare of the time since the failure began.
	backoffShare = 4
	// logEvery limits how often a task logs short failures.
	logEvery = time.Minute
)

// Task describes a background task.
type Task struct {
	Name string // identifies the task in the log, the metrics and the cluster status
	// Step does the work that is due. It returns an error from Waiting if it cannot proceed for a normal reason, and
	// ErrDone to end the task. Any other error is a failure.
	Step func(context.Context) error
	// Wait, if not nil, runs after each step and blocks until there may be more work or its context is done.
	Wait  func(context.Context)
	Every time.Duration // minimum pause between steps
	// Pause, if not nil, replaces the sleep between steps, so that the task can end it early.
	Pause func(context.Context, time.Duration)
	// MaxBackoff limits the pause of a failing task. It should be short or zero if a step handles independent items,
	// because one failing item would otherwise delay the others.
	MaxBackoff time.Duration
	// StallAfter is how long a step may run without progress before the task is reported. Zero means five minutes. A step
	// that can take longer calls watchdog.NoteProgress with its context. The time in Wait and between steps does not count.
	StallAfter time.Duration
	// Stop, if not nil, runs after the last step, to end the goroutines that steps have started.
	Stop func()
}

// ErrDone ends a task when its step returns it.
var ErrDone = errors.New("the task is done")

type waitingError struct{ error }

func (e waitingError) Unwrap() error { return e.error }

// Waiting returns an error, formatted as by fmt.Errorf, that does not count as a failure of a task.
func Waiting(format string, args ...any) error { return waitingError{fmt.Errorf(format, args...)} }

// failed reports whether err, or any error joined into it, is a failure.
func failed(err error) bool {
	switch e := err.(type) {
	case nil, waitingError:
		return false
	case interface{ Unwrap() []error }:
		return slices.ContainsFunc(e.Unwrap(), failed)
	case interface{ Unwrap() error }:
		return e.Unwrap() == nil || failed(e.Unwrap())
	}
	return true
}

// Loop is a running task. It has its own goroutine.
type Loop struct {
	task    Task
	logger  *slog.Logger
	errors  prometheus.Counter
	cancel  context.CancelFunc
	running sync.WaitGroup
	watch   stallWatch

	mu       sync.Mutex  // guards the fields below
	err      error       // failure of the last step, or nil
	since    time.Time   // when the current run of failures began
	logged   time.Time   // when the start of a failure was last logged
	grace    *time.Timer // reports the failure after Grace, even while the next step is still running
	reported bool        // the failure has lasted for Grace
}

func (l *Loop) run(ctx context.Context) {
	ctx = watchdog.With(ctx, l.watch.noteProgress)
	for ctx.Err() == nil {
		l.watch.beginStep()
		err := l.task.Step(ctx)
		l.watch.endStep()
		if ctx.Err() != nil || errors.Is(err, ErrDone) {
			break
		}
		failingFor := l.record(err)
		backoff := min(failingFor/backoffShare, l.task.MaxBackoff)
		l.wait(ctx, err)
		l.pause(ctx, max(l.task.Every, backoff))
	}
	if l.task.Stop != nil {
		l.task.Stop()
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.clearLocked()
}

func (l *Loop) pause(ctx context.Context, d time.Duration) {
	if l.task.Pause != nil {
		l.task.Pause(ctx, d)
		return
	}
	_ = sleep.For(ctx, d)
}

// wait calls Task.Wait. After a failed step it waits at most a second, so that a retry soon clears a failure whose cause is gone.
func (l *Loop) wait(ctx context.Context, err error) {
	if l.task.Wait == nil {
		return
	}
	if failed(err) {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, time.Second)
		defer cancel()
	}
	l.task.Wait(ctx)
}

// record stores the result of a step, and returns how long the task has been failing.
func (l *Loop) record(err error) time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !failed(err) {
		if l.reported {
			l.logger.Info("background task has recovered")
		}
		l.clearLocked()
		if err != nil {
			l.logger.Debug("background task is waiting", "reason", err)
		}
		return 0
	}
	if l.err == nil {
		l.since = time.Now()
		l.grace = time.AfterFunc(Grace, l.report)
		if l.since.Sub(l.logged) >= logEvery {
			l.logged = l.since
			l.logger.Info("background task will retry", "error", err)
		}
	}
	l.err = err
	l.errors.Inc()
	return time.Since(l.since)
}

func (l *Loop) clearLocked() {
	if l.err != nil {
		l.grace.Stop()
	}
	l.err = nil
	l.reported = false
}

func (l *Loop) report() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.err != nil && time.Since(l.since) >= Grace {
		l.reported = true
		l.logger.Warn("background task keeps failing", "error", l.err)
	}
}

// Stall returns an error if the running step has made no progress for Task.StallAfter. It returns nil for a nil Loop.
func (l *Loop) Stall() error {
	if l == nil {
		return nil
	}
	_, err := l.watch.stall()
	return err
}

// Failure returns the start of a stall or of a failure that has lasted for Grace, and its latest error. The error is nil if
// there is neither, or the Loop is nil.
func (l *Loop) Failure() (since time.Time, err error) {
	if l == nil {
		return since, nil
	}
	since, err = l.watch.stall()
	l.mu.Lock()
	defer l.mu.Unlock()
	switch {
	case !l.reported:
		return since, err
	case err != nil:
		return l.since, fmt.Errorf("%w; before that: %w", err, l.err)
	}
	return l.since, l.err
}

// Close cancels the context of the task and waits for it to exit. It is a no-op on a nil Loop.
func (l *Loop) Close() {
	if l != nil {
		l.cancel()
		l.running.Wait()
	}
}

// WhileIdle returns a Task.Wait that, if idle returns true, blocks until the state changes. changed is
// fsm.Machine.Changed.
func WhileIdle(changed func() <-chan struct{}, idle func() bool) func(context.Context) {
	return func(ctx context.Context) {
		next := changed() // before idle, so that no change is missed
		if idle() {
			select {
			case <-next:
			case <-ctx.Done():
			}
		}
	}
}

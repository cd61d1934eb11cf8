package work

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"cairn/event"
	"cairn/feature/task"
	"cairn/fsm"
	"cairn/internal/sleep"
)

const (
	// timersEvery is the maximum polling interval for due timers.
	timersEvery = 50 * time.Millisecond
	// timersRest is the polling interval while there are no timers or this node is not the leader.
	timersRest = time.Second
	// timersAtOnce and timerBytes limit one ordered batch of scheduled appends.
	timersAtOnce = 128
	timerBytes   = 400 << 10
)

// Scheduler proposes scheduled appends (timers) when they are due. It is active only on the leader.
type Scheduler struct {
	machine *fsm.Machine
	cluster Cluster
	id      string
	logger  *slog.Logger
	// postponed maps the positions of temporarily rejected timers to their retry times. They do not block other timers.
	postponed map[uint64]time.Time
	// Refusals counts the timers that were refused unexpectedly. The node registers it.
	Refusals prometheus.Counter
	*task.Loop
}

// StartScheduler starts a Scheduler. id is this server's ID.
func StartScheduler(tasks *task.Runner, machine *fsm.Machine, c Cluster, id string, logger *slog.Logger) *Scheduler {
	t := &Scheduler{machine: machine, cluster: c, id: id, logger: logger, postponed: map[uint64]time.Time{}}
	t.Refusals = prometheus.NewCounter(prometheus.CounterOpts{
		Name: "cairn_timers_refused_total",
		Help: "Timers that were rejected although they were not obsolete, while this node was the leader.",
	})
	var pause time.Duration
	t.Loop = tasks.Start(task.Task{
		Name: "timers",
		Step: func(ctx context.Context) (err error) {
			pause, err = t.step(ctx)
			return err
		},
		Wait: func(ctx context.Context) { _ = sleep.For(ctx, pause) },
	})
	return t
}

// step fires the timers that are due, and returns how long to wait until the next search.
func (t *Scheduler) step(ctx context.Context) (time.Duration, error) {
	groups := t.machine.Groups()
	now := t.cluster.Clock()
	mayFire := groups.Timers() && !groups.StoppedByRestore() && now != 0
	leader, _ := t.cluster.Leader()
	if leader != t.id || !mayFire {
		return timersRest, nil
	}

	maps.DeleteFunc(t.postponed, func(_ uint64, until time.Time) bool { return time.Now().After(until) })
	postponed := func(position uint64) bool { return !t.postponed[position].IsZero() }
	due, next, err := DueTimers(t.machine, now, timersAtOnce, timerBytes, postponed)
	ended := 0
	if err == nil {
		ended, err = t.fire(ctx, due)
	}
	switch {
	case err != nil:
		return timersRest, fmt.Errorf("fire %d due timers: %w", len(due), err)
	case ended > 0:
		return 0, nil
	case next > now:
		return min(timersEvery, time.Duration(next-now)), nil
	}
	return timersEvery, nil
}

// fire proposes the appends of due timers in order, and returns the number of timers that ended.
func (t *Scheduler) fire(ctx context.Context, due []DueTimer) (ended int, err error) {
	var appends []*event.Append
	for i := range due {
		if due[i].Append != nil {
			appends = append(appends, due[i].Append)
		}
	}

	var outcomes []event.Outcome
	if len(appends) > 0 {
		outcomes, err = t.cluster.ProposeAll(ctx, appends, event.KindFollowing)
		if err != nil {
			return 0, err
		}
	}
	for i := range due {
		var o event.Outcome
		if due[i].Append != nil {
			o = outcomes[0]
			outcomes = outcomes[1:]
		}
		end, again := due[i].After(&o)
		switch {
		case again: // temporary rejection, such as a schema that is not active yet
			t.postponed[due[i].Position] = time.Now().Add(timersRest)
		case end != nil:
			if err := t.end(ctx, end); err != nil {
				return ended, err
			}
			ended++
		case o.OK():
			ended++
		}
	}
	return ended, nil
}

// end ends a timer without its events. It reports an unexpected refusal first, because the command may commit even if
// proposing it fails.
func (t *Scheduler) end(ctx context.Context, end *Ending) error {
	if end.Unexpected {
		t.Refusals.Inc()
		t.logger.Warn("a timer's append was refused", "position", end.Position)
	}
	c, err := end.Command()
	if err != nil {
		return err
	}
	_, err = t.cluster.ProposeSystem(ctx, c)
	return err
}

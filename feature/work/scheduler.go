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
	// timersAtOnce and timerBytes limit one ordered batch of scheduled appends, or of endings.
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

func newScheduler(machine *fsm.Machine, c Cluster, id string, logger *slog.Logger) *Scheduler {
	t := &Scheduler{machine: machine, cluster: c, id: id, logger: logger, postponed: map[uint64]time.Time{}}
	t.Refusals = prometheus.NewCounter(prometheus.CounterOpts{
		Name: "cairn_timers_refused_total",
		Help: "Timers that were rejected although they were not obsolete, while this node was the leader.",
	})
	return t
}

// StartScheduler starts a Scheduler. id is this server's ID.
func StartScheduler(tasks *task.Runner, machine *fsm.Machine, c Cluster, id string, logger *slog.Logger) *Scheduler {
	t := newScheduler(machine, c, id, logger)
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
	var endings []*Ending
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
			t.report(end)
			endings = append(endings, end)
		case o.OK():
			ended++
		}
	}
	if len(endings) == 0 {
		return ended, nil
	}
	return ended + len(endings), t.end(ctx, endings)
}

// report counts and logs an unexpected refusal. It is called before the timer ends, because the command may commit even if
// proposing it fails.
func (t *Scheduler) report(end *Ending) {
	if end.Unexpected {
		t.Refusals.Inc()
		t.logger.Warn("a timer's append was refused", "position", end.Position)
	}
}

// end ends timers without their events, with one command if possible. Apply rejects that whole command if a client has just
// cancelled one of them, so end then tries each half.
func (t *Scheduler) end(ctx context.Context, endings []*Ending) error {
	batch := event.Command{Kind: event.KindSystem, Seed: event.NewSeed()}
	size := 0
	for _, end := range endings {
		c, err := end.Command()
		if err != nil {
			return err
		}
		for _, e := range c.Append.Events {
			batch.Append.Events = append(batch.Append.Events, e)
			size += len(e.Data)
		}
	}

	isSingle := len(endings) == 1
	mayBatch := size <= timerBytes && t.machine.ClusterVersion() >= event.ClusterVersionTimeouts
	if isSingle || mayBatch {
		o, err := t.cluster.ProposeSystem(ctx, batch)
		if err != nil || isSingle || o.Code != event.NotOpen {
			return err
		}
	}
	half := len(endings) / 2
	if err := t.end(ctx, endings[:half]); err != nil {
		return err
	}
	return t.end(ctx, endings[half:])
}

package removal

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"time"

	"cairn/event"
	"cairn/feature/task"
	"cairn/fsm"
	"cairn/fsm/removed"
	"cairn/internal/sleep"
)

const (
	// expireEvery is the interval between searches for expired streams. expireNext is the pause between consecutive
	// deletions.
	expireEvery = time.Second
	expireNext  = 20 * time.Millisecond
	// expireAgain is the minimum interval between rechecks of expired streams whose deletion is blocked. After a slow
	// search, the interval is waitShare times the search's duration.
	expireAgain = 5 * time.Second
	waitShare   = 20
)

// Expirer deletes streams according to the expiry (retention) rules, and the copies in the finished timers of deleted streams.
// Only the leader deletes. On every node, it also keeps the timer index current, so that requests need not.
type Expirer struct {
	machine *fsm.Machine
	cluster Leader
	id      string
	logger  *slog.Logger

	// Only the loop goroutine accesses the remaining fields.
	searches ExpirySearches
	time     ruleTime
	more     bool // the last step may have left work
	*task.Loop
}

// StartExpirer starts an Expirer. id is this server's ID.
func StartExpirer(tasks *task.Runner, machine *fsm.Machine, c Leader, id string, logger *slog.Logger) *Expirer {
	r := &Expirer{machine: machine, cluster: c, id: id, logger: logger, searches: ExpirySearches{Machine: machine}}
	awaitWork := task.WhileIdle(machine.SystemChanged, func() bool { return machine.Expiry().Count() == 0 && !machine.Groups().Timers() })
	r.Loop = tasks.Start(task.Task{Name: "expiry", Step: r.step, Every: expireNext, Wait: func(ctx context.Context) {
		if !r.more {
			_ = sleep.For(ctx, expireEvery)
		}
		awaitWork(ctx)
	}})
	return r
}

func (r *Expirer) step(ctx context.Context) error {
	r.more = false
	return errors.Join(r.deleteDue(ctx), r.followTimers(ctx))
}

func (r *Expirer) isLeader() bool {
	leader, _ := r.cluster.Leader()
	return leader == r.id
}

// followTimers updates the timer index. On the leader, it also deletes the copies that the index reports.
func (r *Expirer) followTimers(ctx context.Context) (err error) {
	if !r.machine.Groups().Timers() {
		return nil
	}
	more := false
	if r.isLeader() && !r.machine.Resting() && r.machine.ClusterVersion() >= event.ClusterVersionEndedTimers {
		more, err = deleteTimerCopies(ctx, r.machine, func(ctx context.Context, c event.Command) (event.Outcome, error) {
			return task.Propose(ctx, r.cluster, c)
		})
	} else {
		limited, cancel := context.WithTimeout(ctx, timerCopiesTimeout)
		defer cancel()
		v := r.machine.View(0)
		defer v.Close()
		_, err = v.OrphanedTimers(limited, 1) // for its effect on the index
		more, err = ranOutOfTime(ctx, err)
	}
	if err != nil {
		return fmt.Errorf("find and delete the copies in finished timers: %w", err)
	}
	r.more = r.more || more
	return nil
}

// deleteDue deletes a batch of expired streams for each retention period.
func (r *Expirer) deleteDue(ctx context.Context) error {
	if r.machine.Expiry().Count() == 0 {
		r.searches = ExpirySearches{Machine: r.machine}
		return nil
	}
	clock := r.cluster.Clock()
	expiry := r.machine.Expiry()
	if !r.isLeader() || clock == 0 || expiry.StoppedByRestore() {
		r.searches = ExpirySearches{Machine: r.machine}
		r.time.follow(expiry)
		r.time.late = false
		return nil
	}

	now, jumped, err := r.time.at(clock, r.machine.Expiry, func(c event.Command) error { return r.propose(ctx, c) })
	if err != nil {
		return fmt.Errorf("record the clock in the log: %w", err)
	}
	if jumped {
		r.logger.Warn("the clock is far ahead of the last time in the log: expiry ignores the jump until nodes have run with the new time for a day",
			"clock", time.Unix(0, clock).UTC(), "before", time.Unix(0, now).UTC())
	}

	var errs []error
	searches := r.searches.Current()
	for _, after := range slices.Sorted(maps.Keys(searches)) {
		more, err := r.expire(ctx, searches[after], now)
		if err != nil {
			errs = append(errs, fmt.Errorf("delete the streams that expire after %s: %w", event.FormatExpiry(after), err))
		}
		r.more = r.more || more && err == nil
	}
	return errors.Join(errs...)
}

// expire deletes the next batch of streams that a search finds.
func (r *Expirer) expire(ctx context.Context, search *ExpirySearch, now int64) (more bool, err error) {
	step, err := search.advance(ctx, now, time.Now)
	if err != nil {
		return false, err
	}

	var refusals []error // a rejected batch must not delay those of other rules
	for _, rule := range slices.Sorted(maps.Keys(step.Free)) {
		err := r.end(ctx, rule, step.Free[rule])
		if errors.As(err, new(*fsm.RefusedError)) {
			refusals = append(refusals, fmt.Errorf("category %s: %w", rule, err))
		} else if err != nil {
			return false, err
		}
	}
	if len(refusals) > 0 || !search.isCheckpointDue() {
		return step.More, errors.Join(refusals...)
	}

	c, err := search.Checkpoint()
	if err != nil {
		return false, err
	}
	search.eventsRead = 0
	return step.More, r.propose(ctx, c)
}

// end deletes streams that have expired under a rule. Apply rejects the batch if any of them has received an event since; the
// next iteration then finds the others again.
func (r *Expirer) end(ctx context.Context, rule string, streams []DeleteTarget) error {
	plan, err := PlanDeletion(ctx, r.machine, streams...)
	if err != nil {
		return err
	}
	commands, err := plan.Commands(event.History{Log: r.machine.LogID(), Ancestors: r.machine.Ancestors()}, "", rule)
	if err != nil {
		return err
	}
	for _, c := range commands {
		if err := r.propose(ctx, c); err != nil {
			return err
		}
	}
	return nil
}

func (r *Expirer) propose(ctx context.Context, c event.Command) error {
	_, err := task.Propose(ctx, r.cluster, c)
	return err
}

// farAhead is the size of a forward clock jump that triggers a warning. A restart of all nodes can look like a jump of up to an hour, so it
// must be larger.
const farAhead = 2 * time.Hour

// ruleTime tracks the time used for expiry, which resists forward clock jumps. See removed.Expiry.SteadyTime.
type ruleTime struct {
	noted int64     // latest clock reading that a leader recorded in the log
	began time.Time // when this node saw that reading; followers track it too, so a leader change loses no time
	late  bool      // a forward clock jump has been detected
}

// follow restarts the elapsed-time measurement if a leader has recorded a new clock reading.
func (t *ruleTime) follow(x *removed.Expiry) {
	noted := x.Noted()
	if t.began.IsZero() || noted != t.noted {
		t.noted = noted
		t.began = time.Now()
	}
}

// at returns the time to use for expiry, given the cluster clock now. It calls note when a clock reading must be
// recorded in the log. jumped is true once per forward clock jump.
func (t *ruleTime) at(now int64, expiry func() *removed.Expiry, note func(event.Command) error) (steady int64, jumped bool, err error) {
	t.follow(expiry())
	ran := time.Since(t.began)
	if expiry().MustNote(now, ran) {
		c, err := ExpiryClockCommand(now, ran)
		if err != nil {
			return 0, false, err
		}
		if err := note(c); err != nil {
			return 0, false, err
		}
		t.follow(expiry())
	}
	steady = expiry().SteadyTime(now, time.Since(t.began))
	wasLate := t.late
	t.late = now-steady > int64(farAhead)
	return steady, t.late && !wasLate, nil
}

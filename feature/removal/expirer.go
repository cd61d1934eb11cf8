package removal

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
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
	// notePassed is the number of positions after which the leader checkpoints its search in the log, so that the next
	// leader need not rescan them.
	notePassed = 100_000
)

// Expirer deletes streams according to the expiry (retention) rules. It is active only on the leader.
type Expirer struct {
	machine *fsm.Machine
	cluster Leader
	id      string
	logger  *slog.Logger

	// Only the loop goroutine accesses the remaining fields.
	searches map[string]*expirySearch // by category
	time     ruleTime
	more     bool // the last step may have left expired streams
	*task.Loop
}

type expirySearch struct {
	ExpirySearch
	again time.Time // when to recheck blocked streams
}

// StartExpirer starts an Expirer. id is this server's ID.
func StartExpirer(tasks *task.Runner, machine *fsm.Machine, c Leader, id string, logger *slog.Logger) *Expirer {
	r := &Expirer{machine: machine, cluster: c, id: id, logger: logger, searches: map[string]*expirySearch{}}
	awaitRules := task.WhileIdle(machine.SystemChanged, func() bool { return len(machine.Expiry().Rules()) == 0 })
	r.Loop = tasks.Start(task.Task{Name: "expiry", Step: r.deleteDue, Every: expireNext, Wait: func(ctx context.Context) {
		if !r.more {
			_ = sleep.For(ctx, expireEvery)
		}
		awaitRules(ctx)
	}})
	return r
}

// deleteDue deletes a batch of expired streams for each rule.
func (r *Expirer) deleteDue(ctx context.Context) error {
	r.more = false
	if len(r.machine.Expiry().Rules()) == 0 {
		clear(r.searches)
		return nil
	}
	clock := r.cluster.Clock()
	expiry := r.machine.Expiry()
	leader, _ := r.cluster.Leader()
	if leader != r.id || clock == 0 || expiry.StoppedByRestore() {
		clear(r.searches)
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
	for _, rule := range expiry.Rules() {
		more, err := r.expire(ctx, rule, now)
		if err != nil {
			errs = append(errs, fmt.Errorf("delete expired streams of category %s: %w", rule.Category, err))
		}
		r.more = r.more || more && err == nil
	}
	return errors.Join(errs...)
}

// expire deletes the next batch of streams that have expired under rule.
func (r *Expirer) expire(ctx context.Context, rule removed.ExpiryRule, now int64) (more bool, err error) {
	search := r.searches[rule.Category]
	if search == nil || search.Rule.Position != rule.Position {
		search = &expirySearch{ExpirySearch: ExpirySearch{Machine: r.machine, Rule: rule}}
		r.searches[rule.Category] = search
	}

	begun := time.Now()
	recheckBlocked := begun.After(search.again)
	if recheckBlocked {
		search.Again()
	}
	step, err := search.Next(ctx, now)
	if recheckBlocked { // measure only the search, because the deletions may block waiting for a leader
		search.again = time.Now().Add(max(expireAgain, waitShare*time.Since(begun)))
	}
	if err != nil {
		return false, err
	}

	if len(step.Free) > 0 {
		if err := r.end(ctx, rule, step.Free); err != nil {
			return false, err
		}
	}
	passed := search.Passed()
	if passed >= rule.Passed+notePassed {
		c, err := ExpiryPassedCommand(rule.Category, passed)
		if err != nil {
			return step.More, err
		}
		return step.More, r.propose(ctx, c)
	}
	return step.More, nil
}

// end deletes streams. Apply rejects the batch if any of them has received an event since; the next iteration then
// finds the others again.
func (r *Expirer) end(ctx context.Context, rule removed.ExpiryRule, streams []DeleteTarget) error {
	plan, err := PlanDeletion(ctx, r.machine, streams...)
	if err != nil {
		return err
	}
	commands, err := plan.Commands(event.History{Log: r.machine.LogID(), Ancestors: r.machine.Ancestors()}, "", rule.Category)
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

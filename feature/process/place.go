package process

import (
	"cmp"
	"slices"
	"time"
)

// After a deploy, a workflow function may reach steps and waits that differ from its stored history. This file
// determines its replay position (turn.place): the position of the last outcome it has replayed.
//
// For example, the history holds steps A at position 10 and B at 20, and a deploy inserts step X between them. The function reaches X
// with place 10, while B is still "ahead". X is stored at the end of the stream as a "late" outcome: its notes.Late is 10, the
// place where it belongs.

// locate computes the unreplayed outcomes (t.left) and the replay position (t.place) from the report.
func (t *turn) locate() {
	unreplayed := slices.Sorted(slices.Values(t.report.Left))
	for _, position := range slices.Compact(unreplayed) {
		if at, found := t.find(position); found {
			t.left = append(t.left, t.outcomes[at])
		}
	}

	t.place = t.begun.Position
	at, found := t.find(t.report.At)
	switch {
	case !found && t.dryRun == nil:
	case found && !t.outcomes[at].late:
		t.place = t.report.At
	case found && t.outcomes[at].Late > 0:
		t.place = t.outcomes[at].Late
	default: // a placeholder or an older worker's inserted call has no replay position, so use the last regular outcome that was replayed
		for _, o := range t.outcomes {
			if !o.late && !t.isLeft(o) {
				t.place = o.Position
			}
		}
	}
}

func byPosition(o *outcome, position uint64) int { return cmp.Compare(o.Position, position) }

// find returns the index in t.outcomes of the outcome at a log position, and whether there is one.
func (t *turn) find(position uint64) (int, bool) {
	return slices.BinarySearchFunc(t.outcomes, position, byPosition)
}

// isLeft reports whether the workflow function has not replayed o.
func (t *turn) isLeft(o *outcome) bool {
	_, found := slices.BinarySearchFunc(t.left, o.Position, byPosition)
	return found
}

// ahead returns the stored step and wait results that the workflow function is still expected to replay. It excludes compensations, and
// calls that another application version inserted at a point that the function has already passed.
func (t *turn) ahead() (all []*outcome) {
	for _, o := range t.left {
		lateAtEarlierPlace := o.Late > 0 && o.Late < t.place
		if o.Position > t.place && !o.Undoes && !lateAtEarlierPlace {
			all = append(all, o)
		}
	}
	return all
}

// firmPlace returns the log position up to which the workflow function has really replayed its history. That is normally t.place.
//
// The exception is a wait that a deploy inserted, and at which the workflow was suspended. Its result is stored at the end of the
// history. Replaying it moves t.place there, past older results that have not been replayed. firmPlace then returns the position before
// that jump.
func (t *turn) firmPlace() uint64 {
	if at, found := t.find(t.place); found {
		return cmp.Or(t.outcomes[at].From, t.place)
	}
	return t.place
}

// asleep returns the wait at which the workflow is suspended, or nil if there is none or the function has passed it.
func (t *turn) asleep() *waiting {
	p := t.pending
	if p != nil && !p.passed && p.Position > t.place {
		return p
	}
	return nil
}

// isBehind reports whether the function is still replaying, that is, the stored history extends beyond its replay
// position.
func (t *turn) isBehind() bool { return len(t.ahead()) > 0 || t.asleep() != nil }

// lateness returns the metadata for a new step or wait. If recorded history remains to be replayed, a deploy has inserted the call. The
// metadata then records where it belongs in the history, and the time that the function saw there.
func (t *turn) lateness() notes {
	if t.isBehind() {
		return notes{Late: t.place, Now: t.report.Now}
	}
	return notes{}
}

// sleepBegins returns when a sleep is assumed to have started, for comparing it with recorded sleeps. That is the time that the workflow
// function sees or, directly after a step that a deploy inserted, the time when that step really ran.
func (t *turn) sleepBegins() time.Time {
	at, found := t.find(t.report.At)
	if found && t.outcomes[at].step != "" {
		ranAt := timeOf(&t.outcomes[at].Event)
		if ranAt.After(t.report.Now) {
			return ranAt
		}
	}
	return t.report.Now
}

// lagOf returns how much to postpone a deadline that the workflow computed as "now plus a duration".
//
// Steps and waits that a deploy inserted do not advance the workflow's clock, because a different time could send the replay down
// another branch than the recorded one. They still take real time, so the clock lags afterwards. A deadline computed from that clock
// would be too early by this lag. The worker states in NowAt from which reading of the clock it computed the deadline. NowAt is 0 for an
// absolute deadline, which therefore has no lag.
func (t *turn) lagOf(q *question) time.Duration {
	if !q.isRound() {
		return 0
	}
	return t.afterLate(t.report.Now, t.report.NowAt).Sub(t.report.Now)
}

// afterLate returns the time at which the steps and waits that a deploy inserted just before the current call had all finished, or begins
// if that is later. It considers only those that the function has replayed, up to log position through.
func (t *turn) afterLate(begins time.Time, through uint64) time.Time {
	for _, o := range t.outcomes {
		precedes := o.Late == t.place && o.Position <= through && !t.isLeft(o)
		if precedes && t.endOf(o).After(begins) {
			begins = t.endOf(o)
		}
	}
	return begins
}

// endOf returns when the step or wait o finished: the time of the awaited event, of the deadline, or else of the stored result. It returns
// zero for a wait that timed out after a duration, because the workflow's clock already includes that duration.
func (t *turn) endOf(o *outcome) time.Time {
	in := t.heardAt(o.Heard)
	if in != nil {
		return time.Unix(0, in.time).UTC()
	}
	stored := timeOf(&o.Event)
	mayHaveMoved := o.Offset > 0 && (len(o.For) > 0 || o.notes.Row != nil) // lagOf may have postponed the deadline beyond the stored date
	deadline := limitOf(&o.notes).date
	timedOut := o.step == "" && o.wasUp()
	if timedOut && !mayHaveMoved && deadline.Before(stored) {
		return deadline
	}
	return stored
}

const advice = "Outside of steps it must not depend on the time, on chance or on settings that change: make these the result of a step"

// keepsWay parks a nondeterministic workflow. It is called when a replay does something new instead of reaching the wait at which the
// workflow is suspended. Either a deploy has changed the code, or the function is nondeterministic. A worker's code does not change
// while it runs, so if this worker stored the wait, a deploy cannot be the cause.
func (t *turn) keepsWay() error {
	w := t.sleeps
	if w != nil && w.wait.Worker == t.report.Worker && !w.passed {
		return park("the function took another way than before: it doesn't come to the wait for %q again. %s", w.For, advice)
	}
	return nil
}

// checkPath is called before a new step, an end or a restart. It returns an error if the function may have left its recorded path.
func (t *turn) checkPath() error {
	if err := t.checkBranch(nil); err != nil {
		return err
	}
	return t.keepsWay()
}

// undoing returns a stored result of a compensation that this run has not replayed, or nil. If there is one, rollback has begun.
func (t *turn) undoing() *outcome {
	at := slices.IndexFunc(t.left, func(o *outcome) bool { return o.Undoes })
	if at >= 0 {
		return t.left[at]
	}
	return nil
}

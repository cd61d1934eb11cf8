package process

import (
	"cmp"
	"slices"
	"time"

	"cairn/client/api"
)

// After a deploy, a workflow function may reach steps and waits that differ from its stored history. This file
// determines its replay position (turn.place): the position of the last outcome it has replayed.

// locate computes the unreplayed outcomes (t.left) and the replay position (t.place) from the report.
func (t *turn) locate() {
	for _, position := range slices.Compact(slices.Sorted(slices.Values(t.report.Left))) {
		if at, found := t.find(position); found {
			t.left = append(t.left, t.outcomes[at])
		}
	}
	t.place = t.begun.Position
	at, found := t.find(t.report.At)
	switch {
	case !found:
	case !t.outcomes[at].late:
		t.place = t.report.At
	case t.outcomes[at].Late > 0:
		t.place = t.outcomes[at].Late
	default: // workers from earlier releases did not record the replay position
		for _, o := range t.outcomes {
			if !o.late && !t.isLeft(o) {
				t.place = o.Position
			}
		}
	}
}

func byPosition(o *outcome, position uint64) int { return cmp.Compare(o.Position, position) }

func (t *turn) find(position uint64) (int, bool) {
	return slices.BinarySearchFunc(t.outcomes, position, byPosition)
}

func (t *turn) isLeft(o *outcome) bool {
	_, found := slices.BinarySearchFunc(t.left, o.Position, byPosition)
	return found
}

// ahead returns the unreplayed outcomes after the replay position. It excludes compensations, and outcomes that another
// application version inserted at an earlier replay position.
func (t *turn) ahead() (all []*outcome) {
	for _, o := range t.left {
		lateAtEarlierPlace := o.Late > 0 && o.Late < t.place
		if o.Position > t.place && !o.Undoes && !lateAtEarlierPlace {
			all = append(all, o)
		}
	}
	return all
}

// firmPlace returns the replay position as it was before a wait inserted by a deploy advanced it. A function that stops
// right after that wait may have skipped the outcomes in between.
func (t *turn) firmPlace() uint64 {
	if at, found := t.find(t.place); found {
		return cmp.Or(t.outcomes[at].From, t.place)
	}
	return t.place
}

// asleep returns the wait at which the workflow is suspended, or nil if there is none or the function has passed it.
func (t *turn) asleep() *waiting {
	if p := t.pending; p != nil && !p.passed && p.Position > t.place {
		return p
	}
	return nil
}

// isBehind reports whether the function is still replaying, that is, the stored history extends beyond its replay
// position.
func (t *turn) isBehind() bool { return len(t.ahead()) > 0 || t.asleep() != nil }

// lateness returns the metadata for a new step or wait. If the function is still replaying, the metadata preserves its
// replay position and workflow time.
func (t *turn) lateness() notes {
	if t.isBehind() {
		return notes{Late: t.place, Now: t.report.Now}
	}
	return notes{}
}

// sleepBegins returns the start time with which a sleep is matched to the history. If the sleep follows an inserted
// step, that is the time when the step actually ran.
func (t *turn) sleepBegins() time.Time {
	if at, found := t.find(t.report.At); found && t.outcomes[at].step != "" {
		if done := timeOf(&t.outcomes[at].Event); done.After(t.report.Now) {
			return done
		}
	}
	return t.report.Now
}

// lagOf returns how far workflow time was behind when the function computed q's deadline from it. Inserted steps and
// waits must not advance workflow time, because the replay could then take another branch than the recorded one. The
// deadline moves instead.
func (t *turn) lagOf(q *question) time.Duration {
	if !q.isRound() {
		return 0
	}
	return t.afterLate(t.report.Now, t.report.NowAt).Sub(t.report.Now)
}

// afterLate returns when the last of the steps and waits that a deploy inserted at the replay position ended, or begins if
// that is later. It considers only replayed outcomes up to position through.
func (t *turn) afterLate(begins time.Time, through uint64) time.Time {
	for _, o := range t.outcomes {
		precedes := o.Late == t.place && o.Position <= through && !t.isLeft(o)
		if precedes && t.endOf(o).After(begins) {
			begins = t.endOf(o)
		}
	}
	return begins
}

// endOf returns the earliest time at which o is known to have ended. It returns zero if a duration elapsed, because
// workflow time already includes that.
func (t *turn) endOf(o *outcome) time.Time {
	if in := t.heardAt(o.Heard); in != nil {
		return time.Unix(0, in.time).UTC()
	}
	stored := timeOf(&o.Event)
	mayHaveMoved := o.Offset > 0 && (len(o.For) > 0 || o.notes.Row != nil) // see lagOf; workflow time includes a sleep's deadline
	if date := limitOf(&o.notes).date; o.step == "" && o.wasUp() && !mayHaveMoved && date.Before(stored) {
		return date
	}
	return stored
}

const advice = "Outside of steps it must not depend on the time, on chance or on settings that change: make these the result of a step"

// keepsWay detects nondeterminism. It is called before any new action other than the wait at which the workflow is
// suspended. If the same worker stored that wait, the code cannot have changed, so the function should have reached the
// wait again.
func (t *turn) keepsWay() error {
	if w := t.sleeps; w != nil && w.wait.Worker == t.report.Worker && !w.passed {
		return park("the function took another way than before: it doesn't come to the wait for %q again. %s", w.For, advice)
	}
	return nil
}

// reach decides whether a versioned code change ("from now on") applies from this call onwards, and records it if so.
func (t *turn) reach(c *api.ProcessChange) (api.ProcessReply, error) {
	reply := api.ProcessReply{Changes: t.inForce()}
	if _, known := t.changes[c.Name]; known || t.isBehind() || t.undoing() != nil {
		return reply, nil
	}
	reply.Changes[c.Name] = c.N
	_, err := t.mustStore(false, t.event(TypeReached, "", c, notes{}))
	return reply, err
}

// undoing returns the outcome of a compensation that the function has not replayed, or nil.
func (t *turn) undoing() *outcome {
	if at := slices.IndexFunc(t.left, func(o *outcome) bool { return o.Undoes }); at >= 0 {
		return t.left[at]
	}
	return nil
}

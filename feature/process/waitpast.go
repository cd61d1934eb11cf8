package process

import (
	"slices"

	"cairn/client/api"
)

// past returns the stored outcome of q from an earlier run, or nil if there is none.
func (t *turn) past(q *question) (*api.ProcessOutcome, error) {
	o := t.pastFirst(q)
	switch {
	case o != nil:
	case q.isSleep():
		return t.pastSleep(q), nil
	default:
		o = t.pastWait(q)
	}
	if o == nil {
		return nil, nil
	}

	f := t.form(o)
	e := t.returned(o)
	switch {
	case o.wasUp() && !q.given:
		return nil, park("the time of the wait for %q was up, and now the program waits without a limit: give the wait one again, or end the workflow", q.For)
	case o.Heard == 0:
		return &f, nil
	case e == nil:
		return nil, park("the event at position %d, which a wait for %q has returned, was deleted, or group %s no longer has its type", o.Heard, q.For, t.Name)
	case e.Erased:
		return nil, erased(e)
	case t.isAmong(e.Type, q.For...):
		heard, err := t.present(e, q.For...)
		f.Event = heard
		return &f, err
	}
	return nil, t.otherVersion("a wait for %q has returned the %s at position %d, and now it lacks its type", q.For, e.Type, o.Heard)
}

// pastFirst returns the first unreplayed result that fits wait q, even if it precedes the replay position. In a loop, such a result
// could belong to an earlier iteration, so pastFirst accepts it in only two cases:
//   - The result has q's name.
//   - A deploy inserted another wait, and replaying that wait moved the replay position past the result.
func (t *turn) pastFirst(q *question) *outcome {
	at := slices.IndexFunc(t.left, func(o *outcome) bool { return o.step == "" && q.resembles(&o.notes) })
	if at < 0 {
		return nil
	}
	o := t.left[at]
	if q.Name != "" && o.Name == q.Name {
		return o
	}

	jumps := func(added *outcome) bool {
		isBetween := added.From < o.Position && o.Position < added.Position
		return added.From > 0 && isBetween && !t.isLeft(added)
	}
	timeOfAnotherWait := o.wasUp() && !q.is(&o.notes)
	if o.Late == 0 && !timeOfAnotherWait && slices.ContainsFunc(t.outcomes, jumps) {
		return o
	}
	return nil
}

// wasUp reports whether the wait timed out.
func (o *outcome) wasUp() bool { return o.Heard == 0 && o.waitedData.Row == nil }

// pastWait finds the stored outcome of a wait for events or a row. It must not match another wait's timeout, which
// would end q early.
func (t *turn) pastWait(q *question) *outcome {
	fits := func(o *outcome) bool {
		e := t.returned(o)
		hasAwaitedEvent := e != nil && t.isAmong(e.Type, q.For...) && !q.isOther(&o.notes)
		return o.step == "" && (q.resembles(&o.notes) || hasAwaitedEvent)
	}
	suspension := t.asleep()
	sleepsHere := suspension != nil && q.resembles(&suspension.notes)
	ahead := t.ahead()

	for i, o := range ahead {
		if !fits(o) {
			continue
		}
		if o.wasUp() && !q.is(&o.notes) && limitOf(&o.notes).isShorter(q.limit) { // if q matches the following wait, a deploy has removed o's wait
			hasNextOutcome := i+1 < len(ahead) && fits(ahead[i+1]) && q.is(&ahead[i+1].notes)
			sleepsNext := i+1 == len(ahead) && sleepsHere && q.is(&suspension.notes)
			if hasNextOutcome || sleepsNext {
				continue
			}
		}
		return o
	}

	for _, o := range t.left { // a deploy may have reordered the waits
		if !fits(o) || slices.Contains(ahead, o) {
			continue
		}
		mayBeOwnLimit := o.old || o.Limit == q.Limit || q.is(&o.notes)
		if !o.wasUp() || !sleepsHere && mayBeOwnLimit {
			return o
		}
	}
	return nil
}

// pastSleep finds the stored outcome of a sleep. Unnamed sleeps can be distinguished only by duration and by position
// in the history.
func (t *turn) pastSleep(q *question) *api.ProcessOutcome {
	isSleep := func(o *outcome) bool { return o.step == "" && o.Heard == 0 && q.resembles(&o.notes) }
	resultOf := func(o *outcome) *api.ProcessOutcome { return new(t.form(o)) }
	isSame := func(n *notes) bool { return q.resembles(n) && q.is(n) }
	suspension := t.asleep()
	if suspension != nil && suspension.Late == t.place && isSame(&suspension.notes) {
		return nil
	}

	for _, o := range t.left {
		if !isSleep(o) {
			continue
		}
		addedHere := max(o.Late, o.From) == t.place
		mayBeSame := q.is(&o.notes) || !q.isRound()
		if o.old || addedHere && mayBeSame {
			return resultOf(o)
		}
	}

	adjacent := true // no other outcome lies between the replay position and o
	for _, o := range t.ahead() {
		if o.Late > 0 || o.From > 0 {
			continue
		}
		if !isSleep(o) {
			adjacent = false
			continue
		}
		stored := limitOf(&o.notes)
		sleepEnds := t.sleepBegins().Add(q.in)
		switch {
		case q.is(&o.notes):
			return resultOf(o)
		case !adjacent && (q.isRound() || stored.isRound()):
		case stored.isShorter(q.limit) && sleepEnds.After(t.clock):
		case q.isShorter(stored) && !sleepEnds.After(timeOf(&o.Event)):
			return &api.ProcessOutcome{Time: sleepEnds, TimedOut: true}
		default:
			return resultOf(o)
		}
		return nil
	}
	return nil
}

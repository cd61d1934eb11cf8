package process

import (
	"cmp"
	"slices"

	"cairn/client/api"
	"cairn/event"
)

// A release may put a version marker around a change that an earlier release has already deployed. The histories from between the two
// have the new branch, but no marker. The marker returns false, and the function then fails to replay them.
//
// Before such a function does anything new, the node has it replayed in a dry run that assumes the marker to be true. If it then replays
// the whole history, the node adopts the marker: it stores it as true from the first call. A marker is a candidate only until the workflow
// has made progress with it being false, which notes.Declined records.

// maxAssumptions limits the sets of markers that are tried for one worker. It covers all combinations of four.
const maxAssumptions = 15

// undecidedMarkers returns the sorted markers that have returned false in this run, and for which the history records no answer.
func (t *turn) undecidedMarkers() (names []string) {
	for name, calls := range t.report.Markers {
		_, isStored := t.markers[name]
		isUnanswered := calls == 1 && t.report.Reaches != nil && t.report.Reaches.Name == name
		if calls > 0 && !isUnanswered && !isStored && !t.declined[name] {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names
}

// unreplayed returns what strict replay would require before the reported call. resumed is the wait that the call continues, or nil.
func (t *turn) unreplayed(resumed *current) []skipped {
	report := *t.report
	report.Strict = true
	strict := *t
	strict.report = &report
	missing := slices.DeleteFunc(strict.unreached(), func(part skipped) bool { return part.kind == "marker" && !t.isStrict() })
	if resumed == nil || resumed.slept == nil {
		return missing
	}
	return append(without(missing, resumed.slept.since), t.ignoredAnswer(resumed.question, resumed.slept)...)
}

// foundBranch returns the markers with which a dry run has replayed the whole history, if this function has called one of them.
func (t *turn) foundBranch() []string {
	isCalled := func(name string) bool { return t.report.Markers[name] > 0 }
	for _, n := range t.currentDryRuns() {
		if slices.ContainsFunc(n.Replays, isCalled) {
			return n.Replays
		}
	}
	return nil
}

// checkBranch returns an error if the function must be replayed, because it may have taken the wrong branch of a marker. c is the wait
// that it has reached, or nil.
func (t *turn) checkBranch(c *current) error {
	if len(t.undecidedMarkers()) == 0 || len(t.unreplayed(c)) == 0 {
		return nil
	}
	if found := t.foundBranch(); found != nil {
		if t.mayBeInserted(c) {
			return nil
		}
		return t.adopt(found)
	}
	request := openRequest(t.currentDryRuns())
	if request != nil && request.Assumes != nil && t.hasLapsed(request) {
		return t.storeDryRun(dryRunNote{Refutes: request.Assumes}, nil)
	}
	if next := t.nextAssumption(&dryRunNote{Called: t.undecidedMarkers()}); next != nil {
		return t.requestDryRun(dryRunNote{Assumes: next})
	}
	return nil
}

// mayBeInserted reports whether the reported call may be an insertion in the old branch, after which the function still replays the
// history. Without strict replay, that is how a step runs only in the workflows that have passed its place. checkStep then decides.
func (t *turn) mayBeInserted(c *current) bool {
	if t.isStrict() || len(t.ahead()) < len(t.left) {
		return false
	}
	if c != nil {
		return c.slept == nil
	}
	threw := slices.ContainsFunc(t.ownDryRuns(), func(n *dryRunNote) bool { return n.Threw })
	return t.report.Starts != nil && t.mayRequestDryRun() && !threw
}

// nextAssumption returns a set of markers that this worker has not refuted, or nil. Each set extends that of an earlier replay by a marker
// that the replay called, because a function may reach a marker only if another is true. latest describes the current replay.
func (t *turn) nextAssumption(latest *dryRunNote) []string {
	replays := slices.DeleteFunc(t.ownDryRuns(), func(n *dryRunNote) bool { return n.Refutes == nil })
	if len(replays) >= maxAssumptions {
		return nil
	}
	replays = append(replays, latest)
	for _, replay := range replays {
		for _, name := range replay.Called {
			next := append(slices.Clone(replay.Refutes), name)
			slices.Sort(next)
			isRefuted := slices.ContainsFunc(replays, func(n *dryRunNote) bool { return slices.Equal(n.Refutes, next) })
			if !isRefuted && !slices.Contains(replay.Refutes, name) {
				return next
			}
		}
	}
	return nil
}

// followAssumption answers the reports of a dry run that assumes markers. The first call without a stored outcome ends it.
func (t *turn) followAssumption() (none api.ProcessReply, err error) {
	var c *current
	switch r := t.report; {
	case r.Reaches != nil:
		return api.ProcessReply{Changes: t.inForce()}, nil
	case r.Waits != nil:
		var replayed *api.ProcessOutcome
		replayed, c, err = t.match(r.Waits)
		if replayed != nil && err == nil {
			return api.ProcessReply{Outcome: replayed}, nil
		}
		if err != nil && !isLeave(err) {
			return none, err
		}
	}

	assumed := t.dryRun.Assumes
	omitsMarker := slices.ContainsFunc(assumed, func(name string) bool { return t.report.Markers[name] == 0 })
	switch {
	case t.cancelled != nil && t.cancelled.position > t.dryRun.position: // the cancellation has changed what the function must reach
		return none, t.storeDryRun(dryRunNote{}, nil)
	case omitsMarker:
		return none, t.storeDryRun(dryRunNote{Refutes: assumed}, nil)
	case err != nil || len(t.unreplayed(c)) > 0:
		note := dryRunNote{Refutes: assumed, Called: t.undecidedMarkers()}
		note.Assumes = t.nextAssumption(&note)
		return none, t.requestDryRun(note)
	case t.isStrict():
		return none, t.adopt(assumed)
	}
	return none, t.storeDryRun(dryRunNote{Replays: assumed}, nil)
}

// adopt stores markers as true from their first call, and has the function replayed.
func (t *turn) adopt(names []string) error {
	meta := notes{Adopted: true}
	if len(t.started) > 0 { // an operator may withdraw that step, and the marker is then the only record of the branch
		meta = notes{Required: t.isStrict()}
	}
	var events []event.Event
	for _, name := range names {
		events = append(events, t.event(TypeReached, "", api.ProcessChange{Name: name}, meta))
	}
	_, err := t.mustStore(extras{}, events...)
	return cmp.Or(err, retry(0, "the workflow's history has the new branch of a version marker"))
}

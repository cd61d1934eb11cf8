package process

import (
	"maps"
	"slices"

	"cairn/client/api"
)

// marker is a decoded Reached event, which records that a version marker (FromNowOn) has returned true. It is never withdrawn, because
// the step after it may have had its effect without storing anything.
type marker struct {
	position  uint64
	firstCall uint32 // the number of the first call that returns true
	required  bool   // see notes.Required
	adopted   bool   // see notes.Adopted
}

// inForce returns the first call that returns true, for each marker that is stored, or that a dry run assumes.
func (t *turn) inForce() map[string]uint32 {
	calls := map[string]uint32{}
	if t.dryRun != nil {
		for _, name := range t.dryRun.Assumes {
			calls[name] = 0
		}
	}
	for name, m := range t.markers {
		calls[name] = m.firstCall
	}
	return calls
}

// reach handles a version marker, which enables new code only once the recorded history is replayed. It stores that point.
func (t *turn) reach(c *api.ProcessChange) (api.ProcessReply, error) {
	reply := api.ProcessReply{Changes: t.inForce()}
	_, isStored := t.markers[c.Name]
	isReplaying := t.isBehind() || t.precedesStartedStep() || t.isStrict() && len(t.unreached()) > 0
	if isStored || isReplaying || t.undoing() != nil {
		return reply, nil
	}
	if err := t.checkBranch(nil); err != nil {
		return api.ProcessReply{}, err
	}
	reply.Changes[c.Name] = c.N
	meta := notes{Required: t.isStrict() && t.report.Markers != nil}
	_, err := t.mustStore(extras{}, t.event(TypeReached, "", c, meta))
	return reply, err
}

// precedesStartedStep reports whether a step after the replay position may have had its effect.
func (t *turn) precedesStartedStep() bool {
	for _, s := range t.started {
		if !s.Doubt && s.Position > t.place {
			return true
		}
	}
	return false
}

// unreachedMarkers returns what the function must reach because of the stored markers that have not returned true in this run. Strict
// replay requires those markers. Otherwise the code may have dropped one together with its old branch, so the steps after it suffice.
func (t *turn) unreachedMarkers() (all []skipped) {
	for _, name := range slices.Sorted(maps.Keys(t.markers)) {
		m := t.markers[name]
		part := skipped{position: m.position, kind: "marker", name: name}
		mayBeOwn := t.report.Markers == nil && !m.required // workers before release 0.9 report none
		switch {
		case t.report.Markers[name] > m.firstCall, m.adopted, t.isRemoved(part):
		case !t.isStrict():
			all = append(all, t.stepsAfter(part)...)
		case !mayBeOwn && !t.cancelsBeforeEffect(m):
			all = append(all, part)
		}
	}
	return slices.DeleteFunc(all, t.isRemoved)
}

// stepsAfter returns the unreached steps that were recorded after a marker, once the function has passed the marker's place. A worker
// that reports no markers may have called this one, so it needs only a step that directly follows it.
func (t *turn) stepsAfter(m skipped) (all []skipped) {
	ahead := t.ahead()
	if t.report.Fails != nil || len(ahead) > 0 && ahead[0].Position < m.position { // a failure needs only the compensations
		return nil
	}
	add := func(position uint64, step string) {
		isReported := t.report.Starts != nil && t.isAmong(step, t.report.Starts.Type)
		if position > m.position && !isReported {
			all = append(all, skipped{position: position, kind: "step", name: step, marker: m.name})
		}
	}

	first, _ := t.find(m.position)
	later := t.outcomes[first:]
	if t.report.Markers == nil {
		later = later[:min(len(later), 1)]
	}
	for _, o := range later {
		if o.step != "" && !o.Undoes && t.isLeft(o) {
			add(o.Position, o.step)
		}
	}
	if t.report.Markers != nil || len(later) == 0 {
		for _, s := range t.started {
			if !s.Doubt && !s.Undoes {
				add(s.Position, s.step)
			}
		}
	}
	next, _ := t.find(t.attempted.position)
	if !slices.ContainsFunc(t.outcomes[next:], func(o *outcome) bool { return o.step != "" }) {
		add(t.attempted.position, t.attempted.name)
	}
	return all
}

// noteAttempt records an ordinary step that directly follows a marker, unless the workflow is strict. If the worker crashes, nothing else
// shows whether code without the marker takes the same branch. A Woken event holds the note, so that the workflow's stream is unchanged.
func (t *turn) noteAttempt(s *api.ProcessStep) error {
	followsMarker := slices.ContainsFunc(slices.Collect(maps.Values(t.markers)), func(m marker) bool { return m.position == t.last && !m.adopted })
	isNoted := t.attempted.position > t.last && t.attempted.name == s.Type
	if !followsMarker || isNoted || t.isStrict() || s.Decides || s.Undoes {
		return nil
	}
	woken := t.Woken(t.tag, "")
	woken.Meta = encode(notes{Attempts: s.Type})
	_, err := t.mustStore(extras{}, woken)
	return err
}

// cancelsBeforeEffect reports whether the function fails because of a cancellation, and the workflow has only waited since m.
func (t *turn) cancelsBeforeEffect(m marker) bool {
	isLaterStep := func(o *outcome) bool { return o.step != "" && !o.Undoes && o.Position > m.position }
	isSuspended := t.pending != nil && t.pending.Position > m.position
	return t.cancelled != nil && t.report.Fails != nil && isSuspended && !slices.ContainsFunc(t.outcomes, isLaterStep)
}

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

// unreachedMarkers returns the stored markers that have not returned true in this run, if replay is strict. Otherwise the code
// may have dropped one deliberately, which its reports cannot distinguish from a rollback.
func (t *turn) unreachedMarkers() (all []skipped) {
	if !t.isStrict() {
		return nil
	}
	for _, name := range slices.Sorted(maps.Keys(t.markers)) {
		m := t.markers[name]
		isReached := t.report.Markers[name] > m.firstCall
		mayBeOwn := t.report.Markers == nil && !m.required // workers before release 0.9 report none
		if !isReached && !m.adopted && !mayBeOwn && !t.cancelsBeforeEffect(m) {
			all = append(all, skipped{position: m.position, kind: "marker", name: name})
		}
	}
	return slices.DeleteFunc(all, t.isRemoved)
}

// cancelsBeforeEffect reports whether the function fails because of a cancellation, and the workflow has only waited since m.
func (t *turn) cancelsBeforeEffect(m marker) bool {
	isLaterStep := func(o *outcome) bool { return o.step != "" && !o.Undoes && o.Position > m.position }
	isSuspended := t.pending != nil && t.pending.Position > m.position
	return t.cancelled != nil && t.report.Fails != nil && isSuspended && !slices.ContainsFunc(t.outcomes, isLaterStep)
}

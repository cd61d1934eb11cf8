package removal

import (
	"context"
	"slices"

	"cairn/event"
	"cairn/fsm"
)

// RecordedErasure is what earlier attempts have committed under one erasure ID.
type RecordedErasure struct {
	first     *event.PayloadsErased
	last      uint64   // position of the erasure's last event; a large erasure takes several
	positions []uint64 // positions of all events that it erased
}

// Recorded returns the erasure with this ID, or nil if there is none.
func (planner *Planner) Recorded(id string) (*RecordedErasure, error) {
	erasures := planner.m.Erasures() // read before opening the view, so that the view contains all events of these erasures
	v := planner.m.View(0)
	defer v.Close()

	var recorded *RecordedErasure
	for part := range erasures.Parts(0) {
		if part.ID != id {
			continue
		}
		body, err := readErasure(v, part.Position)
		if err != nil {
			return nil, err
		}
		if recorded == nil {
			recorded = &RecordedErasure{first: body}
		}
		recorded.last = part.Position
		recorded.positions = append(recorded.positions, body.Positions...)
	}
	if recorded != nil {
		slices.Sort(recorded.positions)
	}
	return recorded, nil
}

func readErasure(v *fsm.View, position uint64) (*event.PayloadsErased, error) {
	e, err := v.Event(position)
	if err != nil {
		return nil, err
	}
	return event.DecodeErasure(&e)
}

// repeated returns the IDs of up to leftNames erasures that may have erased t's row, newest first. It relies on the reason,
// because nodes must not store the row's key: even a hash would let anyone test guesses.
func (planner *Planner) repeated(t *EraseTarget, reason string) (ids []string, err error) {
	parts := slices.Collect(planner.m.Erasures().Parts(0)) // read first, so that the view contains every part
	v := planner.m.View(0)
	defer v.Close()
	for i := len(parts) - 1; i >= 0 && len(ids) < leftNames; i-- {
		e, err := readErasure(v, parts[i].Position)
		if err != nil {
			return nil, err
		}
		if e.Reason == reason && t.hasNamesOf(e) && slices.Contains(e.Projections, t.Projection) {
			ids = addName(ids, e.Erasure)
		}
	}
	return ids, nil
}

// IsResumedBy reports whether a request with this plan and reason can be a retry of r. The log records the selected
// streams and tags, but neither the row nor the requested positions, so those are compared by their events. A row
// without events looks like the erased one, and only a different reason distinguishes it.
func (r *RecordedErasure) IsResumedBy(p *ErasePlan, reason string) bool {
	if !p.asked.hasNamesOf(r.first) {
		return false
	}
	if p.asked.Row != "" && reason != r.first.Reason {
		return false
	}
	if len(p.Positions) >= event.MaxErased { // r may have been interrupted between batches, which leaves at least one full batch
		return true
	}
	requested := slices.Concat(p.asked.Positions, p.ofRow)
	return !slices.ContainsFunc(requested, func(position uint64) bool {
		_, remains := slices.BinarySearch(p.Positions, position)
		_, recorded := slices.BinarySearch(r.positions, position) // a concurrent attempt may have committed since p was made
		meanwhile := r.first.Through < position && position < r.last
		return remains && !recorded && !meanwhile
	})
}

// hasNamesOf reports whether t selects the same streams and tags as a recorded erasure.
func (t *EraseTarget) hasNamesOf(e *event.PayloadsErased) bool {
	return t.StreamPrefix == e.StreamPrefix && sameNames(t.Streams, e.Stream, e.Streams) && sameNames(t.Tags, e.Tag, e.Tags)
}

// sameNames reports whether asked is the same set as a recorded singular field and its plural counterpart.
func sameNames(asked []string, one string, more []string) bool {
	set := func(names []string) []string { return slices.Compact(slices.Sorted(slices.Values(names))) }
	return slices.Equal(set(asked), set(AskedFor(one, more)))
}

// PlanAgain returns a plan, for reporting only, that covers both erasure r and its retry p, and lists the streams that are erased whole. It
// selects the erased events by position, because they can no longer be found through their projection row.
func (planner *Planner) PlanAgain(ctx context.Context, r *RecordedErasure, p *ErasePlan) (plan ErasePlan, whole []string, err error) {
	target := p.asked
	target.erased = slices.Concat(r.positions, p.Positions)
	target.Processes = false
	plan, err = planner.PlanErasure(ctx, target)
	if err != nil || !target.WholeStreams {
		return plan, nil, err
	}
	whole = plan.WholeStreams()
	target.WholeStreams = false // the retry did not erase later events of those streams, so FindLeft must report them
	plan, err = planner.PlanErasure(ctx, target)
	return plan, whole, err
}

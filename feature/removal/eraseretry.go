package removal

import (
	"context"
	"slices"

	"cairn/event"
)

// RecordedErasure is what earlier attempts have committed under one erasure ID.
type RecordedErasure struct {
	first     *event.PayloadsErased
	last      uint64   // position of the last part
	positions []uint64 // erased by all parts
}

// Recorded returns the erasure with this ID, or nil if there is none.
func (planner *Planner) Recorded(id string) (*RecordedErasure, error) {
	erasures := planner.m.Erasures() // read first, so that the view contains every part
	v := planner.m.View(0)
	defer v.Close()
	var r *RecordedErasure
	for part := range erasures.Parts(0) {
		if part.ID != id {
			continue
		}
		e, err := v.Event(part.Position)
		if err != nil {
			return nil, err
		}
		body, err := event.DecodeErasure(&e)
		if err != nil {
			return nil, err
		}
		if r == nil {
			r = &RecordedErasure{first: body}
		}
		r.last, r.positions = part.Position, append(r.positions, body.Positions...)
	}
	if r != nil {
		slices.Sort(r.positions)
	}
	return r, nil
}

// IsResumedBy reports whether a request with this plan and reason can be a retry of r. The log records the selected
// streams and tags, but neither the row nor the requested positions, so those are compared by their events. A row
// without events looks like the erased one, and only a different reason distinguishes it.
func (r *RecordedErasure) IsResumedBy(p *ErasePlan, reason string) bool {
	if !sameNames(p.asked.Streams, r.first.Stream, r.first.Streams) || !sameNames(p.asked.Tags, r.first.Tag, r.first.Tags) {
		return false
	}
	if p.asked.Row != "" && reason != r.first.Reason {
		return false
	}
	if len(p.Positions) >= event.MaxErased { // an attempt that is interrupted between parts leaves at least one full part
		return true
	}
	return !slices.ContainsFunc(slices.Concat(p.asked.Positions, p.ofRow), func(position uint64) bool {
		_, remains := slices.BinarySearch(p.Positions, position)
		_, recorded := slices.BinarySearch(r.positions, position) // a concurrent attempt may have committed since p was made
		meanwhile := r.first.Through < position && position < r.last
		return remains && !recorded && !meanwhile
	})
}

// sameNames reports whether asked is the same set as a recorded singular field and its plural counterpart.
func sameNames(asked []string, one string, more []string) bool {
	if one != "" {
		more = append([]string{one}, more...)
	}
	set := func(names []string) []string { return slices.Compact(slices.Sorted(slices.Values(names))) }
	return slices.Equal(set(asked), set(more))
}

// PlanAgain returns a plan that describes the result of r and its retry p, and the streams that WholeStreams covers. It
// starts from the erased events, because an erased row no longer leads to them. The plan must not be executed.
func (planner *Planner) PlanAgain(ctx context.Context, r *RecordedErasure, p *ErasePlan) (plan ErasePlan, whole []string, err error) {
	target := p.asked
	target.erased, target.Processes = slices.Concat(r.positions, p.Positions), false
	if plan, err = planner.PlanErasure(ctx, target); err != nil || !target.WholeStreams {
		return plan, nil, err
	}
	whole = plan.WholeStreams()
	target.WholeStreams = false // the retry did not erase later events of those streams, so FindLeft must report them
	plan, err = planner.PlanErasure(ctx, target)
	return plan, whole, err
}

package removal

import (
	"context"
	"slices"

	"cairn/event"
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

// IsResumedBy reports whether a request with plan p and this reason can be a retry of erasure r. Streams and tags are compared with those
// in the log. The log records neither row keys nor requested positions, so r must have erased the events that these select. Any empty row
// passes that test, so a request for a row must also have the same reason.
func (r *RecordedErasure) IsResumedBy(p *ErasePlan, reason string) bool {
	if !sameNames(p.asked.Streams, r.first.Stream, r.first.Streams) || !sameNames(p.asked.Tags, r.first.Tag, r.first.Tags) {
		return false
	}
	if p.asked.Row != "" && reason != r.first.Reason {
		return false
	}
	if len(p.Positions) >= event.MaxErased { // r may have been interrupted between batches, which leaves at least one full batch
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

// PlanAgain returns a plan, for reporting only, that covers both erasure r and its retry p, and lists the streams that are erased whole. It
// selects the erased events by position, because they can no longer be found through their projection row.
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

package removal

import (
	"context"
	"slices"

	"cairn/event"
	"cairn/fsm"
)

// RecordedErasure is what earlier attempts have committed under one erasure ID. A large erasure takes several system
// events, which are called its parts.
type RecordedErasure struct {
	firstPart        *event.PayloadsErased
	lastPartPosition uint64
	erasedPositions  []uint64 // positions of all events that it erased
}

// FindRecordedErasure returns the erasure with this ID, or nil if there is none.
func (planner *Planner) FindRecordedErasure(id string) (*RecordedErasure, error) {
	erasures := planner.machine.Erasures() // read before opening the view, so that the view contains all events of these erasures
	v := planner.machine.View(0)
	defer v.Close()

	var recorded *RecordedErasure
	for part := range erasures.PartsAfter(0) {
		if part.ID != id {
			continue
		}
		body, err := readErasure(v, part.Position)
		if err != nil {
			return nil, err
		}
		if recorded == nil {
			recorded = &RecordedErasure{firstPart: body}
		}
		recorded.lastPartPosition = part.Position
		recorded.erasedPositions = append(recorded.erasedPositions, body.Positions...)
	}
	if recorded != nil {
		slices.Sort(recorded.erasedPositions)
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

// findErasuresOfRow returns the IDs of up to maxResidueNames erasures that may have erased target's row, newest first. It
// relies on the reason, because nodes must not store the row's key: even a hash would let anyone test guesses.
func (planner *Planner) findErasuresOfRow(target *EraseTarget, reason string) (ids []string, err error) {
	parts := slices.Collect(planner.machine.Erasures().PartsAfter(0)) // read first, so that the view contains every part
	v := planner.machine.View(0)
	defer v.Close()
	for i := len(parts) - 1; i >= 0 && len(ids) < maxResidueNames; i-- {
		e, err := readErasure(v, parts[i].Position)
		if err != nil {
			return nil, err
		}
		if e.Reason == reason && target.selectsSameNames(e) && slices.Contains(e.Projections, target.Projection) {
			ids = addName(ids, e.Erasure)
		}
	}
	return ids, nil
}

// IsResumedBy reports whether a request with this plan and reason can be a retry of r. The log records the selected
// streams and tags, but neither the row nor the requested positions, so those are compared by their events. A row
// without events looks like the erased one, and only a different reason distinguishes it.
func (r *RecordedErasure) IsResumedBy(plan *ErasePlan, reason string) bool {
	if !plan.requestedTarget.selectsSameNames(r.firstPart) {
		return false
	}
	if plan.requestedTarget.Row != "" && reason != r.firstPart.Reason {
		return false
	}
	// The earlier attempt may have been interrupted between its parts, which leaves at least one full part to erase.
	if len(plan.Positions) >= event.MaxErased {
		return true
	}
	// Otherwise the earlier attempt has finished. The request is a different one if it asks for an event that is still not
	// erased, unless that event was appended while the earlier attempt ran.
	requested := slices.Concat(plan.requestedTarget.Positions, plan.rowPositions)
	return !slices.ContainsFunc(requested, func(position uint64) bool {
		_, remains := slices.BinarySearch(plan.Positions, position)
		_, recorded := slices.BinarySearch(r.erasedPositions, position) // a concurrent attempt may have committed since plan was made
		appendedDuringErasure := r.firstPart.Through < position && position < r.lastPartPosition
		return remains && !recorded && !appendedDuringErasure
	})
}

// PlanForReport returns a plan that covers both a recorded erasure and its retry, and lists the streams that are erased
// whole. The plan is only for reporting. It selects the erased events by position, because they can no longer be found
// through their projection row.
func (planner *Planner) PlanForReport(
	ctx context.Context, recorded *RecordedErasure, retry *ErasePlan,
) (plan ErasePlan, wholeStreams []string, err error) {
	target := retry.requestedTarget
	target.alreadyErasedPositions = slices.Concat(recorded.erasedPositions, retry.Positions)
	target.IncludeWorkflows = false
	plan, err = planner.PlanErasure(ctx, target)
	if err != nil || !target.WholeStreams {
		return plan, nil, err
	}
	wholeStreams = plan.WholeStreams()
	target.WholeStreams = false // the retry did not erase later events of those streams, so FindResidue must report them
	plan, err = planner.PlanErasure(ctx, target)
	return plan, wholeStreams, err
}

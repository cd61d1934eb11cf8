package removals

import (
	"context"

	"cairn/client/api"
	"cairn/feature/removal"
	"cairn/httpapi/request"
)

// resumed returns the erasure that a request with this ID resumes, or nil if the ID is new. It rejects a request that
// reuses the idempotency key of another one.
func (s *Service) resumed(id, reason string, p *removal.ErasePlan) (*removal.RecordedErasure, error) {
	earlier, err := s.Planner.Recorded(id)
	if earlier != nil && !earlier.IsResumedBy(p, reason) {
		return nil, request.Problemf(api.CodeIDReused,
			"this Idempotency-Key belongs to erasure %s, which selected other events or had another reason: this request erased nothing; use a new key", id)
	}
	return earlier, err
}

// addRemaining records in e the unfinished workflows and the related data that remain after p. earlier is the erasure
// that r resumed, or nil.
func (s *Service) addRemaining(ctx context.Context, e *api.Erasure, r *api.ErasureRequest, p *removal.ErasePlan, earlier *removal.RecordedErasure) error {
	if earlier != nil && r.Row != "" {
		again, whole, err := s.Planner.PlanAgain(ctx, earlier, p)
		if err != nil {
			return err
		}
		p, e.Whole = &again, whole
		if e.Processes == nil {
			e.Processes = named(p.Continuing(nil))
		}
	}
	// Clients verify an erasure by row from this response, so a count of zero distinguishes it from an older node's.
	if unfinished := p.Unfinished(); len(unfinished) > 0 || r.Row != "" {
		e.Started = namedStarted(unfinished)
	}
	left, err := s.Planner.FindLeft(ctx, p) // the lists are only advice, so an error just marks them as incomplete
	e.Mixed, e.Related, e.Tagged, e.MoreLeft = left.Mixed, left.Related, left.Tagged, left.More || err != nil
	return nil
}

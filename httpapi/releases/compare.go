package releases

import (
	"context"
	"net/http"

	"cairn/client/api"
	"cairn/feature/rows"
	"cairn/feature/rows/trial"
	"cairn/fsm/projection"
	"cairn/httpapi/projections"
	"cairn/httpapi/request"
)

// compare handles POST /v1/releases/compare.
func (s *Service) compare(x *request.Exchange) error {
	release, err := readAtomicRelease(x)
	if err != nil {
		return err
	}
	done, err := s.comparisons.take(x)
	if err != nil {
		return err
	}
	defer done()
	if err := s.AwaitCurrent(x.Within(request.DefaultTimeout)); err != nil {
		return err
	}
	x.LiftDeadline()

	base, err := trial.NewSandbox(s.Reads)
	if err != nil {
		return err
	}
	draft, err := projections.NewDraft(x, base, release)
	if err != nil {
		return err
	}
	if err := draft.Assemble(); err != nil {
		return err
	}
	result, err := s.compareDraft(x, draft.Draft)
	if err != nil {
		return err
	}
	x.SetPosition(s.Applied())
	return x.AnswerJSON(http.StatusOK, &result)
}

func (s *Service) compareDraft(x *request.Exchange, draft *trial.Draft) (result api.ReleaseComparison, err error) {
	ctx, cancel := context.WithCancel(x.Request.Context())
	defer cancel()
	defer context.AfterFunc(s.Ending, cancel)()
	var changed []*projection.Generation
	for _, next := range draft.Builds() {
		current := s.Reads.Catalog()
		live, _ := current.Find(next.Name)
		switch {
		case live == nil: // only guards give a first definition an effect, because its stopped rows then reject appends
			isDefined := draft.Catalog().Staged().Release.Defines(next.Name)
			if !isDefined || !next.Guarding() || !rows.MayRead(draft.Catalog(), x.Caller, next.Name) {
				continue
			}
		case !rows.MayRead(current, x.Caller, next.Name):
			continue
		case next.Origin() == live.Origin(): // it keeps the live rows, so a change of guards need not wait for a replay
			continue
		}
		// This keeps new rules from revealing deleted fields that are still on the disk.
		fault, err := new(rows.RetainedCheck).Fault(ctx, s.Reads, draft.Catalog(), next)
		if err != nil {
			return result, err
		}
		if fault != "" {
			return result, request.Problemf(api.CodeDropsDeleted, "%s", fault)
		}
		changed = append(changed, next)
	}
	result.Projections, err = s.Rows.Compare(ctx, draft.Catalog(), changed, rows.PreviewBytes)
	return result, err
}

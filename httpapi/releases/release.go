package releases

import (
	"net/http"

	"cairn/client/api"
	"cairn/feature/rows"
	"cairn/fsm/projection"
	"cairn/httpapi/projections"
	"cairn/httpapi/request"
)

// stage handles POST /v1/releases.
func (s *Service) stage(x *request.Exchange) error {
	release, err := readAtomicRelease(x)
	if err != nil {
		return err
	}
	done, err := s.trials.take(x)
	if err != nil {
		return err
	}
	defer done()
	x.LiftDeadline()
	id, err := projections.Stage(x, release)
	if err != nil {
		return err
	}
	x.NoteResult(id)
	return s.answerStaged(x, id)
}

// repeatStage responds to a repeated call with the current status of its release.
func (s *Service) repeatStage(x *request.Exchange, earlier request.Earlier) error {
	return s.answerStaged(x, earlier.Result)
}

// answerStaged responds with the status of a release. id is 0 if the cluster already had all of its definitions.
func (s *Service) answerStaged(x *request.Exchange, id uint64) error {
	x.SetPosition(s.Applied())
	if id == 0 {
		return x.AnswerJSON(http.StatusOK, &api.ReleaseStatus{State: api.StateLive})
	}
	return x.AnswerJSON(http.StatusAccepted, statusOf(s.Reads.Catalog(), id))
}

// readAtomicRelease reads a release that has only schemas and projections.
func readAtomicRelease(x *request.Exchange) (*api.Release, error) {
	release, err := readRelease(x)
	if err != nil {
		return nil, err
	}
	for i, step := range release.Steps {
		if !isAtomic(step) {
			return nil, request.Problemf(api.CodeInvalidRequest, "steps[%d].kind: must be schema or projection; store other definitions after the release", i)
		}
	}
	return release, nil
}

// isAtomic reports whether a step is of a kind that a release activates at one position.
func isAtomic(step api.ReleaseStep) bool { return step.Kind == "schema" || step.Kind == "projection" }

// statusOf returns the status of a release, or nil if it does not exist.
func statusOf(c *projection.Catalog, id uint64) *api.ReleaseStatus {
	if staged := c.Staged(); staged != nil && staged.ID == id {
		return &api.ReleaseStatus{ID: id, State: api.StateBuilding}
	}
	ended := c.Ended(id)
	if ended == nil {
		return nil
	}
	status := &api.ReleaseStatus{ID: id, State: api.StateLive, Position: ended.Position, Reason: ended.Reason}
	if ended.Abandoned {
		status.State = api.StateAbandoned
	}
	return status
}

// find returns the status of the release in the path. The ID "pending" stands for the release that is being built.
func find(x *request.Exchange, c *projection.Catalog) (*api.ReleaseStatus, error) {
	if text, err := x.PathText("release"); err == nil && text == "pending" {
		if c.Staged() == nil {
			return nil, request.Problemf(api.CodeNotFound, "no release is being built")
		}
		return statusOf(c, c.Staged().ID), nil
	}
	id, err := x.PathNumber("release")
	if err != nil {
		return nil, err
	}
	status := statusOf(c, id)
	if status == nil {
		return nil, request.Problemf(api.CodeNotFound, "there is no release %d", id)
	}
	return status, nil
}

// read handles GET /v1/releases/{release}.
func (s *Service) read(x *request.Exchange) error {
	if _, err := x.AwaitRead(x.Params()); err != nil {
		return err
	}
	status, err := find(x, s.Reads.Catalog())
	if err != nil {
		return err
	}
	return x.AnswerJSON(http.StatusOK, status)
}

// abandon handles DELETE /v1/releases/{release}.
func (s *Service) abandon(x *request.Exchange) error {
	ctx := x.Within(request.AppendTimeout)
	if err := s.AwaitCurrent(ctx); err != nil {
		return err
	}
	catalog := s.Reads.Catalog()
	status, err := find(x, catalog)
	if err != nil {
		return err
	}
	if status.State == api.StateBuilding && !projections.MayAbandon(x, catalog) {
		return x.Access.Lacks("admin", "The release has definitions that the token may not change")
	}
	command, err := rows.AbandonCommand(status.ID, "a client requested it")
	if err != nil {
		return err
	}
	if _, err := s.Commit(ctx, command); err != nil {
		return s.ChangeError(err)
	}
	x.SetPosition(s.Applied())
	return x.AnswerNothing()
}

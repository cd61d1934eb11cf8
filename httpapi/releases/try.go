package releases

import (
	"net/http"
	"slices"
	"time"

	"cairn/client/api"
	"cairn/httpapi/projections"
	"cairn/httpapi/request"
)

// try handles POST /v1/releases/try.
func (s *Service) try(x *request.Exchange) error {
	projections.BeginSimulation(x)
	release, err := readRelease(x)
	if err != nil {
		return err
	}
	if !release.Atomic && (release.StopRows || len(release.DropDeleted) > 0 || release.Edition > 0) {
		return request.Problemf(api.CodeInvalidRequest, "atomic: must be true if stop_rows, drop_deleted or edition is set")
	}

	deadline := time.Now().Add(maxTime)
	endTurn, err := s.trials.take(x)
	if err != nil {
		return err
	}
	defer endTurn()
	if err := s.AwaitCurrent(x.Within(request.DefaultTimeout)); err != nil {
		return err
	}

	sandbox, err := newSandbox(s.Node)
	if err != nil {
		return err
	}
	x.LiftDeadline()
	before := new(*sandbox.state)
	trials, err := s.trySteps(x, sandbox, release, deadline)
	if err != nil {
		return err
	}

	for i, trial := range trials {
		if trial.SchemaTrial != nil && x.Caller.Rights.Admin {
			trial.SchemaTrial.Readers = s.Readers.Of(s.Reads.Catalog().Types(), release.Steps[i].Name)
		}
	}

	performed := release.Steps[:len(trials)]
	if last := len(trials) - 1; last >= 0 && trials[last].Refusal != "" {
		performed = performed[:last] // the caller may lack the permission for it
	}
	groups, err := compareGroups(x.Request.Context(), x.Caller, performed, before, sandbox.state)
	if err != nil {
		return err
	}
	for _, g := range groups {
		if i := slices.IndexFunc(performed, func(step api.ReleaseStep) bool { return isStepOf(step, g.Group) }); i >= 0 {
			trials[i].Abandoned = g.Abandoned
		}
	}
	x.SetPosition(s.Applied())
	return x.AnswerJSON(http.StatusOK, &api.ReleaseTrial{Steps: trials, Groups: groups})
}

// trySteps returns the results up to the first step that is refused, or that finishes after the deadline.
func (s *Service) trySteps(x *request.Exchange, sandbox *sandbox, release *api.Release, deadline time.Time) (trials []api.StepTrial, err error) {
	trials = make([]api.StepTrial, len(release.Steps))
	if release.Atomic && len(trials) > 0 {
		draft, err := projections.NewDraft(x, sandbox.state, release)
		if err != nil {
			return nil, err
		}
		trials = draft.Trials
		err = draft.Check()
		if err == nil {
			err = draft.Activate()
		}
		if err != nil {
			problem := s.ProblemOf(err)
			if problem.Code == api.CodeTooLarge {
				return nil, problem
			}
			return s.refuseLast(trials[:draft.Failed+1], err)
		}
	}

	for i, step := range release.Steps {
		if release.Atomic && isAtomic(step) {
			continue // the draft has covered it
		}
		trials[i], err = sandbox.perform(x, &step)
		if err != nil {
			return s.refuseLast(trials[:i+1], err)
		}
		if trials[i].Refusal != "" || time.Now().After(deadline) || s.Ending.Err() != nil {
			return trials[:i+1], nil
		}
	}
	return trials, nil
}

// refuseLast records cause as the refusal of the last step. It returns an error instead if cause is no fault of that step.
func (s *Service) refuseLast(trials []api.StepTrial, cause error) ([]api.StepTrial, error) {
	p := s.ProblemOf(cause)
	if p.StatusCode() >= http.StatusInternalServerError || p.Code.IsRetryable() || p.Code == api.CodeUnauthenticated {
		return nil, p
	}
	trials[len(trials)-1].Refusal = p.Detail
	return trials, nil
}

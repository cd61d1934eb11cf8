package processes

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"strings"

	"cairn/client/api"
	"cairn/event"
	"cairn/feature/process"
	"cairn/httpapi/request"
)

// command returns the handler for a workflow command such as POST /v1/processes/{name}/cancel.
func (s *Service) command(action string) func(*request.Exchange) error {
	return request.WithName(func(x *request.Exchange, name string) error {
		var c api.ProcessCommand
		if err := readForm(x, request.MaxBody, &c); err != nil {
			return err
		}
		c.ID = cmp.Or(c.ID, x.CallID()) // a retry finds the stored command by its ID
		ctx := request.AsSteps(x.Within(request.AppendTimeout))
		if err := s.AwaitCurrent(ctx); err != nil {
			return err
		}
		log, workflow, err := s.open(ctx, x, name)
		if err != nil {
			return err
		}
		hasEarlierWorkers := false
		if action == api.CommandCancel {
			if hasEarlierWorkers, err = s.workflows.EarlierWorkers(ctx, workflow); err != nil {
				return err
			}
		}
		answer, err := process.Tell(ctx, log, workflow, action, &c)
		if errors.As(err, new(*process.Unfit)) {
			return request.Problemf(api.CodeConditionFailed, "%v", err)
		}
		if refusal, ok := errors.AsType[*process.Refusal](err); ok {
			return refusal.Cause
		}
		if err != nil {
			return s.ChangeError(err)
		}
		if action == api.CommandRerun && !c.CheckNames {
			s.Decisions.Add(1) // the failure no longer needs attention
		}
		if hasEarlierWorkers && !strings.HasSuffix(answer.Done, process.EarlierWarning) {
			answer.Done += process.EarlierWarning
		}
		if action == api.CommandCancel && s.Reads.ClusterVersion() < event.ClusterVersionCancellations {
			answer.Done += ". But the cluster's upgrade is not complete, and older nodes let a workflow continue until its next wait"
		}
		return x.AnswerApplied(http.StatusOK, &answer)
	})
}

// End ends a workflow as POST /v1/processes/{name}/end does, with the same permission checks. ended is false if the
// workflow does not exist or a command with another ID has ended it.
func (s *Service) End(ctx context.Context, x *request.Exchange, name string, c *api.ProcessCommand) (ended bool, err error) {
	log, workflow, err := s.open(ctx, x, name)
	if err != nil {
		return false, err
	}
	answer, err := process.Tell(ctx, log, workflow, api.CommandEnd, c)
	if errors.As(err, new(*process.Unfit)) {
		return false, nil
	}
	if refusal, ok := errors.AsType[*process.Refusal](err); ok {
		return false, request.Problemf(api.CodeConditionFailed, "workflow %s of %s cannot be ended: %v; remove the cause and repeat the request, with a new Idempotency-Key if it had one", c.Process, name, refusal)
	}
	return err == nil && answer.State != api.ProcessEnded, err
}

// open returns a handle on the log that enforces the caller's permissions, and the named workflow's definition.
func (s *Service) open(ctx context.Context, x *request.Exchange, name string) (*nodeLog, *process.Group, error) {
	g, err := s.groups.Worked(ctx, x, name)
	if err != nil {
		return nil, nil, err
	}
	workflow := s.workflows.Of(g)
	if workflow == nil {
		return nil, nil, request.Problemf(api.CodeInvalidRequest, "group %s runs no workflows", name)
	}
	s.countOutcomes(workflow)
	log, err := s.logOf(ctx, x, g)
	return log, workflow, err
}

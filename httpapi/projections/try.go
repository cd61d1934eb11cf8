package projections

import (
	"context"
	"fmt"
	"net/http"
	"time"

	"github.com/go-json-experiment/json"

	"cairn/client/api"
	"cairn/feature/rows/trial"
	"cairn/fsm/projection/schema"
	"cairn/httpapi/request"
)

const (
	pathTry = "/v1/projections/try"

	defaultAttempt = 500 * time.Millisecond
	maxAttempt     = 10 * time.Second
	attemptTurn    = 20 * time.Millisecond // time slice after which a dry run yields to other large reads
	maxAttempts    = 4                     // limit on concurrent dry runs, each of which may use 32 MiB for rows
)

// tryProjection handles POST /v1/projections/try. It runs a definition against existing events without storing
// anything.
func (s *Service) tryProjection(x *request.Exchange) error {
	p := x.Params()
	after, prefix := p.Position("after", 0), p.Bounded("prefix", request.MaxRowKey)
	limit := int(p.Number("limit", request.DefaultLimit, 1, request.MaxRows))
	most := p.Duration("timeout", defaultAttempt, maxAttempt)
	if p.Err != nil {
		return p.Err
	}
	body, err := readDefinition(x)
	if err != nil {
		return err
	}
	defer body.Release()
	if !x.Caller.MayReadAll() {
		if err := checkAttempt(x, body.B); err != nil {
			return err
		}
	}
	at, err := s.AwaitRead(x.Request.Context(), request.ReadOptions{After: after, Timeout: request.DefaultTimeout}, p.Positions)
	if err != nil {
		return err
	}
	x.SetPosition(at)
	ctx := x.Within(request.DefaultTimeout)
	if err := s.attempts.Acquire(ctx, 1); err != nil {
		return request.Problemf(api.CodeOverloaded, "the node has reached its limit of concurrent projection dry runs")
	}
	defer s.attempts.Release(1)
	attempt, err := trial.Begin(s.Reads, body.B, after.N, at)
	if err != nil {
		return err
	}
	if err := s.foldAttempt(x.Request.Context(), attempt, most); err != nil {
		return err
	}
	tried, err := trial.Definition(x.Request.Context(), s.Reads, attempt.Name(), body.B) // also run the check that defining would run, which covers the newest events
	if err != nil {
		return err
	}
	attempt.Unseen = tried.Unseen
	_, refusal := refusalOfDefinition(&tried)
	return s.answerAttempt(x, attempt, refusal, prefix, limit)
}

func (s *Service) answerAttempt(x *request.Exchange, a *trial.Attempt, refusal, prefix string, limit int) error {
	rows, more := a.Rows(prefix, limit, request.PageBytes)
	rest, err := json.Marshal(api.Attempt{
		Trial: trialOf(&a.Result), More: more, Refusal: refusal, Refusals: refusalsOf(&a.Result), Through: a.Through, Complete: a.Complete(),
	})
	if err != nil {
		return fmt.Errorf("encode response: %w", err)
	}
	body := s.Budget.NewBuffer()
	defer body.Release()
	body.B = append(body.B, `{"rows":[`...)
	if err := addRows(body, rows); err != nil {
		return err
	}
	if err := body.Grow(len(rest) + 8); err != nil {
		return err
	}
	rest[0] = ',' // replace the opening brace to merge these fields into the enclosing object
	return x.Answer(http.StatusOK, append(append(body.B, ']'), rest...))
}

// refusalsOf returns the newest existing events that the tested definition's guards would have rejected.
func refusalsOf(t *trial.Result) (list []api.GuardRefusal) {
	for _, e := range t.Refused[max(0, len(t.Refused)-shownFailures):] {
		list = append(list, api.GuardRefusal{Stream: e.Stream, Position: e.Position, Reason: e.Reason})
	}
	return list
}

// foldAttempt advances a dry run for about the given duration, sharing CPU time with other large reads.
func (s *Service) foldAttempt(ctx context.Context, a *trial.Attempt, most time.Duration) error {
	end := time.Now().Add(most)
	for more := true; more; {
		left := time.Until(end)
		if left <= 0 {
			return nil
		}
		err := s.Turns.Run(ctx, func() (err error) {
			more, err = a.Fold(ctx, min(left, attemptTurn))
			return err
		}, func() error { return nil })
		if err != nil {
			return err
		}
	}
	return nil
}

// tryDefinition tests a new projection definition against existing events. Unless force is set, it rejects a definition
// that fails for all of them or whose guards would reject every append.
func (s *Service) tryDefinition(ctx context.Context, x *request.Exchange, name string, body []byte, force bool) (*api.Trial, error) {
	if err := s.AwaitCurrent(ctx); err != nil {
		return nil, err
	}
	t, err := trial.Definition(ctx, s.Reads, name, body)
	if err != nil || t.Tried == 0 && len(t.Examples) == 0 && t.Unseen == 0 {
		return nil, err
	}
	if path, why := refusalOfDefinition(&t); why != "" && !force {
		return nil, &schema.Error{Path: path, Message: why}
	}
	if t.Lost != nil && !x.Caller.Rights.Admin {
		return nil, x.Access.Lacks("admin", "The event at position %d has no key, so the guards could never go live, and schemas and deletions of others "+
			"would wait for them. Give it a key, or null if it belongs to no row", t.Lost.Position)
	}
	return new(trialOf(&t)), nil
}

// refusalOfDefinition returns the field of a definition that is at fault and the reason, or empty strings if the dry
// run passed.
func refusalOfDefinition(t *trial.Result) (path, why string) {
	switch {
	case t.Failed < t.Tried && t.Lost != nil:
		return "key", fmt.Sprintf("the event at position %d has no key that could be computed, so it may belong to any row, "+
			"and the guards would refuse every append that they check: %s. "+
			"Give it a key, or null if it belongs to no row", t.Lost.Position, t.Lost.Reason)
	case t.Guarding && len(t.Examples) > 0:
		return "definition", fmt.Sprintf("it has guards and can't fold this example, so it would refuse all such events: %s. "+
			"With force it is defined anyway", trialOf(t).Examples[0])
	case t.Failed < t.Tried || t.Tried == 0:
		return "", ""
	}
	var texts []string
	for _, f := range trialOf(t).Failures {
		texts = append(texts, rowText(f))
	}
	return "definition", fmt.Sprintf("it fails for every event that it was tried with, %d of them: %s. With force it is defined anyway",
		t.Tried, someOf(texts))
}

func trialOf(t *trial.Result) api.Trial {
	trial := api.Trial{Tried: t.Tried, Failed: t.Failed, Deleted: t.Unseen, Failures: failedRows(t.Stops[:min(shownFailures, len(t.Stops))])}
	for _, f := range t.Examples {
		trial.Examples = append(trial.Examples, "type "+f.Key+", "+f.Reason)
	}
	return trial
}

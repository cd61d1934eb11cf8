package projections

import (
	"context"
	"math"
	"net/http"
	"slices"
	"time"

	"cairn/client/api"
	"cairn/event"
	"cairn/feature/rows"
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
	after := p.Position("after", 0)
	prefix := p.Bounded("prefix", request.MaxRowKey)
	limit := int(p.Number("limit", request.DefaultLimit, 1, request.MaxRows))
	timeout := p.Duration("timeout", defaultAttempt, maxAttempt)
	events := int(p.Number("events", 0, 1, math.MaxInt32))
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

	definition, err := pinnedIn(s.Reads.Catalog(), x, trial.NameOf(body.B), body.B)
	if err != nil {
		return err
	}
	name := trial.NameOf(definition)
	mayRead := rows.MayRead(s.Reads.Catalog(), x.Caller, name)
	attempt, err := trial.Begin(x.Request.Context(), s.Reads, definition, after.N, at, mayRead && x.Caller.MayDefine(name))
	if err != nil {
		return err
	}
	attempt.Limit(events)
	if err := s.foldAttempt(x.Request.Context(), attempt, timeout); err != nil {
		return err
	}

	tried, err := attempt.Check(x.Request.Context())
	if err != nil {
		return err
	}
	attempt.Unseen = tried.Unseen
	attempt.Drops = tried.Drops
	if !mayRead {
		tried.RollbackFault, tried.RollbackWarnings = "", nil // they describe the live definition
		tried.TypeNameWarnings = nil
	}
	return s.answerAttempt(x, attempt, &tried, s.nameWarnings(x, name, definition), prefix, limit)
}

func (s *Service) answerAttempt(x *request.Exchange, a *trial.Attempt, tried *trial.Result, nameWarnings []string, prefix string, limit int) error {
	_, refusal := tried.Refusal()
	rows, more := a.Rows(prefix, limit, request.PageBytes)
	if len(rows) == 0 {
		x.WarnOfPrefix(prefix)
	}
	return x.AnswerJSON(http.StatusOK, struct {
		Rows []Row `json:"rows"`
		api.Attempt
	}{rowsOf(rows), api.Attempt{
		Trial: a.Summary(), More: more, Refusal: refusal, Refusals: a.GuardRefusals(), Through: a.Through, Complete: a.Complete(),
		Warnings: slices.Concat(a.Warnings(), tried.RollbackWarnings, tried.TypeNameWarnings, nameWarnings),
	}})
}

// foldAttempt advances a dry run for about the given duration, sharing CPU time with other large reads.
func (s *Service) foldAttempt(ctx context.Context, a *trial.Attempt, duration time.Duration) error {
	deadline := time.Now().Add(duration)
	for more := true; more; {
		left := time.Until(deadline)
		if left <= 0 {
			return nil
		}
		err := s.Turns.Read(ctx, func() (err error) {
			more, err = a.Fold(ctx, min(left, attemptTurn))
			return err
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// consent lists the findings of a dry run that the caller accepts.
type consent struct {
	force       bool // the definition fails for all events, or its guards would reject every append
	abandonable bool // nodes may discard the definition if its build stops a row; the caller must report that
	dropDeleted bool // the rows lose the effects of deleted events
}

// mustKeepDeleted reports whether a definition that drops deleted events is refused. In an older cluster a client cannot
// give its consent, because some nodes may not know the parameter.
func (s *Service) mustKeepDeleted(accepts consent) bool {
	return !accepts.dropDeleted && s.Reads.ClusterVersion() >= event.ClusterVersionReleases
}

// tryDefinition tests a new projection definition against existing events, and rejects it if it needs more consent.
func (s *Service) tryDefinition(ctx context.Context, x *request.Exchange, name string, body []byte, accepts consent) (none api.StepTrial, err error) {
	if err := s.AwaitCurrent(ctx); err != nil {
		return none, err
	}
	dryRun, err := trial.Definition(ctx, s.Reads, name, body)
	if err != nil {
		return api.StepTrial{Warnings: dryRun.Warnings}, err
	}
	seesAll := dryRun.Unseen == 0 && !dryRun.Drops
	path, reason := dryRun.Refusal()
	hasFindings := dryRun.Tried > 0 || len(dryRun.Examples) > 0 || reason != ""
	if !hasFindings && seesAll {
		return api.StepTrial{Warnings: dryRun.Warnings}, nil
	}

	if reason != "" && !accepts.force {
		return none, &schema.Error{Path: path, Message: reason}
	}
	if dryRun.Lost != nil && !x.Caller.Rights.Admin {
		return none, x.Access.Lacks("admin", "The event at position %d has no key, so the guards could never go live, and schemas and deletions of others "+
			"would wait for them. Give it a key, or null if it belongs to no row", dryRun.Lost.Position)
	}

	found := api.StepTrial{Trial: new(dryRun.Summary()), Refusals: dryRun.GuardRefusals(), Warnings: dryRun.Warnings}
	if dryRun.Drops && s.mustKeepDeleted(accepts) {
		return found, request.Problemf(api.CodeDropsDeleted, "%s", rows.DropsDeletedText(name))
	}
	return found, nil
}

// Package releases implements the dry run of a release: a sequence of schemas, projections, workflows and consumer groups.
// It runs the code that stores these definitions against a sandbox, so each step sees the earlier ones and gets the
// checks of the real request. It writes nothing.
//
// Package httpapi creates a Service with New and serves its Routes. A Service is safe for concurrent use.
package releases

import (
	"cmp"
	"net/http"
	"sync"
	"time"

	"github.com/go-json-experiment/json"
	"golang.org/x/sync/semaphore"

	"cairn/client/api"
	"cairn/event"
	"cairn/httpapi/request"
)

const (
	maxTrials = 2           // limit on concurrent dry runs, each of which holds its compiled definitions in memory
	maxTime   = time.Minute // no step starts after this time
	maxSteps  = 2_000
)

// Service handles dry runs of releases.
type Service struct {
	*request.Node
	trials  *semaphore.Weighted
	callers sync.Map // set of the users and tokens that hold or await one of the trials
}

// New returns a Service for n.
func New(n *request.Node) *Service {
	return &Service{Node: n, trials: semaphore.NewWeighted(maxTrials)}
}

// Routes returns the routes of this package.
func (s *Service) Routes() []request.Route {
	return []request.Route{{
		Method: "POST", Path: "/v1/releases/try", Handle: s.try, May: mayTry,
		ID: "tryRelease", Summary: "Dry-run a sequence of definitions",
		More:    "Checks up to 2,000 steps with the caller's permissions, each as if the earlier ones were active. No step starts after one minute.",
		Body:    "Release",
		Answers: []request.Given{{Status: 200, Form: "ReleaseTrial", Text: "The predicted results. Nothing is stored."}},
	}}
}

func mayTry(x *request.Exchange) error {
	if x.Caller.DefinesSome() {
		return nil
	}
	return request.MayAdminister(x)
}

// try handles POST /v1/releases/try.
func (s *Service) try(x *request.Exchange) error {
	steps, err := readSteps(x)
	if err != nil {
		return err
	}
	if caller := cmp.Or(x.Caller.User, x.Caller.Number); caller != 0 {
		if _, busy := s.callers.LoadOrStore(caller, nil); busy {
			return request.Problemf(api.CodeOverloaded, "this token is already running a release dry run: try again when it has finished")
		}
		defer s.callers.Delete(caller)
	}
	end, ctx := time.Now().Add(maxTime), x.Within(request.DefaultTimeout)
	if s.trials.Acquire(ctx, 1) != nil {
		return request.Problemf(api.CodeOverloaded, "the node has reached its limit of concurrent release dry runs")
	}
	defer s.trials.Release(1)
	if err := s.AwaitCurrent(ctx); err != nil {
		return err
	}
	sandbox, err := newSandbox(s.Node)
	if err != nil {
		return err
	}
	x.LiftDeadline()
	var result api.ReleaseTrial
	for i := range steps {
		found, err := sandbox.perform(x, &steps[i])
		if err != nil {
			p := s.ProblemOf(err)
			if p.StatusCode() >= http.StatusInternalServerError || p.Code.IsRetryable() || p.Code == api.CodeUnauthenticated {
				return p // this says nothing about the step
			}
			found.Refusal = p.Detail
		}
		if found.SchemaTrial != nil && x.Caller.Rights.Admin {
			found.SchemaTrial.Readers = s.Readers.Of(s.Reads.Catalog().Types(), steps[i].Name)
		}
		if result.Steps = append(result.Steps, found); found.Refusal != "" || time.Now().After(end) || s.Ending.Err() != nil {
			break
		}
	}
	x.SetPosition(s.Applied())
	return x.AnswerJSON(http.StatusOK, &result)
}

func readSteps(x *request.Exchange) (steps []api.ReleaseStep, err error) {
	size := 0
	err = x.Body.ReadObject(request.MaxBody, func(member string, d *event.Decoder) error {
		if member != "steps" {
			return event.ErrUnknownMember
		}
		return d.Array("must be an array of steps", func() error {
			raw, err := d.Raw()
			if err != nil || len(steps) > maxSteps {
				return err
			}
			steps, size = append(steps, api.ReleaseStep{}), size+len(raw)
			return json.Unmarshal(raw, &steps[len(steps)-1], json.RejectUnknownMembers(true))
		})
	})
	if err != nil {
		return nil, err
	}
	if len(steps) > maxSteps {
		return nil, request.Problemf(api.CodeTooLarge, "steps: the limit is %d; split the release", maxSteps)
	}
	return steps, x.Hold(size)
}

// Package releases implements the routes that stage, inspect and abandon a release of schemas and projections, and its dry
// run. The dry run also covers workflows and consumer groups. It runs the code that stores these definitions against a
// sandbox, so each step sees the earlier ones and gets the checks of the real request.
//
// Package httpapi creates a Service with New and serves its Routes. A Service is safe for concurrent use.
package releases

import (
	"cmp"
	"encoding/json/v2"
	"sync"
	"time"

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

// Service handles releases and their dry runs.
type Service struct {
	*request.Node
	trials      turns
	comparisons turns // separate, because they can take long, and must not delay releases
}

// turns limits concurrent dry runs, in total and to one for each caller.
type turns struct {
	slots   *semaphore.Weighted
	callers sync.Map // set of the users and tokens that hold or await a slot
}

// New returns a Service for n.
func New(n *request.Node) *Service {
	return &Service{Node: n, trials: turns{slots: semaphore.NewWeighted(maxTrials)}, comparisons: turns{slots: semaphore.NewWeighted(maxTrials)}}
}

// Routes returns the routes of this package.
func (s *Service) Routes() []request.Route {
	return []request.Route{{
		Method: "POST", Path: "/v1/releases/try", Handle: s.try, Authorize: mayRelease,
		ID: "tryRelease", Summary: "Dry-run a sequence of definitions",
		Description: "Checks up to 2,000 steps with the caller's permissions, each as if the earlier ones were active. No step starts after one minute.",
		Body:        "Release",
		Responses:   []request.Response{{Status: 200, Form: "ReleaseTrial", Text: "The predicted results. Nothing is stored."}},
	}, {
		Method: "POST", Path: "/v1/releases/compare", Handle: s.compare, Authorize: mayRelease,
		ID: "compareRelease", Summary: "Preview how schemas and projections would change the live rows",
		Description: "Replays the whole log once for each 64 MiB of a rebuilt projection's rows, and compares them with the live ones. It has no time limit.",
		Body:        "Release",
		Responses:   []request.Response{{Status: 200, Form: "ReleaseComparison", Text: "The differences. Nothing is stored."}},
	}, {
		Method: "POST", Path: "/v1/releases", Handle: s.stage, Authorize: mayRelease, Traits: request.Writes,
		Repeat: s.repeatStage,
		ID:     "stageRelease", Summary: "Release schemas and projections together",
		Description: "Checks the definitions as the dry run does, and builds them beside the active ones. They take effect at one position, " +
			"unless the build finds a fault and nodes abandon the release. One release is built at a time; another gets 409 `release-pending`. " +
			"The request is idempotent.",
		Body: "Release",
		Responses: []request.Response{
			{Status: 202, Form: "ReleaseStatus", Text: "The release is staged. Poll its status while the state is `building`."},
			{Status: 200, Form: "ReleaseStatus", Text: "The cluster already has all definitions."},
		},
	}, {
		Method: "GET", Path: "/v1/releases/{release}", Handle: s.read, Authorize: mayRelease, Traits: request.TakesParams,
		ID: "readRelease", Summary: "Get the status of a release",
		Params:    request.Reads(),
		Responses: []request.Response{{Status: 200, Form: "ReleaseStatus", Text: "The status."}},
	}, {
		Method: "DELETE", Path: "/v1/releases/{release}", Handle: s.abandon, Authorize: mayRelease, Traits: request.Writes,
		Repeat: request.RepeatNothing,
		ID:     "abandonRelease", Summary: "Abandon a release that is still being built",
		Responses: []request.Response{{Status: 204, Text: "The release is abandoned, and has changed nothing."}},
	}}
}

func mayRelease(x *request.Exchange) error {
	if x.Caller.DefinesSome() {
		return nil
	}
	return request.MayAdminister(x)
}

// take waits until the caller may run the dry run of a release. The caller must then call done.
func (s *turns) take(x *request.Exchange) (done func(), err error) {
	caller := cmp.Or(x.Caller.User, x.Caller.Number)
	if caller != 0 {
		if _, busy := s.callers.LoadOrStore(caller, nil); busy {
			return nil, request.Problemf(api.CodeOverloaded, "this token is already running a release dry run: try again when it has finished")
		}
	}
	if s.slots.Acquire(x.Within(request.DefaultTimeout), 1) != nil {
		s.callers.Delete(caller)
		return nil, request.Problemf(api.CodeOverloaded, "the node has reached its limit of concurrent release dry runs")
	}
	return func() {
		s.slots.Release(1)
		s.callers.Delete(caller)
	}, nil
}

func readRelease(x *request.Exchange) (*api.Release, error) {
	release := new(api.Release)
	size := 0 // bytes of JSON in the decoded steps
	readStep := func(d *event.Decoder) error {
		raw, err := d.Raw()
		if err != nil || len(release.Steps) > maxSteps {
			return err
		}
		size += len(raw)
		release.Steps = append(release.Steps, api.ReleaseStep{})
		return json.Unmarshal(raw, &release.Steps[len(release.Steps)-1], json.RejectUnknownMembers(true))
	}
	err := x.Body.ReadObject(request.MaxBody, func(member string, d *event.Decoder) error {
		switch member {
		case "steps":
			return d.Array("must be an array of steps", func() error { return readStep(d) })
		case "atomic":
			return d.Bool(&release.Atomic)
		case "stop_rows":
			return d.Bool(&release.StopRows)
		case "edition":
			var edition uint32
			err := d.Uint32(&edition)
			release.Edition = int(edition)
			return err
		case "accept":
			return d.Texts(&release.Accept, maxSteps)
		case "planned":
			return d.Uint64(&release.Planned)
		case "drop_deleted":
			return d.Texts(&release.DropDeleted, maxSteps)
		}
		return event.ErrUnknownMember
	})
	if err != nil {
		return nil, err
	}
	if len(release.Steps) > maxSteps {
		return nil, request.Problemf(api.CodeTooLarge, "steps: the limit is %d; split the release", maxSteps)
	}
	return release, x.Hold(size)
}

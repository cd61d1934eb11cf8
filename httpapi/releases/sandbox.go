package releases

import (
	"cmp"
	"context"
	"encoding/json/jsontext"
	"encoding/json/v2"
	"fmt"

	"cairn/client/api"
	"cairn/event"
	"cairn/feature/rows/trial"
	"cairn/httpapi/groups"
	"cairn/httpapi/processes"
	"cairn/httpapi/projections"
	"cairn/httpapi/request"
)

// sandbox holds services whose definitions go to a trial.Sandbox. They lack the dependencies for any other request.
type sandbox struct {
	state       *trial.Sandbox
	projections *projections.Service
	groups      *groups.Service
	processes   *processes.Service
}

// diverted is a cluster whose system commands go to a sandbox instead of the log. It has only the read-only methods of the
// real cluster, so any other write fails the request.
type diverted struct {
	readOnly
	request.Proposer // nil
	request.Members  // nil
	to               *trial.Sandbox
}

type readOnly interface {
	request.Leadership
	Superseded() error
}

func (d diverted) ProposeSystem(_ context.Context, c event.Command) (event.Outcome, error) {
	return d.to.Define(c)
}

func newSandbox(real *request.Node) (*sandbox, error) {
	state, err := trial.NewSandbox(real.Reads)
	if err != nil {
		return nil, err
	}
	n := &request.Node{Options: real.Options, Metrics: real.Metrics, Ending: real.Ending}
	n.Reads = state
	n.Cluster = diverted{readOnly: real.Cluster, to: state}
	p := projections.New(n)
	g := groups.New(n, nil)
	return &sandbox{state, p, g, processes.New(n, nil, g, nil, nil, p)}, nil
}

// perform authorizes a step and stores its definition in the sandbox.
func (s *sandbox) perform(x *request.Exchange, step *api.ReleaseStep) (none api.StepTrial, err error) {
	if err := x.Access.NeedsName(step.Name); err != nil {
		return none, err
	}
	ctx := x.Within(request.AppendTimeout)
	if size := len(step.Definition); step.Kind != "schema" && size > request.MaxDefinition {
		return none, request.OverLimit("definition", size, request.MaxDefinition, "")
	}
	switch step.Kind {
	case "schema":
		return s.projections.ReleaseSchema(ctx, x, step)
	case "projection":
		return s.projections.ReleaseProjection(ctx, x, step)
	case "group":
		return none, s.putGroup(ctx, x, step)
	case "process":
		var d api.ProcessDefinition
		if err := cmp.Or(event.CheckName(step.Name), json.Unmarshal(step.Definition, &d, json.RejectUnknownMembers(true))); err != nil {
			return none, request.Problemf(api.CodeInvalidRequest, "definition of the workflow: %v", err)
		}
		return none, s.processes.Define(ctx, x, step.Name, &d)
	}
	return none, request.Problemf(api.CodeInvalidRequest, "kind: must be schema, projection, process or group")
}

// putGroup replaces the current definition of a consumer group, whose position the client cannot know if an earlier step
// stored it.
func (s *sandbox) putGroup(ctx context.Context, x *request.Exchange, step *api.ReleaseStep) error {
	var fields map[string]jsontext.Value
	if json.Unmarshal(step.Definition, &fields) != nil || fields == nil {
		return request.Problemf(api.CodeInvalidRequest, "definition: must be an object")
	}
	delete(fields, "replaces")
	if g := s.groups.Reads.Groups().Find(step.Name); g != nil {
		fields["replaces"] = fmt.Append(nil, g.Defined)
	}
	body, err := json.Marshal(fields)
	if err != nil {
		return err
	}
	_, err = s.groups.Put(ctx, x, step.Name, body)
	return err
}

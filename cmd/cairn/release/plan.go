// Package release compares a set of definitions with a cluster and applies the differences, for 'cairn apply'.
//
// Planning writes nothing. Applying is idempotent but not atomic, and never deletes a definition. The cluster holds the
// only record of progress, so a new plan resumes an interrupted one. A Plan is not safe for concurrent use.
package release

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"cairn/client"
	"cairn/cmd/cairn/definitions"
	"cairn/cmd/cairn/jsondiff"
	"cairn/fsm/projection/schema"
)

// Action is what a plan does with one definition.
type Action string

// These are the actions of a plan.
const (
	Create    Action = "create"
	Change    Action = "change"
	Wait      Action = "wait" // the definition is stored but not active yet
	Unchanged Action = "unchanged"
	Refused   Action = "refused"
	Unmanaged Action = "unmanaged" // the definition exists only in the cluster
)

// Step is the plan for one definition.
type Step struct {
	Kind    string            `json:"kind"` // schema, projection, process or group
	Name    string            `json:"name"`
	Action  Action            `json:"action"`
	Source  string            `json:"source,omitzero"`
	Changes []jsondiff.Change `json:"changes,omitempty"`
	Reason  string            `json:"reason,omitzero"` // why the step is refused
	Notes   []string          `json:"notes,omitempty"`

	// The trials are set only if they found problems.
	Trial       *client.Trial       `json:"trial,omitzero"`
	SchemaTrial *client.SchemaTrial `json:"schema_trial,omitzero"`

	Provisional bool `json:"provisional,omitzero"` // earlier steps may change this step's differences or trial
	Done        bool `json:"done,omitzero"`        // Apply has completed the step

	plan planFunc
	run  func(context.Context) error // performs the step and waits until it takes effect
}

// planFunc fills in a step from the current state of the cluster.
type planFunc func(context.Context, *planner, *Step) error

func (s *Step) String() string { return s.Kind + " " + s.Name }

// Pending reports whether the step has work left.
func (s *Step) Pending() bool {
	return !s.Done && slices.Contains([]Action{Create, Change, Wait}, s.Action)
}

func (s *Step) notef(format string, args ...any) {
	s.Notes = append(s.Notes, fmt.Sprintf(format, args...))
}

// judge handles the refusal that a trial predicts, if any. It is not final if earlier steps may remove its cause.
func (s *Step) judge(reason string) error {
	if reason == "" {
		return nil
	}
	if !s.Provisional {
		return refusal{errors.New(reason)}
	}
	s.notef("the trial ran without the earlier steps; this step is refused only if the following still holds after them: %s", reason)
	return nil
}

// refusal is the reason why a definition cannot be applied, as opposed to a failure to find out.
type refusal struct{ error }

// planner plans consecutive steps, and remembers how they affect later ones.
type planner struct {
	c       *client.Client
	version uint32 // cluster version

	registered, coming *schema.Registry // schemas before and after the planned steps; nil until needed
	redefines          bool             // a planned step changes an existing projection
	converts           bool             // a planned schema changes how stored events are read
}

// step plans the definition that base identifies.
func (p *planner) step(ctx context.Context, base *Step) (*Step, error) {
	s := &Step{Kind: base.Kind, Name: base.Name, Source: base.Source, Action: Unchanged, plan: base.plan}
	err := s.plan(ctx, p, s)
	if problem, ok := errors.AsType[*client.Problem](err); ok && (client.IsBadDefinition(err) || client.IsSchemaConflict(err)) {
		err = refusal{errors.New(cmp.Or(problem.Detail, problem.Error()))}
	}
	if r, ok := errors.AsType[refusal](err); ok {
		s.Action, s.Reason, s.Provisional, err = Refused, r.Error(), false, nil
	}
	return s, err
}

// Plan lists the steps that make a cluster match a set of definitions, in order, followed by the unmanaged definitions.
type Plan struct {
	Steps []*Step

	c       *client.Client
	version uint32
}

// NewPlan compares set with a cluster of the given cluster version.
func NewPlan(ctx context.Context, c *client.Client, version uint32, set *definitions.Set) (*Plan, error) {
	existing, err := inventory(ctx, c)
	if err != nil {
		return nil, fmt.Errorf("list the cluster's definitions: %w", err)
	}
	if err := set.CheckProcessNames(func(name string) bool { return contains(existing, "process", name) }); err != nil {
		return nil, fmt.Errorf("nothing was changed, because a file conflicts with a process in the cluster: %w", err)
	}
	plan, p := &Plan{c: c, version: version}, &planner{c: c, version: version}
	for _, base := range order(set, existing) {
		s, err := p.step(ctx, base)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", base, err)
		}
		plan.Steps = append(plan.Steps, s)
	}
	plan.Steps = append(plan.Steps, unmanaged(existing, plan.Steps)...)
	return plan, nil
}

// order returns the unplanned steps. Existing projections precede schemas, so that they can handle the new versions
// when these become active. New projections follow them, so that they need to handle only the latest. Processes precede
// groups, because a group's file may adjust the group of a process.
func order(set *definitions.Set, existing []*Step) []*Step {
	var first, rest []*Step
	add := func(to *[]*Step, kind string, d definitions.Document, plan planFunc) {
		*to = append(*to, &Step{Kind: kind, Name: d.Name, Source: d.Source, plan: plan})
	}
	for _, d := range set.Schemas {
		add(&rest, "schema", d.Document, planSchema(d))
	}
	for _, d := range set.Projections {
		to := &rest
		if contains(existing, "projection", d.Name) {
			to = &first
		}
		add(to, "projection", d.Document, planProjection(d))
	}
	for _, d := range set.Processes {
		add(&rest, "process", d.Document, planProcess(d))
	}
	for _, d := range set.Groups {
		add(&rest, "group", d.Document, planGroup(d, set.HasProcess(d.Name)))
	}
	return append(first, rest...)
}

// Pending returns the number of steps that have work left.
func (p *Plan) Pending() (n int) {
	for _, s := range p.Steps {
		if s.Pending() {
			n++
		}
	}
	return n
}

// Err returns an error that describes the first refused step, or nil.
func (p *Plan) Err() error {
	for _, s := range p.Steps {
		if s.Action == Refused {
			return fmt.Errorf("nothing was changed, because %s is refused (%s): %s", s, s.Source, s.Reason)
		}
	}
	return nil
}

// Package release compares a set of definitions with a cluster and applies the differences, for 'cairn apply'.
//
// Planning writes nothing. Applying is idempotent, and never deletes a definition. All schemas and projections take effect
// at one position; workflows and consumer groups follow one by one. The cluster holds the
// only record of progress, so a new plan resumes an interrupted one. A Plan is not safe for concurrent use.
package release

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"cairn/client"
	"cairn/client/api"
	"cairn/cmd/cairn/definitions"
	"cairn/event"
	"cairn/feature/rows/namecheck"
	"cairn/fsm/projection/schema"
	"cairn/internal/jsondiff"
)

// Action is what a plan does with one definition.
type Action string

// These are the actions of a plan.
const (
	Create    Action = "create"
	Change    Action = "change"
	Wait      Action = "wait" // the definition is stored but not active yet
	Unchanged Action = "unchanged"
	Kept      Action = "kept" // the file differs from the cluster, but only in ways that a release does not apply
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
	Renamed string            `json:"renamed,omitzero"` // the new name that a schema gives its type
	Reason  string            `json:"reason,omitzero"`  // why the step is refused
	Notes   []string          `json:"notes,omitempty"`

	Rows *api.RowComparison   `json:"rows,omitzero"` // set by Plan.Compare
	Work *api.GroupComparison `json:"work,omitzero"` // set if the workers would act on other existing events

	// The trials are set only if they found problems.
	Trial       *client.Trial       `json:"trial,omitzero"`
	SchemaTrial *client.SchemaTrial `json:"schema_trial,omitzero"`

	Provisional bool `json:"provisional,omitzero"` // earlier steps may change this step's differences or trial
	Done        bool `json:"done,omitzero"`        // Apply has completed the step

	request     api.ReleaseStep         // the step as a node simulates it
	sample      *api.Attempt            // the trial of a projection, if it covered only the oldest events
	backlog     int                     // the unacknowledged events of an unmanaged group
	abandons    bool                    // workers would no longer act on some waiting events
	converts    bool                    // the step adds a schema with an upcast
	ofProcess   bool                    // the step adjusts a group that an earlier step creates
	isImplied   bool                    // see impliedGroups
	mayDrop     bool                    // the user accepts that the rows lose the effects of deleted events
	byNode      bool                    // Reason is a node's rejection of the definition
	onlyRecords bool                    // see Plan.Differs
	keepsEngine bool                    // the projection keeps an outdated expression engine
	pinned      *definitions.Projection // the result of planner.pin, or nil
	plan        planFunc
	run         func(context.Context) error // performs the step and waits until it takes effect
}

// planFunc fills in a step from the current state of the cluster.
type planFunc func(context.Context, *planner, *Step) error

func (s *Step) String() string {
	if s.Kind == "process" {
		return "workflow " + s.Name
	}
	return s.Kind + " " + s.Name
}

// Pending reports whether the step has work left.
func (s *Step) Pending() bool {
	return !s.Done && slices.Contains([]Action{Create, Change, Wait}, s.Action)
}

// ChangesRules reports whether the step redefines a projection, other than by its schema versions.
func (s *Step) ChangesRules() bool {
	return s.Kind == "projection" && s.Action == Change && !s.changesOnlyPins()
}

// keepf notes a difference between the file and the cluster that the step leaves in place.
func (s *Step) keepf(format string, args ...any) {
	s.notef(format, args...)
	if s.Action == Unchanged {
		s.Action = Kept
	}
}

// isSettled reports whether the cluster is as close to the file as a release can bring it.
func (s *Step) isSettled() bool { return s.Action == Unchanged || s.Action == Kept }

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
	s.notef("the trial ran without the earlier steps; this step is rejected only if the following still holds after them: %s", reason)
	return nil
}

// refusal is the reason why a definition cannot be applied, as opposed to a failure to find out.
type refusal struct{ error }

// RejectedError is the reason with which a node rejected a definition, as opposed to a refusal by the planner.
type RejectedError struct{ Reason string }

func (e *RejectedError) Error() string { return e.Reason }

// reasonError returns the Reason of a refused step as an error.
func (s *Step) reasonError() error {
	if s.byNode {
		return &RejectedError{Reason: s.Reason}
	}
	return errors.New(s.Reason)
}

// Consent lists the risks that the user accepts.
type Consent struct {
	DropDeleted []string // projections whose rows may lose the effects of deleted events
	StopRows    bool     // see api.Release
	Accept      []string // projections and groups whose changes an edition would otherwise refuse
}

// target is the cluster that a plan changes.
type target struct {
	c       *client.Client
	version uint32 // cluster version
	edition int    // of the folder
	Consent
}

// planner plans consecutive steps, and remembers how they affect later ones.
type planner struct {
	target
	simulates bool // a node will simulate the steps, so provisional ones need no trial
	// sample replaces the trial when one step is planned again. The oldest events are still the same, and the node tests the
	// newest ones when it receives the definition.
	sample *api.Attempt
	// unmanaged has the groups and workflows that a new one may be meant to replace, when a simulated step is planned again.
	unmanaged []string

	registered, coming *schema.Registry // schemas before and after the planned steps; nil until needed
	converts           bool             // a planned schema changes how stored events are read
}

// step plans the definition that base identifies.
func (p *planner) step(ctx context.Context, base *Step) (*Step, error) {
	s := &Step{Kind: base.Kind, Name: base.Name, Source: base.Source, Action: Unchanged, plan: base.plan, keepsEngine: base.keepsEngine, pinned: base.pinned}
	s.isImplied = base.isImplied
	err := s.plan(ctx, p, s)
	if problem, ok := errors.AsType[*client.Problem](err); ok && (client.IsBadDefinition(err) || client.IsSchemaConflict(err)) {
		s.byNode = client.IsBadDefinition(err)
		err = refusal{errors.New(cmp.Or(problem.Detail, problem.Error()))}
	}
	if r, ok := errors.AsType[refusal](err); ok {
		s.Action = Refused
		s.Reason = r.Error()
		s.Provisional = false
		err = nil
	}
	return s, err
}

// Plan lists the steps that make a cluster match a set of definitions, in order, followed by the unmanaged definitions.
type Plan struct {
	Steps []*Step

	target
	hasProjections bool                  // the cluster had projections when the plan was made
	atomic         bool                  // the schemas and projections are submitted as one release
	simulated      bool                  // a node can simulate the steps
	planned        uint64                // the position up to which Compare has covered all rows, or 0
	work           []api.GroupComparison // the effects on workers that the simulation has found
}

// NewPlan compares set with a cluster of the given cluster version.
func NewPlan(ctx context.Context, c *client.Client, version uint32, set *definitions.Set, consent Consent) (*Plan, error) {
	existing, err := inventory(ctx, c)
	if err != nil {
		return nil, fmt.Errorf("list the cluster's definitions: %w", err)
	}
	if err := set.CheckProcessNames(func(name string) bool { return contains(existing, "process", name) }); err != nil {
		return nil, fmt.Errorf("nothing was changed, because a file conflicts with a workflow in the cluster: %w", err)
	}
	if set.Edition > 0 && version < event.ClusterVersionEditions {
		return nil, fmt.Errorf("edition %d needs cluster version %d, and this cluster has version %d: see 'cairn cluster upgrade'",
			set.Edition, event.ClusterVersionEditions, version)
	}
	plan := &Plan{target: target{c, version, set.Edition, consent}}
	plan.hasProjections = slices.ContainsFunc(existing, func(s *Step) bool { return s.Kind == "projection" })
	plan.atomic = plan.hasReleases()
	if err := plan.fill(ctx, slices.Concat(stepsOf(set), impliedSteps(set, existing))); err != nil {
		return nil, err
	}
	plan.Steps = slices.DeleteFunc(plan.Steps, func(s *Step) bool { return s.isImplied && s.Action == Unchanged })
	plan.dropFindings(set.Findings())
	others := unmanaged(existing, plan.Steps)
	noteLaterSchemas(others, latestVersions(set))
	plan.Steps = append(plan.Steps, others...)
	plan.recordWork()
	return plan, nil
}

// dropFindings removes a node's warnings about names if the folder's own check has found the same, because the user has then seen
// them or marked them as intended. The remaining ones depend on the cluster's schemas and events.
func (p *Plan) dropFindings(findings []namecheck.Finding) {
	for _, s := range p.Steps {
		s.Notes = slices.DeleteFunc(s.Notes, func(note string) bool {
			return slices.ContainsFunc(findings, func(f namecheck.Finding) bool { return f.Source == s.Source && f.Message == note })
		})
	}
}

// fill plans the given steps, and simulates them if the cluster, the token and their size allow it.
func (p *Plan) fill(ctx context.Context, steps []*Step) error {
	why := fmt.Sprintf("that needs cluster version %d; see 'cairn cluster upgrade'", event.ClusterVersionReleases)
	p.simulated = p.version >= event.ClusterVersionAliases
	if p.simulated {
		if err := p.planSteps(ctx, steps); err != nil {
			return err
		}
		p.refuseUnordered(why)
		err := p.simulate(ctx)
		problem, ok := errors.AsType[*client.Problem](err)
		needsSingleSteps := ok && (problem.Code == client.CodeForbidden || problem.Code == client.CodeTooLarge)
		if !needsSingleSteps || p.edition > 0 { // only a release gets the checks of an edition
			return err
		}
		p.simulated, p.atomic = false, false
		why = problem.Detail
	}
	if err := p.planSteps(ctx, steps); err != nil {
		return err
	}
	p.refuseUnordered(why)
	if first := slices.IndexFunc(p.Steps, (*Step).Pending); first >= 0 {
		p.Steps[first].notef("warning: the release was not simulated, so any step may still be rejected: %s", why)
	}
	return nil
}

// refuseUnordered refuses a plan that is not atomic although no order of its steps is safe: between an upcast and another
// upcast or a changed projection, rules would receive a version that they were not written for.
func (p *Plan) refuseUnordered(why string) {
	first := slices.IndexFunc(p.Steps, func(s *Step) bool { return s.converts })
	if p.atomic || first < 0 || !p.hasProjections {
		return
	}
	for _, s := range p.Steps[first+1:] {
		if s.converts || s.ChangesRules() {
			s.Action = Refused
			s.Reason = fmt.Sprintf("it must take effect together with %s, but %s. "+
				"If the projections handle every version, use 'cairn projection apply' and then 'cairn schema put'", p.Steps[first], why)
		}
	}
}

func (p *Plan) planSteps(ctx context.Context, steps []*Step) error {
	planner := &planner{target: p.target, simulates: p.simulated}
	p.Steps = nil
	for _, base := range steps {
		s, err := planner.step(ctx, base)
		if err != nil {
			return fmt.Errorf("%s: %w", base, err)
		}
		p.Steps = append(p.Steps, s)
	}
	planner.noteRenames(p.Steps)
	return planner.refuseUnconvertible(ctx, p.Steps)
}

// stepsOf returns the unplanned steps. Processes precede groups, because a group's file may adjust the group of a process.
func stepsOf(set *definitions.Set) (steps []*Step) {
	add := func(kind string, d definitions.Document, plan planFunc) {
		steps = append(steps, &Step{Kind: kind, Name: d.Name, Source: d.Source, plan: plan})
	}
	for _, d := range set.Schemas {
		add("schema", d.Document, planSchema(d))
	}
	folderVersions := latestVersions(set)
	for _, d := range set.Projections {
		add("projection", d.Document, planProjection(d, folderVersions))
	}
	for _, d := range set.Processes {
		add("process", d.Document, planProcess(d))
	}
	for _, d := range set.Groups {
		add("group", d.Document, planGroup(d, set.HasProcess(d.Name)))
	}
	return steps
}

// impliedSteps returns the unplanned steps that restore the default settings of existing workflows, under an edition.
func impliedSteps(set *definitions.Set, existing []*Step) (steps []*Step) {
	for _, d := range impliedGroups(set) {
		if set.Edition > 0 && contains(existing, "process", d.Name) {
			steps = append(steps, &Step{Kind: "group", Name: d.Name, Source: d.Source, isImplied: true, plan: planGroup(d, true /* ofProcess */)})
		}
	}
	return steps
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
			return fmt.Errorf("nothing was changed, because %s is rejected (%s): %w", s, cmp.Or(s.Source, "affected by a schema"), s.reasonError())
		}
	}
	return nil
}

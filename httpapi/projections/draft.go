package projections

import (
	"cmp"
	"slices"

	"cairn/client/api"
	"cairn/event"
	"cairn/feature/rows/trial"
	"cairn/fsm/projection/schema"
	"cairn/httpapi/request"
)

// Draft checks the schemas and projections of a release, with the permissions and dry runs of their own routes.
type Draft struct {
	*trial.Draft
	Trials []api.StepTrial // the findings for each step
	Failed int             // the step to which the error of Check refers

	service *Service // reads the definitions of the draft, and must not propose
	x       *request.Exchange
	release *api.Release
	schemas []draftSchema

	hasDryRuns bool
}

// draftSchema is a schema that the release adds.
type draftSchema struct {
	step int
	own  *ownSchema
}

// NewDraft returns an unchecked draft of a release on top of the definitions in base. It ignores steps of other kinds.
func NewDraft(x *request.Exchange, base *trial.Sandbox, release *api.Release) (*Draft, error) {
	if version := base.ClusterVersion(); version < event.ClusterVersionReleases {
		return nil, request.Problemf(api.CodeInvalidRequest, "releases need cluster version %d, and this cluster has version %d: see 'cairn cluster upgrade'",
			event.ClusterVersionReleases, version)
	}
	if err := checkEdition(x, base, release); err != nil {
		return nil, err
	}
	draft, err := trial.NewDraft(base, release)
	if err != nil {
		return nil, err
	}
	n := &request.Node{Options: x.Node.Options, Metrics: x.Node.Metrics, Ending: x.Node.Ending}
	n.Reads = draft
	return &Draft{Draft: draft, Trials: make([]api.StepTrial, len(release.Steps)), service: New(n), x: x, release: release}, nil
}

func checkEdition(x *request.Exchange, base *trial.Sandbox, release *api.Release) error {
	switch version := base.ClusterVersion(); {
	case release.Edition == 0 && len(release.Accept) == 0:
		return nil
	case release.Edition == 0 && version >= event.ClusterVersionConsent: // the accepted projections may be under an edition
	case release.Edition != event.Edition2027:
		return request.Problemf(api.CodeInvalidRequest, "edition: must be %d; below cluster version %d, accept requires it",
			event.Edition2027, event.ClusterVersionConsent)
	case version < event.ClusterVersionEditions:
		return request.Problemf(api.CodeInvalidRequest, "editions need cluster version %d, and this cluster has version %d: see 'cairn cluster upgrade'",
			event.ClusterVersionEditions, version)
	}
	for _, name := range release.Accept {
		if !owns(x, base.Catalog(), name) {
			return x.Access.Beyond("admin", "projection", name)
		}
	}
	return nil
}

// Assemble adds the steps to the draft. It checks their permissions and validity, but not their effect on stored events.
func (d *Draft) Assemble() error {
	if err := d.addAll("schema", d.addSchema); err != nil {
		return err
	}
	if err := d.addAll("projection", d.addProjection); err != nil {
		return err
	}
	if len(d.schemas) > 0 {
		d.Failed = d.schemas[len(d.schemas)-1].step
	}
	if err := d.dropUnconvertible(); err != nil {
		return err
	}
	return checkSize(d.Draft)
}

// Check is Assemble with dry runs. It returns an error if the release must be refused.
func (d *Draft) Check() error {
	d.hasDryRuns = true
	if err := d.Assemble(); err != nil {
		return err
	}
	previews, err := d.Preview(d.x.Request.Context())
	if err != nil {
		return err
	}
	for i, added := range d.schemas {
		d.Failed = added.step
		refusal, err := added.own.judge(d.x.Within(request.AppendTimeout), &previews[i], d.release.StopRows)
		if err != nil {
			return err
		}
		added.own.siftPreview(&previews[i].SchemaTrial)
		d.Trials[added.step].SchemaTrial = &previews[i].SchemaTrial
		if refusal != nil {
			return refusal
		}
	}
	return nil
}

func (d *Draft) addAll(kind string, add func(i int, step *api.ReleaseStep) error) error {
	for i := range d.release.Steps {
		step := &d.release.Steps[i]
		if step.Kind != kind {
			continue
		}
		d.Failed = i
		if err := cmp.Or(d.x.Access.NeedsName(step.Name), d.x.Request.Context().Err()); err != nil {
			return err
		}
		if err := add(i, step); err != nil {
			return err
		}
	}
	return nil
}

func (d *Draft) addSchema(i int, step *api.ReleaseStep) error {
	ctx := d.x.Within(request.AppendTimeout)
	own, err := d.service.ownSchemaOf(ctx, d.x, step.Name, step.Number, step.Definition)
	if err != nil {
		return err
	}
	r, _, err := d.service.registration(ctx, step.Name, step.Number, step.Definition)
	if err != nil {
		return err
	}
	if exists, err := d.service.checkRegistration(r); exists || err != nil {
		return err
	}
	d.Trials[i].Merges = r.Renamed != "" && !r.Continues
	d.schemas = append(d.schemas, draftSchema{i, own})
	d.Protect(own.protected(d.release.StopRows))
	return d.AddSchema(r)
}

func (d *Draft) addProjection(i int, step *api.ReleaseStep) (err error) {
	isSame := func(other api.ReleaseStep) bool { return other.Kind == step.Kind && other.Name == step.Name }
	if slices.ContainsFunc(d.release.Steps[:i], isSame) {
		return &schema.Error{Path: "name", Message: "the release defines this projection twice"}
	}
	ctx := d.x.Within(request.AppendTimeout)
	if err := d.service.checkDefinition(ctx, d.x, step.Name, step.Definition); err != nil {
		return err
	}
	accepts := consent{dropDeleted: slices.Contains(d.release.DropDeleted, step.Name)}
	definition, err := pinnedIn(d.Catalog(), d.x, step.Name, step.Definition)
	if err != nil {
		return err
	}
	if d.hasDryRuns {
		if d.Trials[i], err = d.service.tryDefinition(ctx, d.x, step.Name, definition, accepts); err != nil {
			return err
		}
		d.Trials[i].Warnings = slices.Concat(d.Trials[i].Warnings, d.service.nameWarnings(d.x, step.Name, definition))
	}
	if d.hasDryRuns && accepts.dropDeleted && len(d.schemas) == 0 { // a new schema may still drop them; see dropUnconvertible
		warnings, err := d.service.keptDeletedWarnings(ctx, step.Name, definition, d.Trials[i].Trial)
		if err != nil {
			return err
		}
		d.Trials[i].Warnings = slices.Concat(d.Trials[i].Warnings, warnings)
	}
	return d.AddProjection(d.x.Request.Context(), step.Name, definition)
}

// dropUnconvertible lets the projections that may drop their deleted events do so, if those cannot be converted.
func (d *Draft) dropUnconvertible() error {
	for _, name := range d.release.DropDeleted {
		if d.Catalog().Newest(name) == nil {
			continue
		}
		if !owns(d.x, d.Catalog(), name) {
			return d.x.Access.Beyond("admin", "projection", name)
		}
		if err := d.DropUnconvertible(d.x.Request.Context(), name); err != nil {
			return err
		}
	}
	return nil
}

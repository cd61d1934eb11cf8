package projections

import (
	"context"

	"cairn/client/api"
	"cairn/httpapi/request"
)

// ReleaseProjection defines a projection with the checks of its route, and reports what its dry run found. The caller
// must have checked the permission for the name.
func (s *Service) ReleaseProjection(ctx context.Context, x *request.Exchange, step *api.ReleaseStep) (found api.StepTrial, err error) {
	if err := s.checkDefinition(ctx, x, step.Name, step.Definition); err != nil {
		return found, err
	}
	if found, err = s.tryDefinition(ctx, x, step.Name, step.Definition, consent{}); err == nil {
		_, err = s.DefineFor(ctx, x, step.Name, step.Definition)
	}
	return found, err
}

// ReleaseSchema is like ReleaseProjection, but registers a schema.
func (s *Service) ReleaseSchema(ctx context.Context, x *request.Exchange, step *api.ReleaseStep) (found api.StepTrial, err error) {
	own, err := s.ownSchemaOf(ctx, x, step.Name, step.Number, step.Definition)
	if err != nil {
		return found, err
	}
	if found.SchemaTrial, err = s.previewSchema(ctx, own, step.Name, step.Number, step.Definition); err != nil {
		return found, err
	}
	if found.Refusal = found.SchemaTrial.Refusal; found.Refusal != "" {
		return found, nil
	}
	_, _, err = s.register(ctx, step.Name, step.Number, step.Definition)
	r := s.Reads.Catalog().Coming().Registration(step.Name, step.Number)
	found.Merges = r != nil && r.Renamed != "" && !r.Continues
	return found, err
}

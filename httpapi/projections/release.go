package projections

import (
	"context"

	"cairn/client/api"
	"cairn/httpapi/request"
)

// ReleaseProjection defines a projection with the checks of its route, and reports what its dry run found. The caller
// must have checked the permission for the name.
func (s *Service) ReleaseProjection(ctx context.Context, x *request.Exchange, step *api.ReleaseStep) (result api.StepTrial, err error) {
	if err := s.checkDefinition(ctx, x, step.Name, step.Definition); err != nil {
		return result, err
	}
	result, err = s.tryDefinition(ctx, x, step.Name, step.Definition, consent{})
	if err != nil {
		return result, err
	}
	_, err = s.DefineFor(ctx, x, step.Name, step.Definition)
	return result, err
}

// ReleaseSchema is like ReleaseProjection, but registers a schema.
func (s *Service) ReleaseSchema(ctx context.Context, x *request.Exchange, step *api.ReleaseStep) (result api.StepTrial, err error) {
	authorizer, err := s.ownSchemaOf(ctx, x, step.Name, step.Number, step.Definition)
	if err != nil {
		return result, err
	}
	result.SchemaTrial, err = s.previewSchema(ctx, authorizer, step.Name, step.Number, step.Definition)
	if err != nil {
		return result, err
	}
	result.Refusal = result.SchemaTrial.Refusal
	if result.Refusal != "" {
		return result, nil
	}
	_, _, err = s.register(ctx, step.Name, step.Number, step.Definition)
	r := s.Reads.Catalog().Coming().Registration(step.Name, step.Number)
	result.Merges = r != nil && r.Renamed != "" && !r.Continues
	return result, err
}

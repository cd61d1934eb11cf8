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
	definition, err := pinnedIn(s.Reads.Catalog(), x, step.Name, step.Definition)
	if err != nil {
		return result, err
	}
	reported := reportedDropsOf(x)
	accepts := consent{dropDeleted: reported != nil} // such a client judges the reported loss itself
	result, err = s.tryDefinition(ctx, x, step.Name, definition, accepts)
	if err != nil {
		return result, err
	}
	if _, err := s.defineFor(ctx, x, step.Name, definition, accepts); err != nil {
		return result, err
	}
	if reported != nil && result.Trial != nil && result.Trial.DropsDeleted {
		err = reported.add(x, step.Name, step.Definition)
	}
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
	_, err = s.register(ctx, authorizer, step.Name, step.Number, step.Definition, false /* stopRows */)
	r := s.Reads.Catalog().Coming().Registration(step.Name, step.Number)
	result.Merges = r != nil && r.Renamed != "" && !r.Continues
	return result, err
}

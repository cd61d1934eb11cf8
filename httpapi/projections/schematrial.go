package projections

import (
	"cmp"
	"context"

	"cairn/client/api"
	"cairn/feature/rows/trial"
	"cairn/fsm/projection/schema"
	"cairn/httpapi/request"
)

// Projection definitions and schemas are tested against existing events before they are committed, to report faults
// early. The dry run has a time limit, so the leader checks the whole log afterwards (rows.ReleaseCheck).

// trySchema dry-runs a schema. Unless stopRows is set, it rejects a schema whose events a projection with guards could
// not apply, because that projection would then block appends. The same applies if a team's schema would stop rows of
// another team.
func (s *Service) trySchema(ctx context.Context, own *ownSchema, typ string, number uint32, body []byte, stopRows bool) error {
	r, c, err := s.registration(ctx, typ, number, body)
	if err != nil {
		return err
	}
	var t trial.SchemaPreview
	if own != nil && !stopRows {
		t, err = trial.PreviewSchema(ctx, s.Reads, &c.Append.Events[0], r) // also tries projections without guards
	} else {
		t.Faults, err = trial.Schema(ctx, s.Reads, &c.Append.Events[0], r)
	}
	if err != nil {
		return err
	}
	refusal, err := own.judge(ctx, &t, stopRows)
	return cmp.Or(err, refusal)
}

// judge sets t.Refusal from the faults that the caller may know of, and returns it as an error, unless stopRows overrides
// it. err is set if the caller lacks a permission.
func (o *ownSchema) judge(ctx context.Context, t *trial.SchemaPreview, stopRows bool) (refusal, err error) {
	if err := o.sift(ctx, &t.Faults); err != nil {
		return nil, err
	}
	if stopRows {
		return nil, nil
	}
	for _, hazard := range t.Faults.Hazards {
		if hazard.Deleted {
			t.Refusal = hazard.Reason
			return request.Problemf(api.CodeDropsDeleted, "%s", hazard.Reason), nil
		}
	}
	path, why := t.Faults.Refusal()
	t.Refusal = cmp.Or(why, o.harmToOthers(t))
	if t.Refusal == "" {
		return nil, nil
	}
	return &schema.Error{Path: cmp.Or(path, "upcast"), Message: t.Refusal}, nil
}

// previewSchema reports the effect of a schema without registering it. It returns an error if the schema is invalid.
func (s *Service) previewSchema(ctx context.Context, own *ownSchema, typ string, number uint32, body []byte) (*api.SchemaTrial, error) {
	r, c, err := s.registration(ctx, typ, number, body)
	if err != nil {
		return nil, err
	}
	exists, err := s.checkRegistration(r)
	if err != nil {
		return nil, err
	}
	if exists {
		return &api.SchemaTrial{Type: typ, Number: number}, nil
	}
	t, err := trial.PreviewSchema(ctx, s.Reads, &c.Append.Events[0], r)
	if err == nil {
		_, err = own.judge(ctx, &t, false)
	}
	if err != nil {
		return nil, err
	}
	t.Readers = s.Readers.Of(s.Reads.Catalog().Types(), typ)
	own.siftPreview(&t.SchemaTrial)
	return &t.SchemaTrial, nil
}

package projections

import (
	"cmp"
	"context"

	"cairn/client/api"
	"cairn/feature/rows/trial"
	"cairn/fsm/projection/schema"
)

// Projection definitions and schemas are tested against existing events before they are committed, because a commit
// cannot be undone.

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
	if err == nil {
		err = own.sift(ctx, &t.Faults)
	}
	if err != nil {
		return err
	}
	if path, why := t.Faults.Refusal(); why != "" && !stopRows {
		return &schema.Error{Path: path, Message: why}
	}
	if why := own.harmToOthers(&t); why != "" {
		return &schema.Error{Path: "upcast", Message: why}
	}
	return nil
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
		err = own.sift(ctx, &t.Faults)
	}
	if err != nil {
		return nil, err
	}
	t.Readers = s.Readers.Of(s.Reads.Catalog().Types(), typ)
	_, t.Refusal = t.Faults.Refusal()
	t.Refusal = cmp.Or(t.Refusal, own.harmToOthers(&t))
	own.siftPreview(&t.SchemaTrial)
	return &t.SchemaTrial, nil
}

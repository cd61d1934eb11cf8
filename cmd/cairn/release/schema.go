package release

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"iter"
	"slices"

	"cairn/client"
	"cairn/client/api"
	"cairn/cmd/cairn/definitions"
	"cairn/event"
	"cairn/fsm/projection"
	"cairn/fsm/projection/schema"
)

// RegisteredSchemas returns a cluster's schemas, including one that is not active yet. It reads them in log order,
// because renaming a type depends on the schemas registered before it.
func RegisteredSchemas(ctx context.Context, c *client.Client) (*schema.Registry, error) {
	types := schema.Empty()
	err := EachSchema(c.AllOfStream(ctx, event.StreamTypes, client.ReadOptions{Raw: true}), func(s *event.SchemaRegistered) error {
		r, err := schema.Restored(s)
		if err == nil {
			types, err = types.With(r)
		}
		if err != nil && !errors.Is(err, schema.ErrUnchanged) {
			return fmt.Errorf("schema %d of type %q can't be used by this release of cairn: %w", s.Number, s.Type, err)
		}
		return nil
	})
	if client.IsNotFound(err) { // no type has a schema yet
		err = nil
	}
	return types, err
}

// EachSchema visits the registered schemas in the events of '$types'.
func EachSchema(events iter.Seq2[event.Event, error], visit func(*event.SchemaRegistered) error) error {
	for e, err := range events {
		if err != nil {
			return err
		}
		if e.Type != event.TypeSchemaRegistered {
			continue
		}
		var form event.SchemaRegistered
		if err := json.Unmarshal(e.Data, &form); err != nil {
			return fmt.Errorf("position %d: %w", e.Position, err)
		}
		if err := visit(&form); err != nil {
			return err
		}
	}
	return nil
}

func planSchema(d definitions.Schema) planFunc {
	return func(ctx context.Context, p *planner, s *Step) (err error) {
		if p.registered == nil {
			if p.registered, err = RegisteredSchemas(ctx, p.c); err != nil {
				return err
			}
			p.coming = p.registered
		}
		r := d.Registration
		body := d.JSON
		old := p.registered.Registration(r.Type, r.Number)
		if old != nil {
			if err := s.compare(old.Canonical(), r.Canonical()); err != nil {
				return err
			}
			if len(s.Changes) == 0 { // the cluster accepts only the formatting that it has stored
				r = *old
				body = old.Canonical()
			}
		}

		r.Engine = projection.EngineAt(p.version)
		r.Version = projection.SchemaVersionAt(p.version)
		s.request = api.ReleaseStep{Kind: s.Kind, Name: r.Type, Number: r.Number, Definition: body}
		s.run = func(ctx context.Context) error {
			_, err := p.c.RegisterSchemaWith(ctx, r.Type, r.Number, body, client.SchemaOptions{StopRows: p.StopRows})
			return err
		}
		r.Continues = r.Renamed != "" && p.coming.IsNew(r.Renamed) // the simulation reports it if events use the name
		next, schemaErr := p.coming.With(&r)
		if errors.Is(schemaErr, schema.ErrUnchanged) {
			types, err := p.c.Types(ctx)
			isPending := func(t client.TypeSchemas) bool { return t.Type == r.Type && t.Pending == r.Number }
			if slices.ContainsFunc(types, isPending) {
				s.Action = Wait
				p.converts = true
			}
			return err
		}
		if schemaErr != nil {
			return refusal{schemaErr}
		}
		if err := cmp.Or(r.CheckFormats(), p.coming.CheckTotal(&r)); err != nil {
			return refusal{err}
		}

		s.Action = Create
		s.converts = r.Converts()
		s.Provisional = p.converts || p.simulates && p.hasReleases() // in a release, its effect depends on the projections
		p.coming = next
		p.converts = p.converts || r.Converts()
		s.Renamed = r.Renamed
		for _, warning := range r.Warnings() {
			s.notef("warning: %s", warning)
		}
		if r.Converts() {
			s.notef("projections that use the type may be rebuilt")
		}
		if r.Number > p.registered.Newest(r.Type)+1 { // a node can try only the next version
			s.Provisional = true
			return nil
		}
		if s.Provisional && p.simulates {
			return nil
		}
		return p.trySchema(ctx, s, &d)
	}
}

// noteRenames describes each rename by its effect once all planned schemas are active.
func (p *planner) noteRenames(steps []*Step) {
	for _, s := range steps {
		if s.Renamed != "" {
			unpinned, _ := p.coming.Reader(nil) // only a requested version can be missing
			s.notef("renames %s to %s; clients that pin no version read %s", s.request.Name, s.Renamed, unpinned.Name(s.request.Name))
		}
	}
}

func (p *planner) trySchema(ctx context.Context, s *Step, d *definitions.Schema) error {
	t, err := p.c.TrySchema(ctx, d.Registration.Type, d.Registration.Number, d.JSON)
	if problem, ok := errors.AsType[*client.Problem](err); ok && client.IsBadDefinition(err) {
		return s.judge(cmp.Or(problem.Detail, problem.Error()))
	}
	if err != nil {
		return err
	}
	if t.Found() {
		s.SchemaTrial = &t
	}
	if t.Refusal != "" && !p.StopRows {
		return s.judge(t.Refusal)
	}
	return nil
}

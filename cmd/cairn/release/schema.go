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
	err := EachSchema(WithoutAbandoned(c.AllOfStream(ctx, event.StreamTypes, client.ReadOptions{Raw: true})), func(s *event.SchemaRegistered) error {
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

// loadSchemas sets p.registered and p.coming, once.
func (p *planner) loadSchemas(ctx context.Context) (err error) {
	if p.registered == nil {
		p.registered, err = RegisteredSchemas(ctx, p.c)
		p.coming = p.registered
	}
	return err
}

// planSchema plans to register one schema version. It checks the schema against p.coming, the registry as it will be
// after the steps planned so far, and adds it there.
func planSchema(d definitions.Schema) planFunc {
	return func(ctx context.Context, p *planner, s *Step) (err error) {
		if err := p.loadSchemas(ctx); err != nil {
			return err
		}

		registration := d.Registration
		body := d.JSON
		old := p.registered.Registration(registration.Type, registration.Number)
		if old != nil {
			if err := s.compare(old.Canonical(), registration.Canonical()); err != nil {
				return err
			}
			if len(s.Changes) == 0 { // the cluster accepts only the formatting that it has stored
				registration = *old
				body = old.Canonical()
			}
		}

		registration.Engine = projection.EngineAt(p.version)
		registration.Version = projection.SchemaVersionAt(p.version)
		s.request = api.ReleaseStep{Kind: s.Kind, Name: registration.Type, Number: registration.Number, Definition: body}
		s.run = func(ctx context.Context) error {
			_, err := p.c.RegisterSchemaWith(ctx, registration.Type, registration.Number, body, client.SchemaOptions{StopRows: p.StopRows})
			return err
		}

		registration.Continues = registration.Renamed != "" && p.coming.IsNew(registration.Renamed) // the simulation reports it if events use the name
		next, schemaErr := p.coming.With(&registration)
		if errors.Is(schemaErr, schema.ErrUnchanged) {
			types, err := p.c.Types(ctx)
			isPending := func(t client.TypeSchemas) bool {
				return t.Type == registration.Type && t.Pending == registration.Number
			}
			if slices.ContainsFunc(types, isPending) {
				s.Action = Wait
				p.converts = true
			}
			return err
		}
		if schemaErr != nil {
			return refusal{schemaErr}
		}
		if err := cmp.Or(registration.CheckFormats(), p.coming.CheckTotal(&registration)); err != nil {
			return refusal{err}
		}

		s.Action = Create
		s.converts = registration.Converts()
		s.Provisional = p.converts || p.simulates && p.hasReleases() // in a release, its effect depends on the projections
		p.coming = next
		p.converts = p.converts || registration.Converts()
		s.Renamed = registration.Renamed
		for _, warning := range registration.Warnings() {
			s.notef("warning: %s", warning)
		}
		if registration.Converts() {
			s.notef("projections that use the type may be rebuilt")
		}

		if registration.Number > p.registered.Newest(registration.Type)+1 { // a node can try only the next version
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
	trial, err := p.c.TrySchema(ctx, d.Registration.Type, d.Registration.Number, d.JSON)
	if problem, ok := errors.AsType[*client.Problem](err); ok && client.IsBadDefinition(err) {
		return s.judge(cmp.Or(problem.Detail, problem.Error()))
	}
	if err != nil {
		return err
	}
	if trial.Found() {
		s.SchemaTrial = &trial
	}
	if p.StopRows {
		return nil
	}
	// A node rejects stopped rows in an atomic release, but accepts them in a single step unless the projection has guards.
	if trial.Refusal == "" && len(trial.Stops) > 0 && p.hasReleases() {
		return s.judge(fmt.Sprintf("it would stop rows of projection %s. Change the projection first so that it handles both versions, "+
			"or fix the upcast; with --stop-rows it is registered anyway", trial.Stops[0].Projection))
	}
	return s.judge(trial.Refusal)
}

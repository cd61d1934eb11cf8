package projection

import (
	"encoding/json"
	"errors"
	"fmt"

	"cairn/event"
)

// Decide validates a proposed '$projections' or '$types' event, whose position must be set. It returns the events to
// append from that position on, and the catalog after them. Only the commands of a release yield several events. Errors
// are those of With.
func (c *Catalog) Decide(e *event.Event, version uint32) (*Catalog, []event.Event, error) {
	s := &sequence{catalog: c, first: e.Position}
	var err error
	switch e.Type {
	case event.TypeReleaseStaged:
		err = s.stage(e)
	case event.TypeReleaseLive:
		err = s.activate(e)
	case event.TypeReleaseAbandoned:
		if err := s.abandon(e, version); err != nil {
			return nil, nil, err
		}
		return s.catalog, s.events, nil // no check may keep a release from being abandoned
	case event.TypeSchemaRegistered:
		err = s.add(*e)
		if err == nil && c.release() != nil {
			err = event.RefuseForNow("%s is not active yet", c.pending) // only its activation registers its schemas
		}
	default:
		err = s.add(*e)
	}
	if err != nil {
		return nil, nil, err
	}
	if err := s.catalog.checkDefinitions(c, version); err != nil {
		return nil, nil, err
	}
	return s.catalog, s.events, nil
}

// sequence collects the events of one command, and applies each to the catalog.
type sequence struct {
	catalog *Catalog
	first   uint64 // position of the first event
	events  []event.Event
}

func (s *sequence) add(e event.Event) error {
	e.Position = s.first + uint64(len(s.events))
	next, err := s.catalog.With(&e)
	if err != nil {
		return err
	}
	if next.schemas > s.catalog.schemas {
		if err := next.checkNewest(s.catalog); err != nil {
			return err
		}
	}
	s.catalog = next
	s.events = append(s.events, e)
	return nil
}

// derive adds an event with the given payload, unless it would change nothing.
func (s *sequence) derive(stream, typ string, body any) error {
	data, err := json.Marshal(body)
	if err != nil {
		return fmt.Errorf("encode %s: %w", typ, err)
	}
	err = s.add(event.Event{Stream: stream, Type: typ, Data: data})
	if errors.As(err, new(*event.Unchanged)) {
		return nil
	}
	return err
}

// define adds a projection definition, pinned to the schemas at its position.
func (s *sequence) define(body event.ProjectionDefined) error {
	g, err := NewGeneration(&body)
	if err != nil {
		return event.Refuse("projection %s: %v", body.Name, err)
	}
	body.Schemas = s.catalog.Pins(g.Projection)
	return s.derive(event.StreamProjections, event.TypeProjectionDefined, body)
}

// stage splits the command for a release into a header event, and one event for each of its schemas and projections.
func (s *sequence) stage(e *event.Event) error {
	var body event.ReleaseStaged
	if err := json.Unmarshal(e.Data, &body); err != nil {
		return fmt.Errorf("%s: %w", e.Type, err)
	}
	if body.Single {
		if err := s.checkSingle(&body); err != nil {
			return err
		}
	} else if body.Checked != s.catalog.edited {
		return event.RefuseForNow("definitions were changed at the same time")
	}

	header := body
	header.Schemas, header.Projections = nil, nil
	if err := s.derive(e.Stream, e.Type, header); err != nil {
		return err
	}

	for _, schema := range body.Schemas {
		if err := s.derive(event.StreamTypes, event.TypeSchemaStaged, schema); err != nil {
			return err
		}
	}

	for _, projection := range body.Projections {
		projection.Release = s.first
		if err := s.define(projection); err != nil {
			return err
		}
	}
	return nil
}

// checkSingle applies the rules of a registration to a single schema. Of several identical commands, only the first stages a release.
func (s *sequence) checkSingle(body *event.ReleaseStaged) error {
	if len(body.Schemas) != 1 || len(body.Projections) > 0 {
		return event.Refuse("a single release must consist of one schema")
	}
	if _, err := s.catalog.withSchema(&body.Schemas[0], s.first); err != nil {
		return err
	}
	_, err := s.catalog.register(&body.Schemas[0], s.first)
	return err
}

// activate registers the staged schemas, and then adds e, which makes the release live.
func (s *sequence) activate(e *event.Event) error {
	if staged := s.catalog.Staged(); staged != nil {
		for _, r := range staged.Schemas {
			if err := s.derive(event.StreamTypes, event.TypeSchemaRegistered, r.Event()); err != nil {
				return err
			}
		}
	}
	return s.add(*e)
}

// abandon also restarts the builds that the release has borrowed.
func (s *sequence) abandon(e *event.Event, version uint32) error {
	var abandoned event.ReleaseAbandoned
	if err := json.Unmarshal(e.Data, &abandoned); err != nil {
		return fmt.Errorf("%s: %w", e.Type, err)
	}
	// Earlier versions can abandon only a staged release, or a redefinition that waits for no schema.
	redefinition := s.catalog.redefinition(abandoned.Release)
	isWaiting := redefinition != nil && s.catalog.waits(redefinition)
	if version < event.ClusterVersionSingleReleases || isWaiting && version < event.ClusterVersionConsent {
		if err := s.catalog.checkEnd(abandoned.Release, true /* abandons */); err != nil {
			return err
		}
	}
	if err := s.add(*e); err != nil {
		return err
	}
	for _, g := range s.catalog.resumable {
		if s.catalog.isRedundant(g) {
			continue
		}
		body := event.ProjectionDefined{Name: g.Name, Definition: g.def.Canonical(), Engine: g.Engine, Version: g.Version, Resumes: g.Defined}
		if err := s.define(body); err != nil {
			return err
		}
	}
	return nil
}

// isRedundant reports whether a build of the definition of g would only reproduce the live rows.
func (c *Catalog) isRedundant(g *Generation) bool {
	live := c.names[g.Name].live
	return c.Defines(g.def) && live.Engine == g.Engine && !c.HasErased(live)
}

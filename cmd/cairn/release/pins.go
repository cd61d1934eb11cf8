package release

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strings"

	"cairn/cmd/cairn/definitions"
	"cairn/event"
	"cairn/feature/rows/intent"
	"cairn/fsm/projection"
	"cairn/internal/jsondiff"
)

// latestVersions returns the latest schema version of each type in a set.
func latestVersions(set *definitions.Set) map[string]uint32 {
	versions := map[string]uint32{}
	for _, d := range set.Schemas {
		r := &d.Registration
		versions[r.Type] = max(versions[r.Type], r.Number)
	}
	return versions
}

// pin returns d with the schema versions that it was written for: those of its folder, unless its file states others or its
// rules are still those of current, which may be nil.
//
// The first plan of a step chooses the versions. Later plans keep them, because the user has approved that choice.
func (p *planner) pin(ctx context.Context, s *Step, d definitions.Projection, current *projection.Definition, folder map[string]uint32) (definitions.Projection, error) {
	isPinned := current != nil && current.Schemas != nil
	switch {
	case d.Definition.Edition > 0:
		return d, p.checkStated(ctx, d.Definition)
	case p.version < event.ClusterVersionPinnedProjections || len(folder) == 0 && !isPinned:
		return d, nil
	case s.pinned != nil:
		d = *s.pinned
		folder = nil // only the node can have added a version since
	}
	if err := p.loadSchemas(ctx); err != nil {
		return d, err
	}

	sources := intent.PinSources{Types: p.coming, Offered: folder, FromFolder: true, Current: current, CurrentTypes: p.registered}
	completed, err := sources.Complete(d.Definition)
	if question := err; question != nil && matchesFile(current, d.Definition) {
		sources.Offered = p.withoutOutdated(folder, current)
		if completed, err = sources.Complete(d.Definition); err == nil {
			s.notef("warning: it still follows the latest version. %v", question)
		}
	}
	if err != nil {
		return d, refusal{err}
	}
	p.noteInherited(s, d.Definition.Schemas, completed.Schemas, folder)
	d.Definition = completed
	d.JSON = completed.Canonical()
	s.pinned = &d
	return d, p.checkDowncasts(completed)
}

// noteInherited warns of the versions that a projection keeps from the cluster's history, although its folder has later ones.
func (p *planner) noteInherited(s *Step, stated, chosen, folder map[string]uint32) {
	for _, typ := range slices.Sorted(maps.Keys(chosen)) {
		_, isStated := p.coming.PinOf(stated, typ)
		kept, _ := p.coming.PinOf(chosen, typ)
		latest, isInFolder := p.coming.PinOf(folder, typ)
		if !isStated && isInFolder && p.coming.Precedes(kept, latest) {
			s.notef("warning: a new cluster would get schema {%s} instead of {%s}; state the version in \"schemas\"", p.coming.AsPin(latest), p.coming.AsPin(kept))
		}
	}
}

// checkStated refuses a definition with an edition for which the cluster would choose a version, because the folder lacks the
// type's schemas. A node checks that too, but not for an unchanged definition.
func (p *planner) checkStated(ctx context.Context, d *projection.Definition) error {
	if err := p.loadSchemas(ctx); err != nil {
		return err
	}
	compiled, err := projection.Compile(d, projection.EngineAt(p.version))
	if err != nil {
		return refusal{err}
	}
	if listed, _ := compiled.AmbiguousTypes(p.coming); len(listed) > 0 {
		return refusal{projection.UnstatedVersionError(p.coming, listed[0], "the cluster")}
	}
	return p.checkDowncasts(d)
}

// checkDowncasts refuses a definition that cannot receive the planned schemas. It runs before the node's own check, which
// needs a simulation.
func (p *planner) checkDowncasts(d *projection.Definition) error {
	if p.StopRows || !p.converts {
		return nil
	}
	compiled, err := projection.Compile(d, projection.EngineAt(p.version))
	if err != nil {
		return refusal{err}
	}
	if why := compiled.MissingDowncast(p.coming); why != "" && compiled.MissingDowncast(p.registered) == "" {
		return refusal{errors.New(why)}
	}
	return nil
}

// changesOnlyPins reports whether a projection keeps its rules.
func (s *Step) changesOnlyPins() bool {
	return !slices.ContainsFunc(s.Changes, func(c jsondiff.Change) bool { return !strings.HasPrefix(c.Path, "/schemas") })
}

// pinsUnregistered reports whether d is written for a schema that an earlier step of the plan adds.
func (p *planner) pinsUnregistered(d *projection.Definition) bool {
	return p.registered != nil && slices.ContainsFunc(slices.Collect(maps.Keys(d.Schemas)), func(typ string) bool {
		return p.registered.Newest(typ) < d.Schemas[typ] && d.Schemas[typ] <= p.coming.Newest(typ)
	})
}

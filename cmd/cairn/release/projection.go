package release

import (
	"bytes"
	"context"
	"fmt"
	"slices"
	"strings"

	"cairn/client"
	"cairn/client/api"
	"cairn/cmd/cairn/definitions"
	"cairn/event"
	"cairn/feature/rows"
	"cairn/fsm/projection"
	"cairn/internal/jsondiff"
)

// planProjection plans to create a projection, to change it, or to wait for it. A change creates a new generation: a
// version of the projection whose rows are built before it goes live.
func planProjection(file definitions.Projection, folderVersions map[string]uint32) planFunc {
	return func(ctx context.Context, p *planner, s *Step) error {
		current, old, err := p.currentProjection(ctx, file.Name)
		if err != nil {
			return err
		}
		d, err := p.pin(ctx, s, file, old, folderVersions)
		if err != nil {
			return err
		}
		if d.Definition.LacksOnlyEdition(old) {
			d.Definition, d.JSON = old, old.Canonical()
		}
		s.request = api.ReleaseStep{Kind: s.Kind, Name: d.Name, Definition: d.JSON}
		s.mayDrop = slices.Contains(p.DropDeleted, d.Name)
		s.run = func(ctx context.Context) error {
			defined, _, err := p.c.DefineProjectionWith(ctx, d.Name, d.JSON, client.DefineOptions{DropDeleted: s.mayDrop && p.hasReleases()})
			if err != nil {
				return err
			}
			return p.c.WaitLive(ctx, d.Name, defined.Generation, nil)
		}

		if old == nil {
			s.Action = Create
			return p.tryProjection(ctx, s, &d)
		}
		if err := s.compare(old.Canonical(), d.Definition.Canonical()); err != nil {
			return err
		}
		p.planEngineUpgrade(s, &current)
		if len(s.Changes) == 0 {
			return p.awaitProjection(s, &current)
		}

		s.Action = Change
		s.onlyRecords = len(old.Schemas) == 0 && s.changesOnlyPins() && matchesFile(old, file.Definition)
		changesRows := func(c jsondiff.Change) bool { return !strings.HasPrefix(c.Path, "/guards") }
		if slices.ContainsFunc(s.Changes, changesRows) {
			s.notef("all rows are rebuilt")
		} else {
			s.notef("only the guards change, which normally keeps the rows")
		}
		return p.tryProjection(ctx, s, &d)
	}
}

// currentProjection returns the newest generation of a projection, even if it is not live yet. The definition is nil if there is none.
func (p *planner) currentProjection(ctx context.Context, name string) (client.Projection, *projection.Definition, error) {
	current, err := p.c.Projection(ctx, name)
	if client.IsNotFound(err) {
		return current, nil, nil
	}
	if err != nil {
		return current, nil, err
	}
	if next := current.Next; next != nil {
		isRebuild := next.Defined > 0 && bytes.Equal(next.Definition, current.Definition)
		if isRebuild {
			next.Blocked = nil // another client's schema may have blocked it, which only the wait for it shows
		}
		current = *next
	}
	d, err := projection.ParseDefinition(name, current.Definition)
	if err != nil {
		return current, nil, fmt.Errorf("this release of cairn can't read the cluster's definition: %w", err)
	}
	d.Schemas = current.Schemas
	d.Edition = current.Edition
	return current, d, nil
}

// planEngineUpgrade adds a change to s if the projection uses an older expression engine than the cluster offers.
func (p *planner) planEngineUpgrade(s *Step, current *client.Projection) {
	engine := projection.EngineAt(p.version)
	if current.Engine == 0 || current.Engine >= engine || s.keepsEngine {
		return
	}

	changesRules := slices.ContainsFunc(s.Changes, func(c jsondiff.Change) bool { return !strings.HasPrefix(c.Path, "/indexes") })
	if len(s.Changes) > 0 && !changesRules {
		s.keepsEngine = true
		s.notef("keeps expression engine %d, because only its indexes change; the next release upgrades it, which can change rows", current.Engine)
		return
	}
	s.Changes = append(s.Changes, jsondiff.Change{Path: "/engine", Old: fmt.Append(nil, current.Engine), New: fmt.Append(nil, engine)})
}

// awaitProjection makes s wait for a generation that is still being built.
func (p *planner) awaitProjection(s *Step, current *client.Projection) error {
	blocked := current.Blocked
	if blocked != nil {
		return refusal{fmt.Errorf("it can't go live, because the event at position %d has no key: %s; give the event a key, or null", blocked.Position, blocked.Reason)}
	}
	if current.State != client.StateLive {
		s.Action = Wait
		s.run = func(ctx context.Context) error { return p.c.WaitLive(ctx, current.Name, current.Generation, nil) }
	}
	return nil
}

// plannedEvents is the number of events with which a plan tries a definition. The build covers the others.
const plannedEvents = 5_000

// tryProjection runs a trial, in which a node applies the definition to stored events without saving it, and adds the
// findings to s.
func (p *planner) tryProjection(ctx context.Context, s *Step, d *definitions.Projection) error {
	s.Notes = append(s.Notes, d.Definition.Warnings()...)
	awaitsSchema := p.pinsUnregistered(d.Definition)
	s.Provisional = p.converts || awaitsSchema || p.edition > 0 // an edition applies only within a release
	if awaitsSchema || s.Provisional && p.simulates {
		return nil
	}
	trial := p.sample
	if trial == nil {
		options := client.TryOptions{Limit: 1}
		if p.version >= event.ClusterVersionCountedTrials {
			options.Events = plannedEvents
		}
		_, attempt, err := p.c.TryProjection(ctx, d.JSON, options)
		if err != nil {
			return err
		}
		trial = &attempt
	}
	if !trial.Complete && !s.Provisional && p.hasReleases() {
		s.sample = trial
	}
	s.noteNew(trial.Warnings)
	if p.version < event.ClusterVersionIndexes && s.Action == Change && trial.Deleted > 0 {
		trial.DropsDeleted = true // the node may be too old to tell
	}
	if !trial.Complete {
		s.notef("the trial ended at position %d; 'cairn projection try --for' covers more events", trial.Through)
	}
	s.recordTrial(&trial.Trial, trial.Refusals)
	if trial.Refusal != "" {
		return s.judge(trial.Refusal + " (only 'cairn projection apply' has --force)")
	}
	return nil
}

// noteNew adds the warnings that s does not have yet.
func (s *Step) noteNew(warnings []string) {
	for _, warning := range warnings {
		if !slices.Contains(s.Notes, warning) {
			s.Notes = append(s.Notes, warning)
		}
	}
}

// recordTrial adds the findings of a projection's trial to s. t may be nil.
func (s *Step) recordTrial(t *client.Trial, refusals []api.GuardRefusal) {
	if t != nil && (t.Failed > 0 || t.Deleted > 0 || len(t.Examples) > 0) {
		s.Trial = t
	}
	if t != nil && t.DropsDeleted && !s.mayDrop {
		s.Action = Refused
		s.Reason = rows.DropsDeletedText(s.Name)
	}
	for _, e := range refusals {
		s.notef("a guard would reject the event at position %d of %s: %s", e.Position, e.Stream, e.Reason)
	}
}

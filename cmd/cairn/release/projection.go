package release

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"cairn/client"
	"cairn/client/api"
	"cairn/cmd/cairn/definitions"
	"cairn/cmd/cairn/jsondiff"
	"cairn/event"
	"cairn/feature/rows"
	"cairn/fsm/projection"
)

func planProjection(d definitions.Projection) planFunc {
	return func(ctx context.Context, p *planner, s *Step) error {
		s.request = api.ReleaseStep{Kind: s.Kind, Name: d.Name, Definition: d.JSON}
		s.mayDrop = slices.Contains(p.DropDeleted, d.Name)
		s.run = func(ctx context.Context) error {
			defined, _, err := p.c.DefineProjectionWith(ctx, d.Name, d.JSON, client.DefineOptions{DropDeleted: s.mayDrop && p.hasReleases()})
			if err != nil {
				return err
			}
			return p.c.WaitLive(ctx, d.Name, defined.Generation, nil)
		}
		now, err := p.c.Projection(ctx, d.Name)
		if client.IsNotFound(err) {
			s.Action, s.Provisional = Create, p.converts
			return p.tryProjection(ctx, s, &d)
		}
		if err != nil {
			return err
		}
		now = *cmp.Or(now.Next, &now)
		old, err := projection.ParseDefinition(d.Name, now.Definition)
		if err != nil {
			return fmt.Errorf("this release of cairn can't read the cluster's definition: %w", err)
		}
		if err := s.compare(old.Canonical(), d.Definition.Canonical()); err != nil {
			return err
		}
		changesRules := slices.ContainsFunc(s.Changes, func(c jsondiff.Change) bool { return !strings.HasPrefix(c.Path, "/indexes") })
		switch engine := projection.EngineAt(p.version); {
		case now.Engine == 0 || now.Engine >= engine || s.keepsEngine:
		case len(s.Changes) > 0 && !changesRules:
			s.keepsEngine = true
			s.notef("keeps expression engine %d, because only its indexes change; the next release upgrades it, which can change rows", now.Engine)
		default:
			s.Changes = append(s.Changes, jsondiff.Change{Path: "/engine", Old: fmt.Append(nil, now.Engine), New: fmt.Append(nil, engine)})
		}
		if len(s.Changes) == 0 {
			return p.awaitProjection(s, &now)
		}
		s.Action, s.Provisional = Change, p.converts
		s.notef("all rows are rebuilt")
		return p.tryProjection(ctx, s, &d)
	}
}

// awaitProjection makes s wait for a generation that is still being built.
func (p *planner) awaitProjection(s *Step, now *client.Projection) error {
	if b := now.Blocked; b != nil {
		return refusal{fmt.Errorf("it can't go live, because the event at position %d has no key: %s; give the event a key, or null", b.Position, b.Reason)}
	}
	if now.State != client.StateLive {
		s.Action = Wait
		s.run = func(ctx context.Context) error { return p.c.WaitLive(ctx, now.Name, now.Generation, nil) }
	}
	return nil
}

func (p *planner) tryProjection(ctx context.Context, s *Step, d *definitions.Projection) error {
	s.Notes = append(s.Notes, d.Definition.Warnings()...)
	if s.Provisional && p.simulates {
		return nil
	}
	_, t, err := p.c.TryProjection(ctx, d.JSON, client.TryOptions{Limit: 1})
	if err != nil {
		return err
	}
	s.noteNew(t.Warnings)
	if p.version < event.ClusterVersionIndexes && s.Action == Change && t.Deleted > 0 {
		t.DropsDeleted = true // the node may be too old to tell
	}
	if !t.Complete {
		s.notef("the trial ended at position %d; 'cairn projection try --for' covers more events", t.Through)
	}
	s.recordTrial(&t.Trial, t.Refusals)
	if t.Refusal != "" {
		return s.judge(t.Refusal + " (see 'cairn projection apply --help')")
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
		s.notef("a guard would refuse the event at position %d of %s: %s", e.Position, e.Stream, e.Reason)
	}
}

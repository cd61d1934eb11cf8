package release

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"cairn/client/api"
	"cairn/event"
	"cairn/fsm/projection"
)

// MayChangeRows reports whether Compare has anything to do.
func (p *Plan) MayChangeRows() bool {
	isPossible := p.atomic && p.version >= event.ClusterVersionEditions && p.Err() == nil
	return isPossible && slices.ContainsFunc(p.Steps, func(s *Step) bool {
		if s.Kind == "projection" {
			return s.Action == Change || s.Action == Create && s.hasGuards()
		}
		return s.converts && p.hasProjections
	})
}

// hasGuards reports whether the step submits a projection with guards.
func (s *Step) hasGuards() bool {
	d, err := projection.ParseDefinition(s.Name, s.request.Definition)
	return err == nil && d.Guarding() // planning has refused an invalid definition
}

// Compare adds to each projection's step how its rows would change, over the whole log. Under an edition, it refuses the steps
// that lack consent. It is optional, because the leader enforces that rule before it activates the release.
func (p *Plan) Compare(ctx context.Context) error {
	if !p.MayChangeRows() {
		return nil
	}
	steps := slices.DeleteFunc(slices.Clone(p.Steps), func(s *Step) bool { return !s.Pending() || !s.isSchemaOrProjection() })
	result, err := p.c.CompareRelease(ctx, p.request(steps))
	if err != nil {
		return fmt.Errorf("compare the rows: %w", err)
	}
	for _, rows := range result.Projections {
		p.planned = min(cmp.Or(p.planned, rows.Through), rows.Through)
		for _, s := range p.Steps {
			if s.Kind == "projection" && s.Name == rows.Projection {
				p.recordRows(s, &rows)
			}
		}
	}
	return nil
}

// recordRows adds the comparison of a projection's rows to its step.
func (p *Plan) recordRows(s *Step, rows *api.RowComparison) {
	if s.Action == Create && rows.Stopped == 0 {
		return // all rows of a new projection appear
	}
	s.Rows = rows
	isEnforced := p.edition > 0 || rows.UnderEdition && !p.StopRows
	switch {
	case rows.Stopped > 0 && !(s.Action == Unmanaged && p.StopRows): // the leader decides whether that flag suffices
		p.requireConsent(s, "it stops rows", isEnforced)
	case rows.Guarded > 0 || rows.GuardedInit:
		p.requireConsent(s, "it changes values that guards read", isEnforced)
	case rows.Awaited > 0:
		p.requireConsent(s, "it changes values that waiting workflows read", isEnforced)
	}
}

// requireConsent refuses s for an effect that the user has not accepted. Unless an edition enforces that, it only warns.
func (t *target) requireConsent(s *Step, effect string, isEnforced bool) {
	switch {
	case slices.Contains(t.Accept, s.Name):
		s.notef("accepted: %s", effect)
	case !isEnforced:
		s.notef("warning: %s", effect)
	default:
		s.Action = Refused
		s.Reason = fmt.Sprintf("%s; if that is intended, add --accept %s", effect, s.Name)
	}
}

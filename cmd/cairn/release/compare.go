package release

import (
	"context"
	"fmt"
	"slices"

	"cairn/event"
)

// MayChangeRows reports whether Compare has anything to do.
func (p *Plan) MayChangeRows() bool {
	isPossible := p.atomic && p.hasProjections && p.version >= event.ClusterVersionEditions && p.Err() == nil
	return isPossible && slices.ContainsFunc(p.Steps, func(s *Step) bool { return s.converts || s.Kind == "projection" && s.Action == Change })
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
		for _, s := range p.Steps {
			if s.Kind != "projection" || s.Name != rows.Projection {
				continue
			}
			s.Rows = &rows
			switch {
			case rows.Stopped > 0 && !(s.Action == Unmanaged && p.StopRows): // the leader decides whether that flag suffices
				p.requireConsent(s, "it stops rows")
			case rows.Guarded > 0 || rows.GuardedInit:
				p.requireConsent(s, "it changes values that guards read")
			case rows.Awaited > 0:
				p.requireConsent(s, "it changes values that waiting workflows read")
			}
		}
	}
	return nil
}

// requireConsent refuses s for an effect that the user has not accepted. Without an edition, it only warns.
func (t *target) requireConsent(s *Step, effect string) {
	switch {
	case slices.Contains(t.Accept, s.Name):
		s.notef("accepted: %s", effect)
	case t.edition == 0:
		s.notef("warning: %s", effect)
	default:
		s.Action = Refused
		s.Reason = fmt.Sprintf("%s; if that is intended, add --accept %s", effect, s.Name)
	}
}

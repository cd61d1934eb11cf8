package release

import (
	"slices"
	"strings"
	"testing"

	"cairn/event"
)

// wantOpenQuestion checks that a plan changes nothing, and warns that a projection's version is unknown.
func (s shop) wantOpenQuestion(plan *Plan) {
	s.t.Helper()
	s.must(plan.Err())
	if plan.Pending() > 0 || !hasOpenQuestion(plan) {
		s.t.Fatalf("the plan has %d pending steps, and asks for a version: %t; want 0 and true", plan.Pending(), hasOpenQuestion(plan))
	}
}

func hasOpenQuestion(plan *Plan) bool {
	return slices.ContainsFunc(plan.Steps, func(s *Step) bool { return strings.Contains(strings.Join(s.Notes, " "), "which version") })
}

func TestPlan_RecordingVersionsIsNoDifference(t *testing.T) {
	withShop(t, event.ClusterVersionReleases, func(t *testing.T, s shop) {
		s.must(s.apply(3, orders(3)))
		s.upgrade()
		if plan := s.plan(schemasThrough(3), orders(3)); plan.Pending() != 1 || plan.Differs() {
			t.Errorf("unchanged folder: %d pending steps, Differs = %t; want 1 and false", plan.Pending(), plan.Differs())
		}
		for _, edited := range []string{total("orders", "event.stream", 3, 600), with(orders(3), `"schemas":{"Paid":1}`)} {
			if !s.plan(schemasThrough(3), edited).Differs() {
				t.Errorf("Differs = false for %s, want true", edited)
			}
		}
	})
}

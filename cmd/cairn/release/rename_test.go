package release

import (
	"os"
	"path/filepath"
	"testing"

	"cairn/cmd/cairn/definitions"
	"cairn/event"
)

// groupPlan plans a folder under the edition that has only one consumer group.
func (s shop) groupPlan(name string) *Plan {
	dir := s.t.TempDir()
	s.must(os.Mkdir(filepath.Join(dir, "groups"), 0o700))
	s.must(os.WriteFile(filepath.Join(dir, "groups", "1.json"), []byte(`{"name":"`+name+`","match":{"category":"order"}}`), 0o600))
	set, err := definitions.Load(func(file string) ([][]byte, error) {
		content, err := os.ReadFile(file)
		return [][]byte{content}, err
	}, dir)
	s.must(err)
	s.must(set.Adopt(event.Edition2027))
	plan, err := NewPlan(s.t.Context(), s.client(0), newest, set, Consent{})
	s.must(err)
	return plan
}

// An event that arrives while the operator reads the plan waits in the old group, whose workers are about to be replaced.
func TestRename_EventAfterThePlanIsShown(t *testing.T) {
	withReleasedSums(t, newest, func(t *testing.T, s shop) {
		isShownAgain := func(plan *Plan) (isShown bool) {
			progress := quiet
			progress.Before = func(_ *Step, unseen bool) error {
				isShown = unseen
				return nil
			}
			s.must(plan.Apply(t.Context(), progress))
			return isShown
		}
		s.must(s.groupPlan("first").Apply(t.Context(), quiet))
		plan := s.groupPlan("second")
		s.pay(1, "order-1", "b", 5, "").Check(t, 201)
		if !isShownAgain(plan) {
			t.Error("the step abandoned an event silently, want it shown because the plan had no abandoned event")
		}
		if isShownAgain(s.groupPlan("third")) {
			t.Error("the step was shown again, want no second confirmation because the plan had the abandoned event")
		}
	})
}

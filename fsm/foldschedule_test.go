package fsm

import (
	"testing"

	"cairn/fsm/projection"
)

// Urgent projection builds run first, in round-robin order, without starving the others.
func TestSchedule_Priorities(t *testing.T) {
	urgencies := map[string]urgency{"a": building, "b": building, "c": live, "d": live, "e": awaited, "f": upToDate}
	var all schedule
	for _, name := range []string{"a", "b", "c", "d", "e", "f"} {
		all.order = append(all.order, &projection.Generation{Name: name})
	}
	next := func(n int) (got string) {
		for range n {
			if g := all.next(func(g *projection.Generation) urgency { return urgencies[g.Name] }); g != nil {
				got += g.Name
			}
		}
		return got
	}
	for _, step := range []struct {
		done string // the projection that has no work left
		want string
	}{{"", "eeeeeeeaeeeeeeeb"}, {"e", "cdcdcdcadcdcdcdb"}, {"c", "dddddddadddddddb"}, {"d", "abababababababab"}, {"a", "bbbbbbbbbbbbbbbb"}, {"b", ""}} {
		urgencies[step.done] = upToDate
		if got := next(2 * shareOf); got != step.want {
			t.Errorf("without %q: %s, want %s", step.done, got, step.want)
		}
	}
}

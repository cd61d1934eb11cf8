package pattern

import (
	"testing"

	"pgregory.net/rapid"
)

// Both, Either and Beyond agree with the corresponding set operations over all short names.
func TestPatterns_AsSetsOfNames(t *testing.T) {
	names := []string{"a", "b", "-", "$"}
	for i := 0; len(names[i]) < 4; i++ {
		names = append(names, names[i]+"a", names[i]+"b", names[i]+"-", names[i]+"z")
	}
	patterns := rapid.SliceOfN(rapid.StringMatching(`\*|[ab$][ab-]{0,2}\*?`), 0, 3)
	rapid.Check(t, func(t *rapid.T) {
		a, b := patterns.Draw(t, "a"), patterns.Draw(t, "b")
		both, either, beyond := Both(a, b), Either(a, b), false
		for _, name := range names {
			inA, inB := AnyCovers(a, name), AnyCovers(b, name)
			if AnyCovers(both, name) != (inA && inB) || AnyCovers(either, name) != (inA || inB) {
				t.Fatalf("%q: both is %q, and either is %q", name, both, either)
			}
			beyond = beyond || inA && !inB
		}
		if got := Beyond(a, b); (got != "") != beyond {
			t.Fatalf("beyond is %q", got)
		}
	})
}

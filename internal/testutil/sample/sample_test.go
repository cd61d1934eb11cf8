package sample

import (
	"slices"
	"testing"

	"pgregory.net/rapid"
)

func TestOneIn(t *testing.T) {
	cases := func(full, seed string) (selected []int) {
		t.Setenv("TEST_FULL", full)
		t.Setenv("TEST_SEED", seed)
		next := OneIn(t, 5)
		for i := range 100 {
			if next() {
				selected = append(selected, i)
			}
		}
		return selected
	}
	first := cases("", "1")
	if len(first) != 20 {
		t.Fatalf("selected %d of 100 cases, want 20", len(first))
	}
	for block, i := range first {
		if i/5 != block {
			t.Fatalf("selected %v, want one of each five consecutive cases", first)
		}
	}
	if !slices.Equal(first, cases("", "1")) || slices.Equal(first, cases("", "2")) {
		t.Error("the seed does not determine the sample")
	}
	if got := len(cases("1", "1")); got != 100 {
		t.Errorf("the exhaustive tier selected %d of 100 cases", got)
	}
}

func TestParts(t *testing.T) {
	all := []int{0, 1, 2, 3, 4}
	for _, c := range []struct {
		full, part string
		want       []int
	}{
		{"", "0", []int{0, 4}}, {"", "1", []int{1}}, {"", "2", []int{2}}, {"", "3", []int{3}},
		{"", "", all}, {"", "all", all}, {"", "4", all}, {"1", "2", all},
	} {
		t.Setenv("TEST_FULL", c.full)
		t.Setenv("TEST_PART", c.part)
		var ran []int
		for _, i := range all {
			if InPart(i) {
				ran = append(ran, i)
			}
		}
		ranLong := false
		t.Run("", func(t *testing.T) {
			Long(t)
			ranLong = true
		})
		if want := slices.Equal(c.want, all); ranLong != want {
			t.Errorf("TEST_FULL=%s TEST_PART=%s ran the long test: %t, want %t", c.full, c.part, ranLong, want)
		}
		if !slices.Equal(ran, c.want) {
			t.Errorf("TEST_FULL=%s TEST_PART=%s ran %v, want %v", c.full, c.part, ran, c.want)
		}
	}
}

func TestChecks(t *testing.T) {
	count := func(t *testing.T) (n int) {
		rapid.Check(t, func(*rapid.T) { n++ })
		return n
	}
	t.Setenv("RAPID_CHECKS", "")
	all, limited := count(t), 10
	if testing.Short() { // rapid then runs a fifth of its cases
		limited = 2
	}
	for full, want := range map[string]int{"": limited, "1": all} {
		t.Run("TEST_FULL="+full, func(t *testing.T) {
			t.Setenv("TEST_FULL", full)
			Checks(t, 10)
			if got := count(t); got != want {
				t.Errorf("ran %d cases, want %d", got, want)
			}
		})
		if got := count(t); got != all {
			t.Errorf("the next test ran %d cases, want %d", got, all)
		}
	}
}

func TestCheckUntil_DrawsNewCases(t *testing.T) {
	setRapidFlag(t, "seed", "1")
	setRapidFlag(t, "checks", "10")
	seen := map[uint64]bool{}
	CheckUntil(t, func(t *rapid.T) { seen[rapid.Uint64().Draw(t, "n")] = true }, func() bool { return len(seen) > 10 })
	if len(seen) <= 10 || len(seen) > 20 {
		t.Errorf("saw %d different cases, want it to stop after the round that exceeds 10", len(seen))
	}
}

package sqlplan

import (
	"cmp"
	"slices"
	"testing"
)

func TestCompareInstants_TotalOrder(t *testing.T) {
	var all []string
	for _, s := range []string{
		"2026-03-10T00:00:00.000Z", "2026-03-10 00:00:00.50", "2026-03-10t10:30:00+01:00", "2026-03-10 09:30 UTC", "2026-03-09T23:00-01", "2026-02-30 10:00",
	} {
		for n := range len(s) + 1 {
			all = append(all, s[:n], s[:n]+"/eu", s[:n]+" eu", s[:n]+"h")
		}
	}
	slices.SortFunc(all, compareInstants)
	ranks := make([]int, len(all))
	for i := 1; i < len(all); i++ {
		ranks[i] = ranks[i-1] + compareInstants(all[i], all[i-1])
	}
	for i, a := range all {
		for j, b := range all {
			if got, want := compareInstants(a, b), cmp.Compare(ranks[i], ranks[j]); got != want {
				t.Fatalf("%q and %q: got %d, want %d", a, b, got, want)
			}
		}
	}
}

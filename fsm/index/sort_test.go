package index

import (
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
)

func TestSortTerms_ByTheirBytes(t *testing.T) {
	rng := rand.New(rand.NewPCG(3, 3))
	letters := []string{"\x00", "a", "account-", "\xff", "é", "1", "22"}
	for round := range 300 {
		seen := map[string]bool{}
		most := 400
		if round%50 == 0 {
			most = 8 * manyTerms
		}
		for range rng.IntN(most) {
			var term strings.Builder
			for range rng.IntN(8) {
				term.WriteString(letters[rng.IntN(len(letters))])
			}
			seen[term.String()] = true
		}
		for zeros := range 20 { // terms that differ only in trailing zeros
			seen["tail"+strings.Repeat("\x00", zeros)] = true
		}
		table := newTermTable()
		for term := range seen {
			table.post([]byte(term), table.tag([]byte(term)), 1)
		}
		want := slices.Sorted(maps.Keys(seen))
		for i, s := range table.sorted() {
			if got := string(table.term(table.at(s.number))); got != want[i] {
				t.Fatalf("round %d: place %d has %q, want %q", round, i, got, want[i])
			}
		}
	}
}

package fsm

import (
	"testing"

	"cairn/fsm/index"
)

// Nodes checksum their row changes over windows of positions. Equal changes give equal checksums, even across a restart. A node
// that missed the start of a window has no checksum until the next one.
func TestRowSum(t *testing.T) {
	pair := func(s string) []index.Pair { return []index.Pair{{Key: []byte("k"), Value: []byte(s)}} }
	at := func(s *rowSums, position uint64) any {
		m := &Machine{}
		m.rowSums.last = s.last
		if sum, ok := m.RowSum(position); ok {
			return sum
		}
		return "unknown"
	}
	var one, other, late rowSum
	var ones, others, lates rowSums
	ones.begin(one)
	others.begin(other)
	fold := func(s *rowSum, all *rowSums, position uint64, value string) {
		s.add(position, pair(value))
		all.add(*s)
	}
	fold(&one, &ones, 5, "a")
	fold(&other, &others, 5, "a")
	if at(&ones, 4) != at(&others, 4) || at(&ones, 5) != at(&others, 9) || at(&ones, 4) == at(&ones, 5) {
		t.Error("nodes that fold alike differ")
	}
	others.begin(other) // simulates a restart
	late.At = 7
	lates.begin(late)
	for i, value := range []string{"b", "c"} {
		fold(&one, &ones, 10+uint64(i), value)
		fold(&other, &others, 10+uint64(i), value)
		fold(&late, &lates, 10+uint64(i), value)
	}
	if at(&ones, 11) != at(&others, 11) || at(&lates, 11) != "unknown" || at(&others, 4) != "unknown" {
		t.Errorf("after a restart: %v, %v, %v", at(&ones, 11), at(&others, 11), at(&lates, 11))
	}
	if next := uint64(1<<16 + 1); at(&lates, next) != at(&ones, next) || at(&lates, next-1) != "unknown" {
		t.Error("in the next window all begin anew")
	}
	fold(&one, &ones, 1<<16+4, "d")
	fold(&late, &lates, 1<<16+4, "d")
	fold(&other, &others, 1<<16+4, "D")
	if at(&ones, 1<<16+9) != at(&lates, 1<<16+9) || at(&ones, 1<<16+9) == at(&others, 1<<16+9) {
		t.Error("another value does not show")
	}
}

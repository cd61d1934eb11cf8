package positions

import (
	"slices"
	"testing"

	"pgregory.net/rapid"
)

// A Set behaves like a sorted list, and deriving a new set leaves the earlier ones unchanged.
func TestSet_MatchesSortedList(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		near := rapid.OneOf(rapid.Uint64Range(1, 200), rapid.Uint64Range(4000, 4200), rapid.Uint64Range(1<<21-70, 1<<21+70), rapid.Uint64Range(5<<21, 5<<21+9000))
		type pair struct {
			set  *Set
			list []uint64
		}
		all := []pair{{}}
		for range rapid.IntRange(1, 6).Draw(t, "sets") {
			last := all[len(all)-1]
			added := rapid.SliceOfN(near, 0, 40).Draw(t, "added")
			if len(added) > 0 { // a run of consecutive positions, as from a single busy stream
				for p := range uint64(rapid.IntRange(0, 9000).Draw(t, "run")) {
					added = append(added, added[0]+p)
				}
			}
			list := append(slices.Clone(last.list), added...)
			slices.Sort(list)
			all = append(all, pair{last.set.With(added), slices.Compact(list)})
			grown, dropped := all[len(all)-1], slices.Concat(added[:len(added)/2], []uint64{7})
			slices.Sort(dropped)
			all = append(all, pair{grown.set.Without(dropped), slices.DeleteFunc(slices.Clone(grown.list), func(p uint64) bool {
				_, found := slices.BinarySearch(dropped, p)
				return found
			})})
		}
		for _, one := range all {
			for range 20 {
				expect(t, one.set, one.list, near.Draw(t, "at"))
			}
			if one.set.Len() != uint64(len(one.list)) {
				t.Fatalf("Len %d, want %d", one.set.Len(), len(one.list))
			}
		}
	})
}

func expect(t *rapid.T, s *Set, list []uint64, at uint64) {
	i, has := slices.BinarySearch(list, at)
	if s.Has(at) != has {
		t.Fatalf("Has(%d) %v", at, !has)
	}
	through := uint64(i)
	if has {
		through++
	}
	if got := s.Through(at); got != through {
		t.Fatalf("Through(%d) %d, want %d", at, got, through)
	}
	next, ok := s.Next(at)
	if ok != (i < len(list)) || ok && next != list[i] {
		t.Fatalf("Next(%d) %d, %v", at, next, ok)
	}
	if got := s.Within(at, at+5000); !slices.Equal(got, list[i:sortedEnd(list, at+5000)]) {
		t.Fatalf("Within(%d, %d) %v", at, at+5000, got)
	}
	after, before := at, at
	for j := i; j < len(list) && list[j] == after; j++ {
		after++
	}
	if has {
		for j := i; j >= 0 && list[j] == before; j-- {
			before--
		}
	}
	if got := s.After(at); got != after {
		t.Fatalf("After(%d) %d, want %d", at, got, after)
	}
	if got := s.Before(at); got != before {
		t.Fatalf("Before(%d) %d, want %d", at, got, before)
	}
}

// sortedEnd returns how many elements of a sorted list are at most last.
func sortedEnd(list []uint64, last uint64) int {
	i, _ := slices.BinarySearch(list, last+1)
	return i
}

func BenchmarkSet_Has(b *testing.B) {
	var positions []uint64
	for p := uint64(1); p < 1<<22; p += 3 {
		positions = append(positions, p)
	}
	s, n := (*Set)(nil).With(positions), 0
	for p := uint64(0); b.Loop(); p++ {
		if s.Has(p * 977 % (1 << 22)) {
			n++
		}
	}
}

package removed

import (
	"encoding/json"
	"maps"
	"slices"
	"strconv"
	"testing"

	"pgregory.net/rapid"

	"cairn/event"
)

// erasedAt returns s with an additional erasure at position by.
func erasedAt(t rapid.TB, s *Erasures, by uint64, wiped bool, positions ...uint64) *Erasures {
	t.Helper()
	data, err := json.Marshal(event.PayloadsErased{Positions: positions, Wiped: wiped})
	if err != nil {
		t.Fatalf("%v", err)
	}
	next, err := s.With(&event.Event{Stream: event.StreamErasures, Type: event.TypePayloadsErased, Position: by, Data: data})
	if err != nil {
		t.Fatalf("%v", err)
	}
	return next
}

// If erasures overlap, an event belongs to the first one, unless the log never had its payload. Earlier values of Erasures are immutable.
func TestErasures_Model(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		const events, last = 30, 1100
		var all []*Erasures // after each erasure
		var wants []map[uint64]uint64
		want := map[uint64]uint64{} // the first erasure of each position
		var s *Erasures
		for by := uint64(last - rapid.IntRange(0, 2*partsPerChunk).Draw(t, "erasures")); by < last; by++ {
			positions := rapid.SliceOfNDistinct(rapid.Uint64Range(1, events), 1, 3, rapid.ID).Draw(t, "erased")
			slices.Sort(positions)
			wiped := rapid.IntRange(0, 9).Draw(t, "wiped") == 0
			for _, p := range positions {
				if _, known := want[p]; wiped {
					want[p] = 0
				} else if !known {
					want[p] = by
				}
			}
			s = erasedAt(t, s, by, wiped, positions...)
			all, wants = append(all, s), append(wants, maps.Clone(want))
		}
		for i, s := range all {
			for p := uint64(0); p <= events+1; p++ {
				first, known := wants[i][p]
				if by, erased := s.FirstErasure(p); by != first || erased != known {
					t.Fatalf("after %d erasures position %d is erased by %d, %t; want %d, %t", i+1, p, by, erased, first, known)
				}
			}
		}
		after, through := rapid.Uint64Range(last-100, last).Draw(t, "after"), rapid.Uint64Range(last-100, last).Draw(t, "through")
		for _, after := range []uint64{0, after} {
			var between []uint64
			for p := uint64(1); p <= events; p++ {
				if by, erased := want[p]; erased && (after < by && by <= through || by == 0 && after == 0) {
					between = append(between, p)
				}
			}
			if got := s.PositionsBetween(after, through); !slices.Equal(got, between) {
				t.Fatalf("erased after %d up to %d: %v, want %v", after, through, got, between)
			}
		}
	})
}

// The cost of an erasure should not depend on the number of earlier ones.
func BenchmarkErasures(b *testing.B) {
	for _, earlier := range []uint64{0, 100_000} {
		b.Run(strconv.FormatUint(earlier, 10), func(b *testing.B) {
			var s *Erasures
			for by := range earlier {
				s = erasedAt(b, s, 2_000_000+by, false, 1+10*by, 5+10*by)
			}
			for by := uint64(0); b.Loop(); by++ {
				s = erasedAt(b, s, 3_000_000+by, false, 2+7*by)
				s.PositionsBetween(3_000_000+by-1, 3_000_000+by)
			}
		})
	}
}

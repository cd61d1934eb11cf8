package fsm

import (
	"slices"
	"testing"

	"cairn/event"
)

// A basis is an append condition that an earlier read is still current. Nodes remember only recent deletions individually. For an older
// basis, they cannot tell which deletions followed the read, so they check it against all deleted events.
//
// That stricter check must apply to every attempt of an append, even one that the leader has verified up to a recent position.
// Otherwise a retry could fail the stricter check while a delayed first attempt passes. The append would then commit after the client
// was told that it had failed.
func TestBasis_OlderThanRememberedDeletions(t *testing.T) {
	const size, rounds = 50_000, 12
	var r rewrites
	for round := range uint64(rounds) {
		positions := make([]uint64, size-1)
		for i := range positions {
			positions[i] = round*size + uint64(i) + 1
		}
		c, err := event.SystemCommand(event.StreamDeletions, event.TypeStreamsDeleted,
			event.StreamsDeleted{Streams: []event.DeletedStream{{Stream: "a", Positions: event.DeletedPositions(positions)}}})
		if err != nil {
			t.Fatal(err)
		}
		c.Append.Events[0].Position = (round + 1) * size
		if r.Deletions, err = r.Deletions.With(&c.Append.Events[0]); err != nil {
			t.Fatal(err)
		}
		for missed := range round + 1 {
			basis := &event.Condition{Stream: "a", After: (missed+1)*size - 1}
			got, verified := r.deleted(basis, basis.After), r.deleted(basis, r.Deletions.NewestPosition()-1)
			listed := slices.ContainsFunc(got.Lists, func(list []uint64) bool { return list[len(list)-1] == basis.After })
			if !listed && !got.Set.Has(basis.After) || verified.Set != got.Set {
				t.Fatalf("after deletion %d, a basis before deletion %d misses deleted events", round, missed)
			}
			if age := round - missed; age < 3 && !listed || age >= 6 && listed {
				t.Fatalf("after deletion %d, deletion %d is remembered: %t", round, missed, listed)
			}
		}
	}
}

package removed

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"testing"

	"cairn/event"
)

type mapLog map[uint64]event.Event

func (l mapLog) Read(position uint64) (event.Event, error) { return l[position], nil }

// Deletion d covers the positions that equal d modulo 20. The test varies how many deletions have had their payloads released for
// overwriting, from none to all.
func TestDeletions_Replayed(t *testing.T) {
	const deletions, events = 20, 10_000
	for count := range deletions + 1 {
		var s *Deletions
		log := mapLog{}
		apply := func(method func(*Deletions, *event.Event) (*Deletions, error), body any) {
			data, err := json.Marshal(body)
			e := event.Event{Position: uint64(events + len(log)), Data: data}
			if log[e.Position] = e; err == nil {
				s, err = method(s, &e)
			}
			if err != nil {
				t.Fatal(err)
			}
		}
		for d := range uint64(deletions) {
			var body event.StreamsDeleted
			for p := deletions + d; p < events; p += deletions {
				body.Streams = append(body.Streams, event.DeletedStream{Stream: fmt.Sprint(p), Positions: event.DeletedPositions([]uint64{p})})
			}
			apply((*Deletions).With, body)
		}
		var released [deletions]bool
		for _, d := range rand.New(rand.NewPCG(uint64(count), 1)).Perm(deletions)[:count] {
			apply((*Deletions).ReplayPermit, event.DeletionsReleased{Deletions: []uint64{uint64(events + d)}})
			released[d] = true
		}
		s, err := s.FinishReplay(log)
		if err != nil || s.AnyWipeable() != (count > 0) {
			t.Fatalf("%d released: AnyWipeable is %t, %v", count, s.AnyWipeable(), err)
		}
		for p := uint64(deletions); p < events; p++ {
			if !s.Deleted(p) || s.IsWipeable(p) != released[p%deletions] {
				t.Fatalf("%d released: position %d is deleted: %t, gone: %t", count, p, s.Deleted(p), s.IsWipeable(p))
			}
		}
	}
}

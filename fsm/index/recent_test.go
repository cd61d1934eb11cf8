package index

import (
	"fmt"
	"math/rand/v2"
	"testing"

	"cairn/event"
)

// recentIDs must never report a stored event ID as absent, even if streams evict each other from its few slots or began before
// the first client-supplied ID.
func TestRecentIDs_NeverRuleOutAStoredID(t *testing.T) {
	ruledOut := 0
	for seed := range uint64(50) {
		rng, r := rand.New(rand.NewPCG(seed, 1)), recentIDs{size: 8}
		versions, stored := map[string]uint64{}, map[[2]string]bool{}
		for i := range 1000 {
			stream, id := fmt.Sprint("cart-", i/20+rng.IntN(6)), fmt.Sprint(rng.IntN(30))
			if r.lacks(stream, id) {
				ruledOut++
				if stored[[2]string{stream, id}] {
					t.Fatalf("seed %d: ID %s of %s is ruled out", seed, id, stream)
				}
			}
			versions[stream]++
			e := event.Event{Stream: stream, Version: versions[stream], ID: id, IDChosen: i > 10 && rng.IntN(3) > 0}
			if r.add(&e); e.IDChosen {
				stored[[2]string{stream, id}] = true
			}
		}
	}
	if ruledOut < 15_000 {
		t.Errorf("only %d of 50,000 IDs were ruled out", ruledOut)
	}
}

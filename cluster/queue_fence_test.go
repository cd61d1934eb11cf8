package cluster

import (
	"slices"
	"testing"
)

// A sender that took its slot before an erasure was dequeued must not build a batch until that erasure is applied.
func TestQueue_FenceStopsEarlierSlot(t *testing.T) {
	const slots, batchBytes = 2, len("erasure")
	q := newTestQueue(100, 1000, slots, batchBytes)
	erasure := groupOf("erasure")
	erasure.fence = true
	if !q.put(erasure) || !q.put(groupOf("retry")) {
		t.Fatal("a group got no slot, want one for each")
	}

	first := q.nextBatch()
	if got := commandsOf(first); !slices.Equal(got, []string{"erasure"}) {
		t.Fatalf("first batch = %q, want only the erasure", got)
	}
	if got := commandsOf(q.nextBatch()); got != nil {
		t.Fatalf("batch during the erasure = %q, want none", got)
	}

	q.completed(first, timing{})
	if !q.renew() {
		t.Fatal("got no slot after the erasure, want one")
	}
	if got := commandsOf(q.nextBatch()); !slices.Equal(got, []string{"retry"}) {
		t.Errorf("batch after the erasure = %q, want the retry", got)
	}
}

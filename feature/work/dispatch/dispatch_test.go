package dispatch_test

import (
	"testing"

	"cairn/feature/work/dispatch"
)

// A worker that retries a pending request gets the same events, and the remaining events stay available to other workers.
func TestDispatch_RetryOfPendingRequest(t *testing.T) {
	w := newGroupModel(t)
	for _, stream := range []string{"k-1", "k-2", "k-3"} {
		w.apply(appended(one(stream)))
	}
	ann, ben := dispatch.Request{ID: "r1", Worker: "ann", Max: 1, Run: 1}, dispatch.Request{ID: "r2", Worker: "ben", Max: 1, Run: 1}
	leases, err := dispatch.Dispatch(t.Context(), w.m, w, w.group(), []dispatch.Request{ann, ben, ann})
	if err != nil || leases[0] == nil || leases[1] == nil || leases[2] == nil {
		t.Fatalf("%+v, %v", leases, err)
	}
	if leases[0].Fence != leases[2].Fence || leases[0].Again || !leases[2].Again || leases[1].Fence == leases[0].Fence {
		t.Errorf("got %+v, %+v and %+v", leases[0], leases[1], leases[2])
	}
	if next := w.dispatch(w.group(), dispatch.Request{ID: "r3", Max: 1, Run: 1}); next.Keys[0].Key != "k-3" {
		t.Errorf("then %+v", next)
	}
}

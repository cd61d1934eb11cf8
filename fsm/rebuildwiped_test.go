package fsm

import (
	"testing"

	"cairn/event"
)

// A rebuild fails if a payload was overwritten but the log contains no erasure for it yet.
func TestFold_DetectsPrematureWipe(t *testing.T) {
	f := stateFold{options: &FoldOptions{}, state: newState(), missing: []uint64{3}}
	if err := f.complete(); err == nil {
		t.Error("a wiped event that is not erased yet was passed over")
	}
	erasure := event.Event{Stream: event.StreamErasures, Type: event.TypePayloadsErased, Position: 5, Data: []byte(`{"positions":[3]}`)}
	var err error
	if f.state.Erasures, err = f.state.Erasures.With(&erasure); err != nil {
		t.Fatal(err)
	}
	if err := f.complete(); err != nil {
		t.Error(err)
	}
}

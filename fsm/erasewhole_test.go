package fsm

import (
	"slices"
	"testing"

	"cairn/event"
)

// The events by which whole streams were found are erased last, and together.
func TestErasePlan_Parts(t *testing.T) {
	p := ErasePlan{found: []uint64{1, 2}}
	for position := range uint64(event.MaxErased + 1) {
		p.Positions = append(p.Positions, position+1)
	}
	parts := p.Parts()
	if len(parts) != 2 || !slices.Equal(parts[0], []uint64{3}) || !slices.Equal(parts[1], slices.Delete(slices.Clone(p.Positions), 2, 3)) {
		t.Errorf("got %d parts, and the first has %d positions", len(parts), len(parts[0]))
	}
}

package removal

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"cairn/event"
)

// A large deletion is split into several events, each within the size limit.
func TestDeletePlan_Parts(t *testing.T) {
	var p DeletePlan
	whole := 0
	for range 3 {
		part := p.openPart()
		part.add(event.DeletedStream{Stream: "s", Whole: true}, event.MaxDeleted)
		whole++
	}
	for i := range event.MaxDeletedStreams + 1 {
		p.openPart().add(event.DeletedStream{Stream: fmt.Sprint("s-", i)}, 1)
	}
	if len(p.parts) != whole+2 {
		t.Errorf("%d parts", len(p.parts))
	}
	for i := range 1000 {
		p.openPart().add(event.DeletedStream{Stream: strings.Repeat("<", event.MaxStream) + fmt.Sprint(i)}, 1)
	}
	commands, err := p.Commands(event.History{}, "", "")
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range commands {
		if n := len(c.Append.Events[0].Data); n > event.MaxData {
			t.Errorf("an event of %d bytes", n)
		}
	}
}

// The events that were found first are erased together in the last part.
func TestErasePlan_Parts(t *testing.T) {
	p := ErasePlan{}
	for position := range uint64(event.MaxErased + 1) {
		p.positionsInFoundOrder = append(p.positionsInFoundOrder, event.MaxErased+1-position)
	}
	parts := p.Parts()
	if len(parts) != 2 || !slices.Equal(parts[0], []uint64{1}) || !slices.Equal(parts[1], slices.Sorted(slices.Values(p.positionsInFoundOrder))[1:]) {
		t.Errorf("got %d parts, and the first has %d positions", len(parts), len(parts[0]))
	}
}

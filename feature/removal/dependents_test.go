package removal_test

import (
	"fmt"
	"slices"
	"testing"

	"cairn/event"
	"cairn/feature/removal"
	. "cairn/fsm/fsmtest"
)

// A running workflow depends on the events since it last started or restarted itself, and on unconsumed events from before the
// restart.
func TestNeedingProcesses(t *testing.T) {
	w := newClockwork(t)
	w.apply(SystemCommand(t, event.StreamGroups, event.TypeGroupDefined, event.GroupDefined{
		Name: "k", Definition: []byte(`{"match":{"types":["Placed","Paid","k.Woken"]},"key":"tag:order"}`),
	}))
	add := func(stream, typ, id, data string) uint64 {
		o := w.apply(Appended(One(stream, typ, func(e *event.Event) {
			e.Tags, e.Data, e.ID, e.IDChosen = []string{"order:7"}, []byte(data), id, id != ""
		})))
		if o.Code != event.Accepted {
			t.Fatalf("%+v", o)
		}
		return o.First
	}
	placed := add("placed", "Placed", "", "{}")
	first := add("k-7", "k.Begun", "", fmt.Sprintf(`{"after":%d}`, placed))
	kept, taken := add("kept", "Paid", "", "{}"), add("taken", "Paid", "", "{}")
	woken := add("woken", "k.Woken", "", "null")
	restart := add("k-7", "k.Begun", "", fmt.Sprintf(`{"after":%d,"early":[%d],"state":1}`, woken, kept))
	add("k-7", "k.Waiting", "", `{"id":"w"}`)
	later, other := add("later", "Paid", "", "{}"), add("other", "Noted", "", "{}")
	up, cancel := add("up", "k.Woken", "w", "null"), add("cancel", "k.Woken", "", `{"cancel":"no"}`)

	events := []removal.DependentWorkflow{{Name: "k", Tag: "order:7", NeedsEvents: true}}
	tests := []struct {
		target          removal.DeleteTarget
		position        uint64
		deleted, erased []removal.DependentWorkflow
	}{
		{removal.DeleteTarget{Stream: "placed"}, placed, nil, nil},
		{removal.DeleteTarget{Stream: "k-7", BeforeVersion: 2}, first, nil, nil},
		{removal.DeleteTarget{Stream: "k-7", BeforeVersion: 3}, restart, events, events},
		{removal.DeleteTarget{Stream: "kept"}, kept, events, events},
		{removal.DeleteTarget{Stream: "taken"}, taken, nil, nil},
		{removal.DeleteTarget{Stream: "woken"}, woken, nil, nil},
		{removal.DeleteTarget{Stream: "later"}, later, events, events},
		{removal.DeleteTarget{Stream: "other"}, other, nil, nil},
		{removal.DeleteTarget{Stream: "up"}, up, events, nil},
		{removal.DeleteTarget{Stream: "cancel"}, cancel, events, events},
	}
	for _, ended := range []bool{false, true} {
		if ended {
			add("k-7", "k.Ended", "", "{}")
		}
		for _, test := range tests {
			if ended {
				test.deleted, test.erased = nil, nil
			}
			if got, err := removal.DependentsOfDeletion(t.Context(), w.m.Machine, test.target); err != nil || !slices.Equal(got, test.deleted) {
				t.Errorf("ended %v, deletion of %+v: got %v, %v, want %v", ended, test.target, got, err, test.deleted)
			}
			if got, err := removal.DependentsOfErasure(t.Context(), w.m.Machine, []uint64{test.position}); err != nil || !slices.Equal(got, test.erased) {
				t.Errorf("ended %v, erasure in %+v: got %v, %v, want %v", ended, test.target, got, err, test.erased)
			}
		}
	}
}

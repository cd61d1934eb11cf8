package fsm

import (
	"strings"
	"testing"

	"cairn/event"
)

func TestLineage_PlaceIn(t *testing.T) {
	const logID = "0190a5b6-7c00-7000-8000-000000000001"
	m := &Machine{decider: decider{state: state{logID: logID}}}
	id := func(position uint64) string {
		events := []event.Event{{Position: position, Time: 1_800_000_000_123_456_789}}
		if err := m.decider.assignIDs(events, &[16]byte{1}); err != nil {
			t.Fatal(err)
		}
		return events[0].ID
	}
	const other = "0190a5b6-7c00-7000-8000-000000000002"
	own, heir, stranger := lineage{log: logID}, lineage{other, []event.Ancestor{{Log: logID, Position: 9}}}, lineage{log: other}
	for _, position := range []uint64{1, 1<<30 - 1, 1 << 30, 1<<42 - 1} {
		id := id(position)
		if got := own.positionIn(id); got != position {
			t.Errorf("%s names position %d, want %d", id, got, position)
		}
		if heir.positionIn(id) != position || stranger.positionIn(id) != 0 {
			t.Errorf("%s names %d in a log that goes on from its own, %d in another", id, heir.positionIn(id), stranger.positionIn(id))
		}
	}
	// Every release must derive the same ID.
	if got, want := id(5), "01a3185c-507b-7000-8000-0005d4070001"; got != want {
		t.Errorf("the id of position 5 is %s, want %s", got, want)
	}
	for _, none := range []string{"", "x", "0001", logID[:35] + "x", strings.Repeat("0", 32) + "0001"} {
		if got := own.positionIn(none); got != 0 {
			t.Errorf("%q names position %d", none, got)
		}
	}
	if (lineage{}).positionIn("") != 0 {
		t.Error("nothing names a place")
	}
}

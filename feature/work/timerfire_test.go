package work

import (
	"testing"

	"cairn/event"
	"cairn/fsm"
)

func TestDueTimer_UnknownBasisIsUnexpected(t *testing.T) {
	failed := event.Outcome{Code: event.ConditionFailed, Conflict: &event.Conflict{Kind: event.UnchangedSince, Change: event.ChangeDeleted}}
	for bases, want := range map[fsm.BasisState]bool{fsm.BasisChanged: false, fsm.BasisUnknown: true} {
		due := DueTimer{Append: &event.Append{}, bases: bases}
		end, _ := due.After(&failed)
		if end == nil || end.Unexpected != want {
			t.Errorf("bases in state %d: got the ending %+v, want a refusal with Unexpected = %v", bases, end, want)
		}
	}
}

package backup

import (
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"cairn/event"
	"cairn/feature/removal"
	"cairn/feature/work"
)

// A released deletion affects a restore that includes a timer's copy of an event, even if it excludes the event.
func TestChangesEarlier_TimerCopy(t *testing.T) {
	const copyAt, eventAt, deletionAt = 5, 10, 20
	deletion, err := event.SystemCommand(event.StreamDeletions, event.TypeStreamsDeleted, event.StreamsDeleted{Streams: []event.DeletedStream{{
		Stream: "session-1", Through: 1, Positions: event.DeletedPositions([]uint64{eventAt}), Timers: event.DeletedPositions([]uint64{copyAt}),
	}}})
	must(t, err)
	release, err := event.SystemCommand(event.StreamDeletions, event.TypeDeletionsReleased, event.DeletionsReleased{Deletions: []uint64{deletionAt}})
	must(t, err)
	later := []event.Event{deletion.Append.Events[0], release.Append.Events[0]}
	later[0].Position = deletionAt

	for last, want := range map[uint64]bool{copyAt - 1: false, copyAt: true} {
		if got, err := changesEarlier(later, last); got != want || err != nil {
			t.Errorf("for a restore to position %d: got %t and %v, want %t", last, got, err, want)
		}
	}
}

// A restore repeats an unreleased deletion if a later one of the stream was released. It must then also remove the timer's copy.
func TestRestore_TimerOfRepeatedDeletion(t *testing.T) {
	s := &shop{source: newSourceAt(t, testLogID, event.ClusterVersionNewest), t: t, then: map[uint64]map[string]string{}}
	deleteBefore := func(version uint64) uint64 {
		plan, err := removal.PlanDeletion(t.Context(), s.machine, removal.DeleteTarget{Stream: "session-1", BeforeVersion: version})
		must(t, err)
		commands, err := plan.Commands(event.History{Log: testLogID}, "", "")
		must(t, err)
		return s.do(commands...).Last
	}
	scheduled := event.Append{Events: []event.Event{{Stream: "session-1", Type: "Reminded", Data: []byte(`"secret"`)}}}
	pending := s.do(s.own(work.TimerCommand(&scheduled, "k/0", event.TimerSet{Due: entryTime(1).UnixNano()})))
	if !fireTimer(t, s.source) {
		t.Fatal("the timer did not fire")
	}
	closed := event.Append{Events: []event.Event{{Stream: "session-1", Type: "Closed", ID: "closed", Data: []byte(`{}`)}}}
	restorePoint := s.do(event.Command{Kind: event.KindAppend, Append: closed}).Last
	deleteBefore(2)
	second := deleteBefore(0)
	release := event.DeletionsReleased{Deletions: []uint64{second}, Through: second}
	if o := s.do(s.own(event.SystemCommand(event.StreamDeletions, event.TypeDeletionsReleased, release))); !o.OK() {
		t.Fatalf("the release got %+v, want success", o)
	}

	fs := vfs.NewMem()
	_, err := runBackup(fs, s.source)
	must(t, err)
	_, err = restoreTo(fs, "/srv/restored", RestoreOptions{Position: restorePoint})
	must(t, err)
	restored, err := openData(fs, "/srv/restored")
	must(t, err)
	v := restored.machine.View(0)
	stored, err := v.Stored(pending.First + 1)
	v.Close()
	if err != nil || !stored.Erased {
		t.Errorf("the timer's copy has %q and %v, want no payload", stored.Data, err)
	}
	must(t, restored.close())
}

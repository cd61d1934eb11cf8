package backup

import (
	"fmt"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"cairn/event"
	"cairn/feature/removal"
	"cairn/feature/work"
)

func TestRestore_KeepsAppendAndTimersTogether(t *testing.T) {
	fs, n := vfs.NewMem(), newSourceAt(t, testLogID, event.ClusterVersionAtomicTimers)
	set, err := event.SystemCommand(event.StreamTimers, event.TypeTimerSet, event.TimerSet{Due: testNow().UnixNano(), Attached: true})
	must(t, err)
	c, later := visit(1), visit(2)
	must(t, c.Append.AttachTimers(append(set.Append.Events, event.Event{
		Stream: event.StreamTimers, Type: event.TypeTimerAppend, ContentType: event.AppendContent, Data: event.EncodeCommand(nil, &later),
	})))
	outcomes := n.apply(t, entryTime(1), visit(0), c, visit(3))
	before, last := outcomes[0].Last, outcomes[1].Last
	if last != before+4 {
		t.Fatalf("got %+v, want three system events before the second append", outcomes)
	}
	_, err = runBackup(fs, n)
	must(t, err)
	for at, want := range map[uint64]uint64{before + 1: before, last - 1: before, last: last} {
		r, err := restoreTo(fs, fmt.Sprint("/srv/", at), RestoreOptions{Position: at})
		must(t, err)
		if r.Position != want {
			t.Errorf("a restore to position %d ended at %d, want %d", at, r.Position, want)
		}
	}
}

// fireTimer proposes the append of the only due timer, unless it is erased, and reports whether it was accepted.
func fireTimer(t *testing.T, n *source) bool {
	t.Helper()
	due, _, err := work.DueTimers(n.machine, testNow().UnixNano(), 1, 1<<20, nil)
	must(t, err)
	if len(due) == 0 || due[0].Append == nil {
		return false
	}
	return n.apply(t, entryTime(2), event.Command{Kind: event.KindAppend, Append: *due[0].Append})[0].OK()
}

// A timer fires again after a restore although its basis precedes the restore, unless a deletion has wiped its copy.
func TestRestore_TimerOfDeletedEvent(t *testing.T) {
	for _, released := range []bool{false, true} {
		s := &shop{source: newSourceAt(t, testLogID, event.ClusterVersionNewest), t: t, then: map[uint64]map[string]string{}}
		scheduled := event.Append{
			Events:     []event.Event{{Stream: "session-1", Type: "Reminded", Data: []byte(`"secret"`)}},
			Conditions: []event.Condition{{Kind: event.UnchangedSince, Stream: "session-1", After: s.last()}},
		}
		pending := s.do(s.own(work.TimerCommand(&scheduled, "k/0", event.TimerSet{Due: entryTime(1).UnixNano()})))
		if !fireTimer(t, s.source) {
			t.Fatal("the timer did not fire")
		}
		fired := s.last()
		s.delete("session-1")
		if released {
			s.release()
		}
		fs := vfs.NewMem()
		_, err := runBackup(fs, s.source)
		must(t, err)
		for at := pending.Last; at <= s.last(); at++ {
			dir := fmt.Sprint("/srv/", at)
			r, err := restoreTo(fs, dir, RestoreOptions{Position: at})
			must(t, err)
			must(t, checkDir(fs, dir))
			restored, err := openData(fs, dir)
			must(t, err)
			v := restored.machine.View(0)
			stored, err := v.Stored(pending.First + 1)
			v.Close()
			must(t, err)
			if want := released || at > fired; stored.Erased != want || r.Lost > 0 {
				t.Errorf("released %v, position %d: copy removed = %v with %d lost events, want %v with none", released, at, stored.Erased, r.Lost, want)
			}
			if got, want := fireTimer(t, restored), !released && at < fired; got != want {
				t.Errorf("released %v, position %d: timer fired = %v, want %v", released, at, got, want)
			}
			must(t, restored.close())
		}
	}
}

// A restore to any point omits a cancelled timer's copy once its deletion has been released.
func TestRestore_CancelledTimerOfDeletedStream(t *testing.T) {
	for _, released := range []bool{false, true} {
		s := &shop{source: newSourceAt(t, testLogID, event.ClusterVersionNewest), t: t, then: map[uint64]map[string]string{}}
		scheduled := event.Append{Events: []event.Event{{Stream: "session-1", Type: "Reminded", Data: []byte(`"secret"`)}}}
		s.do(event.Command{Kind: event.KindAppend, Append: scheduled})
		pending := s.do(s.own(work.TimerCommand(&scheduled, "k/0", event.TimerSet{Due: entryTime(1).UnixNano()})))
		s.do(s.own(work.EndTimerCommand(pending.First, event.TimerCancelled, "")))
		s.delete("session-1")
		c, err := removal.PlanTimerDeletion(t.Context(), s.machine)
		must(t, err)
		deleted := s.do(*c).Last // a restore includes only whole appends
		if released {
			s.release()
		}
		fs := vfs.NewMem()
		_, err = runBackup(fs, s.source)
		must(t, err)
		for at := pending.Last; at <= s.last(); at++ {
			dir := fmt.Sprint("/srv/", at)
			r, err := restoreTo(fs, dir, RestoreOptions{Position: at})
			must(t, err)
			must(t, checkDir(fs, dir))
			restored, err := openData(fs, dir)
			must(t, err)
			timer, err := work.TimerByID(restored.machine, "k/0")
			must(t, err)
			isRemoved := timer.Append == nil || timer.Outlined
			if want := released || at >= deleted; isRemoved != want || timer.Outlined != (at >= deleted) || r.Lost > 0 {
				t.Errorf("released %v, position %d: got %+v with %d lost events, want removed = %v with none", released, at, timer, r.Lost, want)
			}
			must(t, restored.close())
		}
	}
}

package backup

import (
	"fmt"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"cairn/event"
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

package fsm_test

import (
	"errors"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"cairn/event"
	. "cairn/fsm/fsmtest"
	eventlog "cairn/log"
)

// An event can be found by its ID, including a server-generated one, even if the node's clock was wrong.
func TestView_EventByID(t *testing.T) {
	m := OpenMachine(t, vfs.NewMem(), nil)
	defer m.Close()
	now := time.Now().UnixNano()
	var entries []entry
	var ids []string
	for i := range 200 {
		a := One("a", "T")
		if i%7 == 0 {
			a = One("a", "T", WithID(event.NewID()))
		}
		ids = append(ids, a.Events[0].ID)
		at := now + int64(i)*int64(time.Minute) // the IDs contain the current time, so nearly all entry times differ from them
		entries = append(entries, entry{time: at, appends: []event.Append{a, One("b", "T")}})
	}
	Outcomes(t, m, rafted(entries))
	v := m.View(0)
	defer v.Close()
	for i, id := range ids {
		if e, err := v.EventByID("a", id); err != nil || e.ID != id || e.Version != uint64(i+1) {
			t.Fatalf("event %d: %+v, %v", i, e, err)
		}
	}
	for _, none := range [][2]string{{"b", ids[3]}, {"c", ids[3]}, {"a", event.NewID()}, {"a", "x"}, {"a", "01a291ee-d618-4a0a-8398-c5e1748800d7"}} {
		if _, err := v.EventByID(none[0], none[1]); !errors.Is(err, eventlog.ErrNotFound) {
			t.Errorf("%s: got %v", none, err)
		}
	}
	near, err := v.VersionSince("a", 200, now+int64(9*time.Minute))
	if err != nil || near != 10 {
		t.Errorf("the version of then is %d, %v", near, err)
	}
}

package fsm_test

import (
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"cairn/event"
	"cairn/fsm"
	. "cairn/fsm/fsmtest"
)

// Opening a view after Close must be safe, because a request may still be running during shutdown.
func TestView_AfterClose(t *testing.T) {
	m, l := OpenMachine(t, vfs.NewMem(), nil), NewLedger(t)
	Outcomes(t, m, l.Logs)
	Decided(t, m, l.Add(Appended(Paid("account-1", "a"))))
	if err := m.Close(); err != nil {
		t.Fatal(err)
	}
	for range 2 {
		v := m.View(0)
		each := func(s fsm.Selection) error {
			return v.Each(t.Context(), s, func(*event.Event) (bool, error) { return true, nil })
		}
		_, ofEvent := v.Event(1)
		_, ofVersion := v.Version("account-1")
		_, ofStreams := v.Streams("", "", 1)
		_, _, ofLookup := v.Lookup("a", "account-1")
		for i, err := range []error{ofEvent, ofVersion, ofStreams, ofLookup, each(fsm.Selection{}), each(fsm.Selection{Filter: event.Filter{Category: "account"}})} {
			if err == nil {
				t.Errorf("read %d has no error", i)
			}
		}
		v.Close()
	}
}

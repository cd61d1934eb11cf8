package fsm

import (
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"cairn/event"
)

// A request that was cut off at a stop may still ask for a view.
func TestView_AfterClose(t *testing.T) {
	m, l := openMachine(t, vfs.NewMem(), nil), newLedger(t)
	outcomes(t, m, l.logs)
	decided(t, m, l.add(appended(paid("account-1", "a"))))
	if err := m.Close(); err != nil {
		t.Fatal(err)
	}
	for range 2 {
		v := m.View(0)
		each := func(s Selection) error {
			return v.Each(t.Context(), s, func(*event.Event) (bool, error) { return true, nil })
		}
		_, ofEvent := v.Event(1)
		_, ofVersion := v.Version("account-1")
		_, ofStreams := v.Streams("", "", 1)
		_, _, ofLookup := v.Lookup("a", "account-1")
		for i, err := range []error{ofEvent, ofVersion, ofStreams, ofLookup, each(Selection{}), each(Selection{Filter: event.Filter{Category: "account"}})} {
			if err == nil {
				t.Errorf("read %d has no error", i)
			}
		}
		v.Close()
	}
}

package removed

import (
	"testing"
	"time"

	"cairn/event"
)

// Expiry uses only the leaders' clock readings from the last day, so older ones are dropped.
func TestExpiry_RetainsOneDayOfClockRecords(t *testing.T) {
	var x *Expiry
	with := func(typ string, body any) {
		t.Helper()
		c, err := event.SystemCommand(event.StreamDeletions, typ, body)
		if err == nil {
			x, err = x.With(&c.Append.Events[0])
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	with(event.TypeExpirySet, event.ExpirySet{Category: "k", After: "1h"})
	for hour := range int64(30) {
		with(event.TypeExpiryClock, event.ExpiryClock{Clock: time.Unix(hour*3600, 0), Ran: "1h"})
	}
	if len(x.clocks) != 25 {
		t.Errorf("%d notes, want 25", len(x.clocks))
	}
}

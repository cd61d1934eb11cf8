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

// Expiry keeps advancing on a node that never runs for a whole hour.
func TestExpiry_FrequentRestarts(t *testing.T) {
	const run, runs = 52 * time.Minute, 100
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
	with(event.TypeExpirySet, event.ExpirySet{Category: "k", After: "1m"})

	now := time.Unix(0, 0)
	for restarts := range runs {
		var ran time.Duration
		for range run / time.Minute {
			now = now.Add(time.Minute)
			ran += time.Minute
			if x.MustNote(now.UnixNano(), ran) {
				with(event.TypeExpiryClock, event.ExpiryClock{Clock: now, Ran: ran.String()})
				ran = 0
			}
		}
		late := time.Duration(now.UnixNano() - x.SteadyTime(now.UnixNano(), ran))
		if limit := noteClockEvery + time.Duration(min(restarts, 30))*noteDistrustedEvery; late < 0 || late > limit {
			t.Fatalf("after %d restarts, expiry is %s late, want at most %s", restarts, late, limit)
		}
	}
}

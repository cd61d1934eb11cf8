package process

import (
	"fmt"
	"testing"
	"time"

	"cairn/client"
	"cairn/client/internal/clienttest"
	"cairn/event"
)

// Workers of earlier releases store no metadata, so the history records neither what a wait was for nor that a step was inserted.
func TestEarlierRelease(t *testing.T) {
	d := &diary{keys: map[string]bool{}}
	d.test = newTest(t, func(p *Process) error {
		d.do(p, "Late")
		p.Sleep(day)
		d.do(p, "Charged")
		if p.WaitFor(0, "OrderCancelled") != nil || p.WaitFor(time.Hour, "OrderCancelled", "PaymentReceived") == nil {
			return Failure("not paid")
		}
		p.Sleep(30 * day)
		d.do(p, "Shipped")
		return nil
	})
	d.begun = d.test.Now()
	placed := clienttest.OrderEvent("OrderPlaced")
	placed.Stream, placed.ID = "order-7", "placed"
	id := func(what string, n int) string { return client.ReactionID(&placed, "fulfil/"+what, n) }
	own := func(typ, id, format string, args ...any) event.Event {
		return event.Event{Stream: "fulfil-7", Type: typ, ID: id, Data: fmt.Appendf(nil, format, args...), Tags: placed.Tags}
	}
	sleeps := func(n int, days time.Duration) event.Event {
		return own("fulfil.Waiting", "", `{"id":%q,"for":[],"until":%q,"worker":"old"}`, id("wait/", n), dateText(d.begun.Add(days*day)))
	}
	clienttest.NoError(t, d.test.Append(placed, clienttest.OrderEvent("PaymentReceived"), clienttest.OrderEvent("OrderCancelled"),
		own("fulfil.Begun", "", `{"after":1}`), sleeps(0, 0), own("fulfil.Waited", id("wait/", 0), `{}`), own("Charged", id("Charged", 0), `1`),
		own("fulfil.Waited", id("wait/OrderCancelled", 0), `{}`), own("fulfil.Waited", id("wait/PaymentReceived", 0), `{"heard":2}`),
		sleeps(1, 5), own("Late", id("Late", 0), `1`), sleeps(1, 5)))
	clienttest.NoError(t, d.test.Advance(5*day))
	woken := clienttest.OrderEvent("fulfil.Woken") // as appended by its timer
	woken.ID = id("wait/", 1)
	clienttest.NoError(t, d.test.Append(woken))
	d.want(t, "Shipped@5")
	want(t, d.test, "Begun Waiting Waited Charged Waited Waited Waiting Late Waiting Waited Shipped Ended")
	if got := d.test.Events("fulfil-7")[9].ID; got != woken.ID {
		t.Errorf("an earlier worker would not find the outcome %s", got)
	}
}

package processes_test

import (
	"strings"
	"testing"
)

// All instances of the workflow "fulfil" share one stream for their timeouts. Erasing one customer must neither suggest
// erasing that stream nor remove another customer's timeout.
func TestErase_SparesOtherTimeouts(t *testing.T) {
	s := serveShop(t)
	s.sleeps(2, forPaid)
	s.Post("/v1/streams/ann/events", `{"type":"Placed","tags":["order:1","customer:1"],"correlation_id":"visit"}`).Check(t, 201)
	s.lease().report(`"waits":`+forPaid).Check(t, 200)
	s.Post("/v1/streams/fulfil/events", `{"type":"fulfil.Woken","tags":["order:1"],"correlation_id":"visit"}`).Check(t, 201)
	for _, tag := range []string{"customer:1", "order:1"} {
		if a := s.Post(dryRun, `{"tag":"`+tag+`"}`); a.Status != 200 || strings.Contains(a.Body, `"related"`) || strings.Contains(a.Body, `"mixed"`) {
			t.Errorf("the plan for %s suggests other streams: %s", tag, a.Body)
		}
	}
	s.tell("cancel", `,"reason":"Ann called"`).Check(t, 200)
	s.Post(erasures, `{"tag":"customer:1","whole_streams":true,"reason":"r"}`).Check(t, 202)
	s.wantCount("/v1/timers", "order:2", 1)
}

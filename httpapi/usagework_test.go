package httpapi_test

import (
	"encoding/json"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"cairn/event"
	"cairn/httpapi/apitest"
)

// A worker whose token is paused receives no new events, even through a pending request. It can still report results for its
// leased events.
func TestLimit_Worker(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ts, wild := limitedServer(t, apitest.NewNode(), 0)
		ts.Do("PUT", "/v1/groups/mailer", `{"match":{"category":"order"},"lease":"10m"}`, apitest.IsJSON, ts.Operator()).Check(t, 201)
		ts.Store.AddEvents(event.Event{Stream: "order-1", Type: "T"})
		var leased struct {
			Deliveries []struct {
				Fence uint64
				Event struct{ Position uint64 }
			}
		}
		if a := ts.Post("/v1/groups/mailer/lease", `{"wait":"10s"}`, wild); json.Unmarshal([]byte(a.Body), &leased) != nil || len(leased.Deliveries) != 1 {
			t.Fatalf("lease: %d %s", a.Status, a.Body)
		}
		time.AfterFunc(time.Second, func() { ts.pauseWild(true) })
		time.AfterFunc(5*time.Second, func() { ts.Store.AddEvents(event.Event{Stream: "order-2", Type: "T"}) })
		ts.Post("/v1/groups/mailer/lease", `{"wait":"10s"}`, wild).Check(t, 200, `"deliveries":[]`)
		time.Sleep(5 * time.Second)
		ts.Post("/v1/groups/mailer/lease", `{}`, wild).Check(t, 429)
		d := leased.Deliveries[0]
		results := fmt.Sprintf(`{"results":[{"position":%d,"fence":%d,"result":"done"}]}`, d.Event.Position, d.Fence)
		ts.Post("/v1/groups/mailer/settle", results, wild).Check(t, 200, `"status":200`)
		if read := ts.totals(ts.Operator())["wild"].Total.Read; read != 1 {
			t.Errorf("%v events count as read, want 1", read)
		}
	})
}

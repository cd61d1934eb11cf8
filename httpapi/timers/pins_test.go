package timers_test

import (
	"encoding/json"
	"fmt"
	"testing"

	"cairn/httpapi/apitest"
)

// Each way to write sends the data of version 1 while version 2 is the latest.
func TestPins_EveryWayToWrite(t *testing.T) {
	const timer = `{"in":"1m",` + expired + `}`
	for name, c := range map[string]struct {
		status int
		body   func(*holds) string
	}{
		"timer":          {202, func(*holds) string { return timer }},
		"attached timer": {201, func(*holds) string { return `{` + held + `,"timers":[` + timer + `]}` }},
		"replacement":    {202, func(*holds) string { return `{"replaces":"k/0",` + timer[1:] }},
		"answer":         {201, func(h *holds) string { return `{` + expired + `,` + h.settles() + `}` }},
		"answer's timer": {201, func(h *holds) string { return `{` + held + `,"timers":[` + timer + `],` + h.settles() + `}` }},
	} {
		t.Run(name, func(t *testing.T) {
			h := serveHolds(t)
			h.Registers(t, "Expired", `{"schema":{"required":["amount"]}}`,
				`{"schema":{"required":["cents"]},"upcast":"{'cents': data.amount * 100}","examples":[{"old":{"amount":1},"new":{"cents":100}}]}`)
			h.Post("/v1/append", `{"in":"1m",`+held+`}`, "Idempotency-Key: k").Check(t, 202)
			body := c.body(h)
			postUnwritten(t, h.Server, body, "Cairn-Schemas: Expired:2").Check(t, 422, "cents")
			postUnwritten(t, h.Server, body, "Cairn-Schemas: Expired:3").Check(t, 422)
			h.Post("/v1/append", body, "Cairn-Schemas: Unregistered:1,Expired:1").Check(t, c.status)
			h.fire("k/0")
			h.Get("/v1/events?type=Expired&schema=Expired:1").Check(t, 200, `"amount":5`)
			h.Get("/v1/events?type=Expired&schema=Expired:2").Check(t, 200, `"cents":500`)
		})
	}
}

// settles leases a new event, and returns the member of an append that acknowledges it.
func (h *holds) settles() string {
	h.t.Helper()
	h.define("/v1/groups/desk", `{"match":{"types":["Ordered"]}}`)
	h.add("Ordered")
	a := h.Post("/v1/groups/desk/lease", `{}`)
	var leased struct{ Deliveries []apitest.Delivered }
	if err := json.Unmarshal([]byte(a.Body), &leased); err != nil || len(leased.Deliveries) != 1 {
		h.t.Fatalf("lease: got %d %s, want one delivery", a.Status, a.Body)
	}
	d := leased.Deliveries[0]
	return fmt.Sprintf(`"settles":[{"group":"desk","position":%d,"fence":%d}]`, d.Event.Position, d.Fence)
}

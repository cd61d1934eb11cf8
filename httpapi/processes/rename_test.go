package processes_test

import "testing"

// An erasure reports a workflow that needs an event, even if the workflow lists another name of its type.
func TestRename_WorkflowNeedsEvent(t *testing.T) {
	s := serveShop(t)
	s.sleeps(1, `{"for":["Paid"]}`)
	s.put("/v1/types/Paid/schemas/1", `{"schema":{},"upcast":"data","renamed":"Received","examples":[{"old":{},"new":{}}]}`)
	s.Store.Enforce() // waits until the rename is active
	s.Post("/v1/streams/payment-1/events", `{"type":"Received","tags":["order:1"]}`).Check(t, 201)
	s.Post(dryRun, `{"stream":"payment-1","reason":"test"}`).Check(t, 200, `"processes":{"count":1`)
}

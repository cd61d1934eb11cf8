package processes_test

import (
	"strings"
	"testing"

	"cairn/internal/eventually"
)

// An erasure reports a workflow that needs an event, even if the workflow lists another name of its type.
func TestRename_WorkflowNeedsEvent(t *testing.T) {
	s := serveShop(t)
	s.sleeps(1, `{"for":["Paid"]}`)
	s.put("/v1/types/Paid/schemas/1", `{"schema":{},"upcast":"data","renamed":"Received","examples":[{"old":{},"new":{}}]}`)
	eventually.True(t, "the rename is active", func() bool { return strings.Contains(s.Get("/v1/types").Body, `"renamed"`) })
	s.Post("/v1/streams/payment-1/events", `{"type":"Received","tags":["order:1"]}`).Check(t, 201)
	s.Post(dryRun, `{"stream":"payment-1","reason":"test"}`).Check(t, 200, `"processes":{"count":1`)
}

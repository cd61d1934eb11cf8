package main

import (
	"strings"
	"testing"
)

// Only the response to a definition has the warnings that compare it with its predecessor.
func TestProjectionApply_WarnsOfInferredTypeName(t *testing.T) {
	t.Parallel()
	const before = `{"name":"closed","when":{"Closed":"{}"},"guards":{"*":[{"rule":"!event.type.endsWith('aid')"}]}}`
	n := newProcessNode(t)
	n.succeeds(t, `{"schema":{}}`, "schema", "put", "Paid", "1", "-f", "-")
	n.defineLive("closed", before)
	n.succeeds(t, `{"schema":{},"renamed":"Settled","upcast":"data","examples":[{"old":{},"new":{}}]}`, "schema", "put", "Paid", "2", "-f", "-")

	_, errs := n.succeeds(t, strings.Replace(before, "Closed", "Opened", 1), "projection", "apply", "-f", "-")
	n.expect(errs, "warning: closed: guards.*: event.type stays Paid")
}

package processes_test

import "testing"

// A tenant's name may be used again after its erasure, and a late attempt of that erasure must not end the new workflows.
func TestErase_RepeatKeepsLaterWorkflowsOfTenant(t *testing.T) {
	s := serveShop(t)
	begin := func(order string) {
		s.Post("/v1/streams/acme.order-"+order+"/events", `{"type":"Placed","tags":["order:acme.`+order+`"]}`).Check(t, 201)
		s.lease().report(`"waits":{"for":["Paid"],"limit":"1h"}`).Check(t, 200, `"how":"settled"`)
	}
	const tenant = `{"stream_prefix":"acme.","tenant":true,"end_processes":true,"reason":"r"}`
	begin("1")
	s.Post(erasures, tenant, "Idempotency-Key: k").Check(t, 202, `"ended":{"count":1,`)
	begin("2")
	s.unchanged(func() { s.Post(erasures, tenant, "Idempotency-Key: k").Check(t, 200) })
}

package main

import (
	"strings"
	"testing"

	"cairn/event"
	"cairn/fsm/access"
)

// With a token that is limited to one team's streams, 'schema check' reads each stream once, and reports whether the team may
// register the schema. Some of the streams do not exist.
func TestSchema_CheckOfATeam(t *testing.T) {
	n := newTestNode(t)
	for _, stream := range []string{"billing", "billing-1", "billing-", "news", "billing_SECRET"} {
		n.append(event.Event{Stream: stream, Type: "billing.Shared", Data: []byte(`1`)})
	}
	n.append(event.Event{Stream: "billing-1", Type: "billing.Paid", Data: []byte(`{}`)})
	decide := func(typ string, body any) uint64 {
		c, err := event.SystemCommand(event.StreamAccess, typ, body)
		if err != nil {
			t.Fatal(err)
		}
		out, err := n.ProposeSystem(t.Context(), c)
		if err != nil || !out.OK() {
			t.Fatalf("%+v, %v", out, err)
		}
		return out.First
	}
	secret := access.NewSecret()
	rights := event.Rights{Define: []string{"billing*"}, Read: []string{"billing-*", "billing-1", "news", "none", "order-*"}, Append: []string{"billing-*"}}
	t.Setenv("CAIRN_TOKEN", secret.Token(decide(event.TypeTokenCreated, event.TokenCreated{Name: "billing", Hash: secret.Hash(), Rights: rights})))
	decide(event.TypeAuthRequired, event.AuthRequired{})

	for _, c := range []struct {
		typ, schema string
		code        int
		says        string
	}{
		{"billing.Paid", `{"schema":{"type":"object"}}`, 0, "are checked: billing-* news"},
		{"billing.Shared", `{"schema":{"type":"object"}}`, 1, "4 of 4 events don't match"},
		{"billing.Shared", `{"schema":{}}`, 1, "would reject the schema"},
	} {
		code, stdout, stderr := n.run(t, c.schema, "schema", "check", c.typ, "-f", "-")
		if code != c.code || !strings.Contains(stderr, c.says) || strings.Contains(stdout+stderr, "SECRET") {
			t.Errorf("%s with %s: exit code %d\n%s%s", c.typ, c.schema, code, stdout, stderr)
		}
	}
}

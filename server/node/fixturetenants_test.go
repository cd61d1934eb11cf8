package node_test

import (
	"bytes"
	"net/http"
	"testing"

	"cairn/client/api"
	"cairn/event"
	"cairn/internal/testutil/eventually"
	"cairn/server/node"
	"cairn/server/node/nodetest"
)

// tenantsInFixture uses the prefixes of cluster version 10: in an erasure, a permission, and the conditions of appends
// and of a timer.
func tenantsInFixture(t *testing.T, n *node.Node) {
	t.Helper()
	ask := func(path, body string, into any, want int) {
		t.Helper()
		if got := nodetest.Ask(t, n, "POST", path, body, into); got != want {
			t.Fatalf("%s: got status %d, want %d", body, got, want)
		}
	}
	var e api.Erasure
	ask("/v1/streams/globex.task-1/events", `{"type":"Added","data":{}}`, nil, http.StatusCreated)
	ask("/v1/erasures", `{"stream_prefix":"globex.","reason":"fixture"}`, &e, http.StatusAccepted)
	eventually.True(t, "the payloads to be gone", func() bool { return nodetest.Ask(t, n, "GET", "/v1/erasures/"+e.ID, "", &e) == 200 && e.Gone })

	token := event.TokenCreated{Name: "acme", Hash: bytes.Repeat([]byte("a"), 32), Rights: event.Rights{Projections: []string{"orders:acme.*"}}}
	c, err := event.SystemCommand(event.StreamAccess, event.TypeTokenCreated, token)
	if err != nil {
		t.Fatal(err)
	}
	if o, err := n.Cluster().ProposeSystem(t.Context(), c); err != nil || !o.OK() {
		t.Fatalf("create a token: got %+v, %v, want it accepted", o, err)
	}

	const first = `{"events":[{"stream":"acme.task-1","type":"Added"}],"conditions":[{"query":{"stream_prefix":"acme."}}],
		"timers":[{"at":"2090-01-01T00:00:00Z","events":[{"stream":"acme.plan","type":"Idle"}],
			"conditions":[{"query":{"stream_prefix":"acme."},"no_later_events":true}]}]}`
	ask("/v1/append", first, nil, http.StatusCreated)
	ask("/v1/append", first, nil, http.StatusConflict)
}

// wantTenants checks the permission that tenantsInFixture stored, if the fixture has it.
func wantTenants(t *testing.T, n *node.Node, golden []byte) {
	t.Helper()
	if !bytes.Contains(golden, []byte("orders:acme.*")) {
		return
	}
	if c := n.Machine().Access().Find("acme"); c == nil || !c.MayReadRows("orders", "acme.") || c.MayReadRows("orders", "") {
		t.Errorf("token acme = %+v, want permission for only its own rows", c)
	}
}

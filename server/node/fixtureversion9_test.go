package node_test

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"cairn/internal/testutil/eventually"
	"cairn/server/node"
	"cairn/server/node/nodetest"
)

// decideInFixture appends on the condition that a stream, a query and a row are unchanged since a read (its basis),
// which needs cluster version 9. Apply rejects the second append, and must do so again when it replays the Raft log.
func decideInFixture(t *testing.T, n *node.Node) {
	t.Helper()
	_, position := n.Machine().Applied()
	for _, attempt := range []struct {
		conditions string
		want       int
	}{
		{`{"stream":"decisions","basis":%[1]q},{"query":{"category":"order"},"basis":%[1]q},{"projection":"account","stream":"account-1","basis":%[1]q}`, http.StatusCreated},
		{`{"stream":"decisions","basis":%q}`, http.StatusConflict},
	} {
		conditions := fmt.Sprintf(attempt.conditions, fmt.Sprint(position, "@", n.Machine().LogID()))
		body := `{"events":[{"stream":"decisions","type":"Decided"}],"conditions":[` + conditions + `]}`
		if got := nodetest.Ask(t, n, "POST", "/v1/append", body, nil); got != attempt.want {
			t.Fatalf("%s: got status %d, want %d", body, got, attempt.want)
		}
	}
}

// indexInFixture defines a projection with an index, and renames the event type that it lists.
func indexInFixture(t *testing.T, n *node.Node) {
	t.Helper()
	for _, r := range [][3]string{
		{"PUT", "/v1/types/PickedUp/schemas/1", `{"schema":{}}`},
		{"POST", "/v1/streams/parcel-1/events", `{"type":"PickedUp","data":{"by":"Bo"}}`},
		{"PUT", "/v1/projections/parcels", `{"match":{"types":["PickedUp"]},"when":{"PickedUp":"{'by': event.data.by}"},"indexes":{"by_name":["nocase(by)"]}}`},
		{"PUT", "/v1/types/PickedUp/schemas/2", `{"schema":{},"renamed":"Collected","upcast":"data","examples":[{"old":{},"new":{}}]}`},
		{"POST", "/v1/streams/parcel-2/events", `{"type":"Collected","data":{"by":"ann"}}`},
	} {
		if status := nodetest.Ask(t, n, r[0], r[1], r[2], nil); status >= 300 {
			t.Fatalf("%s: status %d", r, status)
		}
		eventually.True(t, "the definitions to be active", func() bool { return n.Machine().Catalog().Complete() })
	}
}

// attachInFixture sets a timer together with an event, and replaces it.
func attachInFixture(t *testing.T, n *node.Node) {
	t.Helper()
	const expired = `"events":[{"stream":"hold-9","type":"Expired"}]`
	for _, body := range []string{
		`{"events":[{"stream":"hold-9","type":"Held","id":"h"}],"timers":[{"key":"expire-9","at":"2090-01-01T00:00:00Z",` + expired + `}]}`,
		`{"replaces":"expire-9/0","at":"2091-01-01T00:00:00Z",` + expired + `}`,
	} {
		w, r := httptest.NewRecorder(), httptest.NewRequest("POST", "http://localhost/v1/append", strings.NewReader(body))
		r.Header.Set("Content-Type", "application/json") // nodetest.Ask adds an idempotency key, which a replacement must not have
		if n.Parts().Server.ServeHTTP(w, r); w.Code >= 300 {
			t.Fatalf("%s: %s", body, w.Body)
		}
	}
}

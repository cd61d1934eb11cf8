package node_test

import (
	"fmt"
	"net/http"
	"testing"

	"cairn/server/node"
	"cairn/server/node/nodetest"
)

// decideInFixture appends on the basis of a stream, a query and a row, which need cluster version 9. Apply rejects the
// second append, and must do so again when it replays the Raft log.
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

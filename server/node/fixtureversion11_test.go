package node_test

import (
	"fmt"
	"testing"

	"cairn/internal/testutil/eventually"
	"cairn/server/node"
	"cairn/server/node/nodetest"
)

// pinInFixture uses the features of cluster version 11: projections that pin different schema versions, an extract with a form
// for each, and a rollback that keeps the wiped event.
func pinInFixture(t *testing.T, n *node.Node) {
	t.Helper()
	ask := func(method, path, body string) {
		t.Helper()
		if status := nodetest.Ask(t, n, method, path, body, nil); status >= 300 {
			t.Fatalf("%s %s: got status %d, want success", method, path, status)
		}
		eventually.True(t, "the definitions to be active", func() bool { return n.Machine().Catalog().Complete() })
	}
	define := func(name string, version, wantSum int) {
		t.Helper()
		ask("PUT", "/v1/projections/"+name, fmt.Sprintf(`{"match":{"category":"loan"},"schemas":{"lent":%d},"key":"event.data.to","init":{"sum":0},
			"when":{"lent":"{'sum': state.sum + event.data.amount + event.data.?fee.orValue(0)}"},"guards":{"lent":[{"rule":"true"}]}}`, version))
		var row struct{ State struct{ Sum int } }
		nodetest.Ask(t, n, "GET", "/v1/projections/"+name+"/rows/ann", "", &row)
		if row.State.Sum != wantSum {
			t.Fatalf("sum of %s with version %d = %d, want %d", name, version, row.State.Sum, wantSum)
		}
	}

	ask("PUT", "/v1/types/lent/schemas/1", `{"schema":{}}`)
	ask("PUT", "/v1/types/lent/schemas/2", `{"schema":{},"upcast":"{'amount': data.amount * 100, 'to': data.to}",
		"downcast":"{'amount': data.amount / 100, 'to': data.to}","examples":[{"old":{"amount":1,"to":"a"},"new":{"amount":100,"to":"a"}}]}`)
	for version, amount := range []int{5, 200} {
		ask("POST", "/v1/streams/loan-1/events", fmt.Sprintf(`{"type":"lent","schema":%d,"data":{"amount":%d,"to":"ann","note":"%0500d"}}`, version+1, amount, 0))
	}
	define("loans", 1, 7)
	define("debts", 2, 700)
	ask("DELETE", "/v1/streams/loan-1", "")
	eventually.True(t, "the deleted payloads to be wiped", func() bool {
		deletions := n.Machine().Deletions()
		return deletions.IsPermitted(deletions.NewestPosition()) && n.Machine().Storage().WipedPosition() >= deletions.LastPermitPosition()
	})
	define("debts", 1, 7)
	define("loans", 2, 700)
}

func TestPins_WipedEvents(t *testing.T) {
	t.Parallel()
	w := nodetest.Start(t, "n1", nodetest.OnFiles)
	pinInFixture(t, w.Node)
	w.Stop()
	nodetest.WantWhole(t, w.Options.Dir)
}

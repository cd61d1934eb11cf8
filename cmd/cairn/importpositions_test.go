package main

import (
	"path/filepath"
	"sync/atomic"
	"testing"

	"cairn/client"
	"cairn/internal/testutil/eventually"
	"cairn/server/node"
	"cairn/server/node/nodetest"
)

// After an import, the position in a Begun event is beyond the log, or is that of an unrelated event.
func TestImport_ErasureFollowsStartEvent(t *testing.T) {
	t.Parallel()
	exported := billedSource(t).ok(t, "", "export", "--tenant", "acme.")
	for _, unrelated := range []int{1, 60} {
		n := newProcessNode(t)
		for range unrelated {
			n.add("unrelated", "Noted")
		}
		n.work(billing(new(atomic.Int32)))
		n.says("group pause bill")
		n.succeeds(t, exported, "import")
		n.says("group resume bill")
		n.awaitHandled("bill")
		n.expectNo(n.says("export"), "bill.Ignored")

		n.says("erase --stream acme.order-1 --end-processes --reason r --yes")
		n.expectNo(n.says("export"), "receipt of acme.order-1")

		// This erasure selects an event of the second workflow, and the positions in its history, but not its start event.
		n.add("unrelated", "Paid", "order:acme.2")
		n.says("erase --stream unrelated --end-processes --reason r --yes")
		n.expect(n.says("export"), "receipt of acme.order-2")

		n.says("delete acme.order-2 --yes")
		n.says("erase --stream acme.order-2 --end-processes --reason r --yes")
		n.expectNo(n.says("export"), "receipt of acme.order-2")
	}
}

func TestImport_ErasureInNewLog(t *testing.T) {
	t.Parallel()
	source := billedSource(t)
	data := filepath.Join(t.TempDir(), "data")
	source.succeeds(t, source.ok(t, "", "export", "--tenant", "acme."), "import", "--data", data, "--id", "n1")
	started := nodetest.Start(t, "n1", func(o *node.Options) { o.Dir, o.Stores = data, nil })
	eventually.True(t, "a leader", func() bool { return started.Cluster().Ready() == nil })
	c, err := client.New(client.Config{Nodes: []string{started.URL()}, Fixed: true})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { c.Close() })
	n := &processNode{testNode: &testNode{url: started.URL()}, t: t, client: c}
	var charges atomic.Int32
	n.work(billing(&charges))

	n.says("group seek bill --from-start")
	n.awaitHandled("bill")
	n.says("erase --stream acme.order-1 --end-processes --reason r --yes")
	exported := n.says("export")
	n.expect(exported, "receipt of acme.order-2")
	n.expectNo(exported, "receipt of acme.order-1")
	n.expectNo(exported, "bill.Ignored")
	if got := charges.Load(); got != 0 {
		t.Errorf("got %d charges, want none", got)
	}
}

// A workflow that an operator ended before it started has no steps, but the reason may be personal data.
func TestImport_ErasesWorkflowEndedBeforeStart(t *testing.T) {
	t.Parallel()
	source, n := newProcessNode(t), newProcessNode(t)
	for _, c := range []*client.Client{source.client, n.client} {
		if err := billing(nil).Define(t.Context(), c); err != nil {
			t.Fatal(err)
		}
	}
	for range 20 {
		source.add("other", "Noted")
	}
	source.add("acme.first", "Placed", "order:acme.1")
	source.add("acme.second", "Placed", "order:acme.1")
	source.says("workflow end bill order:acme.1 --reason secret")

	n.says("group pause bill")
	n.succeeds(t, source.ok(t, "", "export", "--tenant", "acme."), "import")
	n.says("erase --stream acme.second --end-processes --reason r --yes")
	n.expect(n.says("export"), "secret")
	n.says("erase --stream acme.first --end-processes --reason r --yes")
	n.expectNo(n.says("export"), "secret")
}

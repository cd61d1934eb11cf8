package node_test

import (
	"testing"
	"time"

	"cairn/server/node"
	"cairn/server/node/nodetest"
)

// At startup, a node logs warnings about problems in its stored definitions.
func TestWarnings_Logged(t *testing.T) {
	t.Parallel()
	w := nodetest.Start(t, "n1", func(o *node.Options) { o.Cluster.HeartbeatTimeout = 100 * time.Millisecond })
	w.Define("p", `{"match":{"streams":["a-*"]}}`)
	w.Stop()
	const message = "a stored name does not match what it was meant for"
	w.Log.Clear()
	w.Start()
	w.AwaitIdle()
	w.Expect(message, 1)
}

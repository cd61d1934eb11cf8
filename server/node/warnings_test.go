package node

import (
	"testing"
	"time"

	"cairn/internal/eventually"
)

// A node says after its start which stored definitions have warnings.
func TestWarnings_Logged(t *testing.T) {
	t.Parallel()
	w := newWhole(t, "n1", func(o *Options) { o.Cluster.HeartbeatTimeout, o.Cluster.LeaseTimeout = 100*time.Millisecond, 0 })
	w.define("p", `{"match":{"streams":["a-*"]}}`)
	w.stop()
	const message = "a stored name does not match what it was meant for"
	before := w.log.count(message)
	w.start()
	eventually.True(t, "the warning", func() bool { return w.log.count(message) > before })
}

package node_test

import (
	"bytes"
	"net"
	"sync/atomic"
	"testing"

	"cairn/cluster"
	"cairn/cluster/clustertest"
	"cairn/internal/testutil/sample"
	"cairn/internal/testutil/testnode"
	"cairn/server/node"
	"cairn/server/node/nodetest"
)

// With a cluster secret, no event data is readable in peer traffic, including replication, file transfers and Raft snapshots.
// Nodes never contact each other's client ports.
func TestTraffic_CannotBeRead(t *testing.T) {
	sample.Long(t)
	// This test is not parallel, because it counts transfers, which a starved process may have to repeat.
	for _, secret := range []string{"a secret of the cluster", ""} {
		var taps []*clustertest.Tap
		var asked atomic.Int32
		tapped := func(o *node.Options) {
			to := testnode.FreeAddress(t)
			tap := clustertest.NewTap(t, to)
			taps = append(taps, tap)
			o.Cluster.Raft = cluster.Endpoint{Bind: to, Advertise: tap.Addr}
			o.Cluster.Secret = []byte(secret)
			o.Cluster.HTTP = "http://" + counted(t, &asked)
		}
		heard := func(what string, before int) int {
			t.Helper()
			var all []byte
			for _, tap := range taps {
				all = append(all, tap.Heard()...)
			}
			for _, part := range []string{"xxxxxxxx", `"text"`, "a tag to look for"} {
				if found := bytes.Contains(all, []byte(part)); found != (secret == "") {
					t.Errorf("%s, secret %q: %s can be read: %v", what, secret, part, found)
				}
			}
			if len(all)-before < 50_000 {
				t.Errorf("%s: %d bytes went over the wire: the test listens at the wrong place", what, len(all)-before)
			}
			return len(all)
		}
		first := nodetest.Start(t, "n1", tapped)
		first.Append(300)
		first.Compact()
		second := nodetest.Start(t, "n2", tapped, first.Gossip)
		second.Await(first)
		second.Expect("snapshot fetched", 1)
		n := heard("files", 0)
		first.Append(300)
		second.Await(first)
		n = heard("appends", n)

		first.RefusePeers()
		second.RefusePeers()
		first.Compact()
		third := nodetest.Start(t, "n3", tapped, first.Gossip)
		third.GiveUpFetchesAtOnce()
		third.Await(first)
		third.Expect("snapshot fetched", 0)
		heard("a snapshot", n)
		if got := asked.Load(); got > 0 {
			t.Errorf("nodes asked each other %d times where clients do", got)
		}
	}
}

// counted stands in for a node's client port and counts connections.
func counted(t *testing.T, n *atomic.Int32) string {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = l.Close() })
	go func() { // ends with the listener
		for {
			c, err := l.Accept()
			if err != nil {
				return
			}
			n.Add(1)
			_ = c.Close()
		}
	}()
	return l.Addr().String()
}

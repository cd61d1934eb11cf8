package membership

import (
	"fmt"
	"net"
	"strings"
	"testing"

	"cairn/internal/testutil/eventually"
	"cairn/internal/testutil/testnode"
)

// loopback returns a port that is free on all of 127.0.0.1 to 127.0.0.n.
func loopback(t *testing.T, n int) string {
	t.Helper()
tries:
	for range 100 {
		_, port, _ := net.SplitHostPort(testnode.FreeAddress(t))
		for i := 2; i <= n; i++ {
			l, err := net.Listen("tcp", fmt.Sprintf("127.0.0.%d:%s", i, port))
			if err != nil && strings.Contains(err.Error(), "assign requested address") {
				t.Skip("this system has one loopback address")
			}
			if err != nil {
				continue tries
			}
			_ = l.Close()
		}
		return port
	}
	t.Fatal("no free port")
	return ""
}

// All nodes have the same name in DNS, as a service does. At first each pair of nodes resolves it
// to its own two addresses. When it resolves to all four, the pairs find each other.
func TestSeeds_OneNameForAll(t *testing.T) {
	t.Parallel()
	port, board := loopback(t, 4), newSwitchboard()
	var nodes []*member
	var views [2]names // what each pair resolves the name to
	for i := range 4 {
		pair := &views[i/2]
		pair.set("all.test", fmt.Sprintf("127.0.0.%d", i/2*2+1), fmt.Sprintf("127.0.0.%d", i/2*2+2))
		nodes = append(nodes, startMember(t, board, memberOptions{
			id: fmt.Sprint("n", i), expect: 4, gossip: fmt.Sprintf("127.0.0.%d:%s", i+1, port), join: []string{"all.test:" + port}, names: pair,
		}))
	}
	see := func(n int) func() bool {
		return func() bool {
			for _, node := range nodes {
				if len(node.roster.alive()) != n {
					return false
				}
			}
			return true
		}
	}
	eventually.True(t, "two pairs", see(2))
	for i := range views {
		views[i].set("all.test", "127.0.0.1", "127.0.0.2", "127.0.0.3", "127.0.0.4")
	}
	eventually.True(t, "all see all", see(4))
}

// When a node's name resolves to another address, the others find the node there, without a
// restart.
func TestMove(t *testing.T) {
	t.Parallel()
	port, board, dns := loopback(t, 2), newSwitchboard(), &names{}
	dns.set("a.test", "127.0.0.1")
	a := startMember(t, board, memberOptions{id: "a", gossip: "a.test:" + port, names: dns})
	b := startMember(t, board, memberOptions{id: "b", join: []string{"a.test:" + port}, names: dns})
	sees := func(n *member, id, gossip string) func() bool {
		return func() bool {
			i, ok := n.roster.get(id)
			return ok && i.alive && i.gossip == gossip
		}
	}
	eventually.True(t, "b sees a", sees(b, "a", "127.0.0.1:"+port))
	dns.set("a.test", "127.0.0.2")
	eventually.True(t, "b sees a where it is now", sees(b, "a", "127.0.0.2:"+port))
	eventually.True(t, "a sees b", sees(a, "b", b.GossipAddress()))
	if a.lines.count("this node's address changed") != 1 || a.lines.count("refused")+b.lines.count("refused") > 0 {
		t.Errorf("a says:\n%sb says:\n%s", a.lines.b.String(), b.lines.b.String())
	}
}

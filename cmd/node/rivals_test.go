package main

import (
	"net/http"
	"strings"
	"testing"

	"cairn/internal/launch"
	"cairn/internal/testutil/eventually"
	"cairn/internal/testutil/sample"
)

// recoverTwice stops a cluster of three nodes, and runs `cairn recover` on the first and then on the second.
func recoverTwice(t *testing.T) *group {
	secret := writeFile(t, "a secret that only this cluster knows")
	c := newCluster(t, 3, "-secret-file", secret)
	c.up()
	for _, p := range c.nodes {
		p.stop()
	}
	o := newOperator(t, "recovery.md", "No healthy majority")
	o.env = append(o.env, "CAIRN_SECRET_FILE="+secret)
	for _, p := range c.nodes[:2] {
		o.does(p, "cairn recover --data /var/lib/cairn --yes", "", "is now a new cluster")
	}
	return c
}

// startJoining starts p with only one peer in -join.
func (p *process) startJoining(peer *process) {
	n := launch.Node{Data: p.dir, HTTP: p.http, Raft: p.raft, Gossip: p.gossip}
	p.exec(append(n.Args(3, []string{peer.gossip}), p.cluster.flags...)...)
}

func (p *process) awaitYielding(to *process) {
	eventually.True(p.t, "a rejection that names the other log", func() bool {
		a, _ := p.request(p.t.Context(), http.MethodPost, "/v1/streams/seat-1/events", `{"type":"Sold"}`)
		return strings.Contains(a.String(), "also recovered or restored on "+to.name)
	})
}

// Two recoveries create competing clusters. Both must reject appends until one stops, even though they cannot find each
// other by gossip, because -join names only the third node, which is down.
func TestRecover_TwiceWithoutGossip(t *testing.T) {
	sample.Long(t)
	t.Parallel()
	c := recoverTwice(t)
	first, second := c.nodes[0], c.nodes[1]
	first.startJoining(c.nodes[2])
	second.startJoining(c.nodes[2])
	first.awaitYielding(second)
	second.awaitYielding(first)
	second.stop()
	appendUntil(t, c.nodes[:1], "seat-2", "with one log left")
}

// If both recovered logs have grown to a majority before they can reach each other, only the earlier one keeps serving.
func TestRecover_TwiceWithMajorities(t *testing.T) {
	sample.Long(t)
	t.Parallel()
	c := recoverTwice(t)
	earlier, later := []*process{c.nodes[0], c.add()}, []*process{c.nodes[1], c.add()}
	start := func(pair []*process) {
		pair[0].startJoining(pair[1])
		pair[1].startJoining(pair[0])
		pair[1].waitReady()
	}
	start(earlier)
	earlier[1].stop()
	earlier[0].stop()
	start(later)
	appendUntil(t, later, "seat-2", "while the earlier log is down")
	start(earlier)
	later[0].awaitYielding(earlier[0])
	appendUntil(t, earlier, "seat-2", "beside the later log")
}

package main

import (
	"net/http"
	"strings"
	"testing"

	"cairn/internal/eventually"
	"cairn/internal/launch"
	"cairn/internal/sample"
)

// Running `cairn recover` on two nodes creates two competing clusters. Both must reject appends until one stops, even
// though they cannot find each other by gossip, because -join names only the third node, which is down.
func TestRecover_TwiceWithoutGossip(t *testing.T) {
	sample.Scenario(t, 2)
	t.Parallel()
	secret := writeFile(t, "a secret that only this cluster knows")
	c := newCluster(t, 3, "-secret-file", secret)
	c.up()
	for _, p := range c.nodes {
		p.stop()
	}
	o := newOperator(t, "recovery.md", "Lost the majority")
	o.env = append(o.env, "CAIRN_SECRET_FILE="+secret)
	survivors := c.nodes[:2]
	for _, p := range survivors {
		o.does(p, "cairn recover --data /var/lib/cairn --yes", "", "is now a new cluster")
	}
	for _, p := range survivors {
		n := launch.Node{Data: p.dir, HTTP: p.http, Raft: p.raft, Gossip: p.gossip}
		p.exec(append(n.Args(3, []string{c.nodes[2].gossip}), c.flags...)...)
	}
	for i, p := range survivors {
		eventually.True(t, "a rejection that names the other log", func() bool {
			a, _ := p.request(t.Context(), http.MethodPost, "/v1/streams/seat-1/events", `{"type":"Sold"}`)
			return strings.Contains(a.String(), "also recovered or restored on "+survivors[1-i].name)
		})
	}
	survivors[1].stop()
	appendUntil(t, survivors[:1], "seat-2", "with one log left")
}

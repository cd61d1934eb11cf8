package main

import (
	"fmt"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"sync/atomic"
	"testing"

	"cairn/client"
	"cairn/event"
	"cairn/internal/launch"
	"cairn/internal/testutil/eventually"
	"cairn/internal/testutil/sample"
	"cairn/internal/testutil/testnode"
)

// moveTo changes the addresses of a stopped node.
func (p *process) moveTo(http, raft, gossip string) { p.http, p.raft, p.gossip = http, raft, gossip }

// startWith starts p with exactly these addresses in -join, whereas start always lists all nodes.
func (p *process) startWith(expect int, join ...string) {
	n := launch.Node{ID: p.name, Data: p.dir, HTTP: p.http, Raft: p.raft, Gossip: p.gossip}
	p.exec(append(n.Args(expect, join), p.cluster.flags...)...)
}

// Nodes keep their identities when they restart at each other's addresses, as can happen after a power failure.
func TestProcess_SwappedAddresses(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 3)
	c.up()
	appendUntil(t, c.nodes, "a-1", "one")
	servers := c.nodes[0].servers()
	for _, p := range c.nodes {
		p.kill()
	}
	a, b, d := c.nodes[0], c.nodes[1], c.nodes[2]
	http, raft, gossip := a.http, a.raft, a.gossip
	a.moveTo(b.http, b.raft, b.gossip)
	b.moveTo(d.http, d.raft, d.gossip)
	d.moveTo(http, raft, gossip)
	for _, p := range c.nodes {
		p.start()
	}
	c.ready()
	appendUntil(t, c.nodes, "a-1", "two")
	if now := c.nodes[0].servers(); fmt.Sprint(now) != fmt.Sprint(servers) {
		t.Errorf("the servers are %v, they were %v", now, servers)
	}
}

// servers are the ids of the cluster's servers as this node sees them.
func (p *process) servers() []string {
	s, err := p.status()
	must(p.t, err)
	var ids []string
	for _, m := range s.Members {
		ids = append(ids, m.Server)
	}
	return ids
}

// discoveryCounter is a transport that counts the cluster statuses which it has received.
type discoveryCounter struct{ atomic.Int64 }

func (d *discoveryCounter) RoundTrip(r *http.Request) (*http.Response, error) {
	response, err := http.DefaultTransport.RoundTrip(r)
	if err == nil && r.URL.Path == "/v1/cluster" {
		d.Add(1)
	}
	return response, err
}

// The nodes move to new addresses one at a time, with only the old addresses in -join. A Go client configured with one old
// address keeps working.
func TestProcess_AllMove(t *testing.T) {
	sample.Long(t)
	t.Parallel()
	c := newCluster(t, 3)
	c.up()
	var first []string
	for _, p := range c.nodes {
		first = append(first, p.gossip)
	}
	var discoveries discoveryCounter
	log, err := client.New(client.Config{Nodes: []string{c.nodes[0].http}, Transport: &discoveries})
	must(t, err)
	defer log.Close()
	o := newOperator(t, "recovery.md", "Moved to new machines")
	whole := o.next("cairn cluster status")
	for i, p := range c.nodes {
		_, err := log.Append(within(t), "a-1", []event.Event{{Type: "T"}})
		must(t, err)
		for _, peer := range c.nodes[:i] {
			p.awaitMeeting(peer, 2)
		}
		if i == len(c.nodes)-1 { // the other moves may have taken less than the client's refresh interval
			before := discoveries.Load()
			eventually.True(t, "appends make the client refresh its member list", func() bool {
				_, err := log.Append(within(t), "a-1", []event.Event{{Type: "T"}})
				must(t, err)
				return discoveries.Load() > before
			})
		}
		p.stop()
		p.moveTo(testnode.FreeAddress(t), testnode.FreeAddress(t), testnode.FreeAddress(t))
		p.startWith(3, first...)
		p.waitReady()
		o.sees(p, whole, "3 of 3 voters alive")
	}
	o.done()
	_, err = log.Append(within(t), "a-1", []event.Event{{Type: "T"}})
	must(t, err)
	s, err := log.Cluster(within(t))
	must(t, err)
	for i, m := range s.Members {
		if want := "http://" + c.nodes[i].http; m.HTTP != want || !m.Alive {
			t.Errorf("%s is at %s, want %s", m.ID, m.HTTP, want)
		}
	}
}

// Nodes find each other after a restart, even with -expect 1 and an unreachable -join address.
func TestProcess_StaleFlags(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 3)
	c.up()
	appendUntil(t, c.nodes, "s", "before")
	for _, p := range c.nodes {
		for _, peer := range c.others(p) {
			p.awaitMeeting(peer, 1)
		}
	}
	nobody := testnode.FreeAddress(t)
	for _, p := range c.nodes {
		p.kill()
	}
	for _, p := range c.nodes {
		p.startWith(1, nobody)
	}
	c.ready()
	appendUntil(t, c.nodes, "s", "after")
	head := c.leader().head()
	for _, p := range c.nodes {
		if got := p.ids("s", head); !slices.Equal(got, []string{"before", "after"}) {
			t.Errorf("%s has %v", p.name, got)
		}
	}
}

// Copies of two of three nodes form their own cluster, which is also how a whole cluster moves. They never dial the original
// addresses: not for the missing third node, not after a restart, and not from an empty node that joins them.
func TestProcess_CopyStaysApart(t *testing.T) {
	sample.Long(t)
	t.Parallel()
	original, copied := newCluster(t, 3), newCluster(t, 2)
	original.up()
	appendUntil(t, original.nodes, "s", "before")
	for _, p := range original.nodes {
		p.kill()
	}
	var dials atomic.Int64
	for _, p := range original.nodes {
		l, err := net.Listen("tcp", p.raft)
		must(t, err)
		defer l.Close()
		go func() {
			for conn, err := l.Accept(); err == nil; conn, err = l.Accept() {
				dials.Add(1)
				_ = conn.Close()
			}
		}()
	}
	for i, p := range copied.nodes {
		must(t, copyData(p.dir, original.nodes[i].dir))
	}
	copied.up()
	appendUntil(t, copied.nodes, "s", "copied")
	copied.nodes[0].kill()
	copied.nodes[0].start()
	copied.add().start()
	copied.ready()
	if got, want := copied.nodes[2].ids("s", copied.leader().head()), []string{"before", "copied"}; !slices.Equal(got, want) {
		t.Errorf("the new node has %v, want %v", got, want)
	}
	if got := dials.Load(); got != 0 {
		t.Errorf("the copies dialed the original addresses %d times, want 0", got)
	}
}

// A clone with its original's -join stays out even while the original is down. The original, which has no -join, can move.
func TestProcess_CloneExitsAndOriginalMoves(t *testing.T) {
	sample.Long(t)
	t.Parallel()
	c := newCluster(t, 3)
	first := c.nodes[0]
	first.startWith(3)
	c.nodes[1].start()
	c.nodes[2].start()
	c.ready()
	appendUntil(t, c.nodes[:1], "s", "before")
	first.stop()
	clone := c.add()
	must(t, copyData(clone.dir, first.dir))
	first.startWith(3)
	first.waitReady()
	for _, p := range c.nodes[1:3] {
		p.awaitMeeting(first, 2)
	}
	first.stop()

	clone.start()
	clone.waitLine("is an outdated copy of the node at " + first.raft)
	if got := clone.waitExit(); got != 10 {
		t.Errorf("the clone's exit code is %d, want 10, which prevents a restart", got)
	}

	first.moveTo(testnode.FreeAddress(t), testnode.FreeAddress(t), testnode.FreeAddress(t))
	first.startWith(3)
	first.waitReady()
	appendUntil(t, c.nodes[:1], "s", "moved")
}

// awaitMeeting waits until p has stored a handshake with the given start of a peer. A ready node may have met only the leader.
func (p *process) awaitMeeting(peer *process, start int) {
	eventually.True(p.t, p.name+" to meet "+peer.name, func() bool {
		text, _ := os.ReadFile(filepath.Join(p.dir, "met.json")) // it may not exist yet
		return regexp.MustCompile(fmt.Sprintf(`"%s[^"]*":\{"run":"%d-`, peer.name, start)).Match(text)
	})
}

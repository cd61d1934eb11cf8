package main

import (
	"fmt"
	"net/http"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"cairn/internal/testutil/eventually"
	"cairn/internal/testutil/sample"
)

// roleOf is the role of p as seen by a node, "" if it is no member or the node
// can't tell.
func roleOf(by, p *process) string {
	s, err := by.status()
	if err != nil {
		return ""
	}
	return s.role(p)
}

// All three nodes are replaced with empty ones, each as soon as the previous one is ready, as in a Kubernetes rollout. Each
// rejoins as a new server with its old name and address. Neither the quorum nor any event is lost.
func TestProcess_ReplacedInTurn(t *testing.T) {
	sample.Long(t)
	t.Parallel()
	c := newCluster(t, 3, small...)
	c.up()
	l := startLoad(t, c, 4, 10*time.Millisecond)
	leader := c.leader()
	for _, p := range append(c.others(leader), leader) {
		l.progress(100)
		p.kill()
		must(t, os.RemoveAll(p.dir))
		begun := time.Now()
		p.start()
		p.waitReady()
		t.Logf("%s is replaced after %s", p.name, time.Since(begun).Round(time.Millisecond))
	}
	c.others(nil)[0].kill()
	l.progress(100)
	c.nodes[0].start()
	l.stop()
	c.ready()
	l.checkNodes()
	for _, p := range c.nodes {
		p.stop()
	}
	sameLogs(t, c.nodes)
}

// Losing two disks loses the quorum. Both nodes are running, so the status must explain why they cannot vote.
func TestProcess_TwoDisksLost(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 3)
	c.up()
	for _, p := range c.nodes[1:] {
		p.kill()
		must(t, os.RemoveAll(p.dir))
		p.start()
	}
	said := ""
	eventually.TrueOr(t, func() bool {
		said, _ = c.nodes[0].cairn("cluster", "status", "-o", "text")
		return strings.Contains(said, "1 of 3 voters alive: each of node-2, node-3 runs with a disk that was emptied or rolled back, which has no vote") &&
			strings.Contains(said, "node-2 does not respond: its disk was emptied or rolled back")
	}, func() string { return said })
}

// awaitVoters waits until every running node lists the given numbers of voters and servers, all alive.
func (c *group) awaitVoters(voters, servers int) {
	c.t.Helper()
	last := ""
	eventually.TrueOr(c.t, func() bool {
		for _, p := range c.others(nil) {
			s, err := p.status()
			if last = fmt.Sprintf("%s: %+v, %v", p.name, s, err); err != nil || len(s.Members) != servers {
				return false
			}
			votes := 0
			for _, m := range s.Members {
				if isVoter(m.Role) {
					votes++
				}
				if !m.Alive {
					return false
				}
			}
			if votes != voters {
				return false
			}
		}
		return true
	}, func() string { return fmt.Sprintf("want %d voters, %d servers; %s", voters, servers, last) })
}

// A fourth node is a spare. It is promoted when the cluster is resized or a voter stays dead. A replaced voter returns as a
// spare.
func TestProcess_Spare(t *testing.T) {
	sample.Long(t)
	t.Parallel()
	c := newCluster(t, 3, append(slices.Clone(small), "-replace-after", "5s")...)
	c.up()
	l := startLoad(t, c, 4, 10*time.Millisecond)
	l.progress(100)
	fourth := c.add()
	fourth.start()
	fourth.waitReady()
	c.awaitVoters(3, 4)
	gone := c.leader()
	gone.kill()
	l.progress(100)
	c.awaitVoters(3, 3)
	if role := roleOf(c.others(fourth)[0], fourth); !isVoter(role) {
		t.Errorf("the fourth is %q", role)
	}
	gone.start("-log-level", "debug")
	gone.waitReady()
	c.awaitVoters(3, 4)
	if gone.disturbed() {
		t.Error("who came back disturbed the others")
	}
	for _, size := range []int{4, 1, 3} {
		c.resize(size)
		c.awaitVoters(size, 4)
		l.progress(50)
	}
	l.stop()
	l.checkNodes()
	for _, p := range c.nodes {
		p.stop()
	}
	sameLogs(t, c.nodes)
}

// disturbed reports whether a node went beyond pre-vote and requested real votes. It needs debug logging.
func (p *process) disturbed() bool { return strings.Contains(p.out(), "asking for vote") }

func (c *group) resize(size int) {
	c.t.Helper()
	if a := c.nodes[0].insist(http.MethodPut, "/v1/cluster/size", fmt.Sprintf(`{"size":%d}`, size)); a.status/100 != 2 {
		c.t.Fatalf("size %d: %s", size, a)
	}
}

// A node that was removed and still runs, or is started again, does not come
// back, and does not disturb the others.
func TestProcess_RemovedNodeStaysOut(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 3, small...)
	c.up()
	leader := c.leader()
	removed := c.others(leader)[0]
	stays := c.others(removed)
	appendUntil(t, c.nodes, "removed", "before")
	id := removed.id()
	if a := stays[1].insist(http.MethodDelete, "/v1/cluster/members/"+id, ""); a.status/100 != 2 {
		t.Fatalf("remove %s: %s", id, a)
	}
	out := func() bool { return roleOf(stays[0], removed) == "" && roleOf(stays[1], removed) == "" }
	eventually.TrueOr(t, out, func() string { s, _ := stays[0].status(); return fmt.Sprintf("still a member: %+v", s) })
	// The node may already have exited.
	removed.kill()
	removed.start("-log-level", "debug")
	for i := range 20 { // two seconds of appends while the removed node tries to rejoin
		appendUntil(t, stays, "removed", fmt.Sprintf("after-%d", i))
		if !out() {
			t.Fatal("the removed node is a member again")
		}
		sleep(t.Context(), 100*time.Millisecond)
	}
	if code := removed.waitExit(); code != 10 || !strings.Contains(lastLine(removed.out()), "removed from the cluster") {
		t.Errorf("the removed node ended with exit code %d:\n%s", code, tail(removed.out()))
	}
	if removed.disturbed() {
		t.Error("the removed node disturbed the others")
	}
}

func isVoter(role string) bool { return role == "voter" || role == "leader" }

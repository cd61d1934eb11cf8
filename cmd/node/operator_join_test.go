package main

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"cairn/event"
	"cairn/internal/testutil/eventually"
	"cairn/internal/testutil/sample"
)

// neighbours starts two clusters of the given size, and appends an event to each.
func neighbours(t *testing.T, size int) (ours, theirs *group) {
	t.Helper()
	ours, theirs = newCluster(t, size), newCluster(t, size)
	for i, c := range []*group{ours, theirs} {
		for _, p := range c.nodes {
			p.name = fmt.Sprintf("cluster-%d-%s", i, p.name)
		}
		c.up()
		appendUntil(t, c.nodes, c.nodes[0].name, "first")
	}
	return ours, theirs
}

// whole checks that a cluster accepts appends, has the expected number of its own events, and has none from other.
func (c *group) whole(other *group, events int) {
	c.t.Helper()
	appendUntil(c.t, c.nodes, c.nodes[0].name, "last")
	for _, p := range c.nodes {
		log, _ := p.readAll(c.leader().head())
		have := 0
		for _, r := range log {
			switch r.Stream {
			case c.nodes[0].name:
				have++
			case other.nodes[0].name:
				c.t.Errorf("%s has %s of the other cluster", p.name, r.ID)
			}
		}
		if have != events+1 {
			c.t.Errorf("%s has %d of %d acknowledged events", p.name, have, events+1)
		}
	}
}

// goOn appends 30 events to each cluster over about three seconds.
func goOn(t *testing.T, clusters ...*group) {
	t.Helper()
	for range 30 {
		for _, c := range clusters {
			appendUntil(t, c.nodes, c.nodes[0].name, event.NewID())
		}
		sleep(t.Context(), 100*time.Millisecond)
	}
}

// An empty node whose -join lists two clusters joins at most one. The documented procedure moves it to the other.
func TestOperator_EmptyNodeJoinsTwoClusters(t *testing.T) {
	sample.Long(t)
	t.Parallel()
	ours, theirs := neighbours(t, 1)
	stray := newCluster(t, 1).nodes[0]
	stray.name = "node-4"
	stray.start("-join", ours.nodes[0].gossip+","+theirs.nodes[0].gossip)
	roles := func() (string, string) { return roleOf(ours.nodes[0], stray), roleOf(theirs.nodes[0], stray) }
	eventually.True(t, "it joins no cluster", func() bool { a, b := roles(); return a+b != "" })
	goOn(t, ours, theirs)
	if a, b := roles(); a != "" && b != "" {
		t.Errorf("it is a %s of one cluster and a %s of the other", a, b)
	}
	ours.whole(theirs, 31)
	theirs.whole(ours, 31)

	right, wrong := ours.nodes[0], theirs.nodes[0]
	if roleOf(wrong, stray) == "" {
		right, wrong = wrong, right
	}
	o := newOperator(t, "recovery.md", "Conflicting clusters")
	o.hears(wrong, "the gossip connects two clusters")
	o.does(wrong, o.next("cairn cluster remove"), "", "removed ")
	o.service("stop")
	stray.waitExit()
	o.does(stray, o.next("mv "), "", "")
	o.service("start")
	stray.start("-join", right.gossip)
	stray.waitReady()
	eventually.True(t, "it is in the wrong cluster again", func() bool { return roleOf(right, stray) != "" })
	o.done()
}

// Two clusters that are accidentally joined stay separate and keep working, even if a node contacts the other cluster before its
// own.
func TestOperator_TwoClustersJoined(t *testing.T) {
	sample.Long(t)
	t.Parallel()
	ours, theirs := neighbours(t, 2)
	for _, p := range theirs.nodes {
		p.stop()
	}
	for i, p := range theirs.nodes {
		p.start("-join", theirs.nodes[1-i].gossip+","+ours.nodes[0].gossip)
		goOn(t, ours)
	}
	theirs.ready()
	goOn(t, theirs)
	ours.whole(theirs, 61)
	theirs.whole(ours, 31)
}

// Two empty nodes with -expect 1 that join each other either form a cluster or report the problem with -expect.
func TestOperator_NeitherNodeBootstraps(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 2)
	for _, p := range c.nodes {
		p.start("-expect", "1")
	}
	eventually.True(t, "they wait for each other, without a word on -expect", func() bool {
		_, ok := c.nodes[0].appendOnce("s", "one", time.Second)
		return ok || strings.Contains(c.nodes[0].out()+c.nodes[1].out(), "-expect")
	})
}

package main

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"cairn/internal/testutil/eventually"
	"cairn/internal/testutil/sample"
)

// copyDisk stops the node, copies its data directory, and restarts it.
func (p *process) copyDisk() string {
	p.t.Helper()
	to := filepath.Join(p.t.TempDir(), "copy")
	p.stop()
	must(p.t, copyData(to, p.dir))
	p.start()
	p.waitReady()
	return to
}

// ids returns the event IDs of a stream from the node's local log.
func (p *process) ids(stream string, position uint64) []string {
	p.t.Helper()
	var ids []string
	log, _ := p.readAll(position)
	for _, r := range log {
		if r.Stream == stream {
			ids = append(ids, r.ID)
		}
	}
	return ids
}

// applied returns the applied position of p, or 0 if p is not alive.
func (s clusterState) applied(p *process) uint64 {
	for _, m := range s.Members {
		if m.HTTP == "http://"+p.http && m.Alive {
			return m.Applied
		}
	}
	return 0
}

// A rolled-back node must not form a quorum with a lagging node, because they would lose acknowledged events. A clone of a
// running node exits. If no peer can detect the rollback, the diverged data is kept for the operator to merge.
func TestOperator_DiskRolledBack(t *testing.T) {
	sample.Long(t)
	t.Parallel()
	c := newCluster(t, 3)
	c.up()
	back, knows, away := c.nodes[0], c.nodes[1], c.nodes[2]
	appendUntil(t, c.nodes, "s", "before")
	old := back.copyDisk()
	appendUntil(t, c.nodes, "s", "after")
	head := c.leader().head()
	eventually.True(t, "the node that goes away does not know how far the other is", func() bool {
		s, err := away.status()
		return err == nil && s.applied(back) >= head
	})
	away.stop()
	want := []string{"before", "after"}
	for i := range 5 {
		want = append(want, fmt.Sprint(i))
		appendUntil(t, []*process{back, knows}, "s", want[len(want)-1])
	}
	back.kill()
	knows.kill()
	must(t, os.RemoveAll(back.dir))
	must(t, os.Rename(old, back.dir))
	back.start()
	away.start()
	for end := time.Now().Add(4 * time.Second); time.Now().Before(end); sleep(t.Context(), 50*time.Millisecond) {
		if a, ok := away.appendOnce("s", "alone", time.Second); ok {
			t.Errorf("appended without the acknowledged ones before it: %s", a)
			break
		}
	}
	o := newOperator(t, "recovery.md", "A disk was rolled back", "lost.ndjson", filepath.Join(t.TempDir(), "lost.ndjson"))
	o.hears(away, "no majority")
	knows.start()
	c.ready()
	head = c.leader().head()
	for _, p := range c.nodes {
		if got := p.ids("s", head); !slices.Equal(got[:min(len(got), len(want))], want) {
			t.Errorf("%s has %v, acknowledged were %v", p.name, got, want)
		}
	}
	o.hears(back, "cairn-node: the data directory was rolled back")

	copied := back.copyDisk()
	double := c.add()
	double.name = back.name
	must(t, os.RemoveAll(double.dir))
	must(t, copyData(double.dir, copied))
	double.start()
	o.hears(double, "another node runs with a copy")
	back.waitReady()
	appendUntil(t, []*process{back}, "s", "one")
	c.nodes = c.nodes[:3]

	o.sees(away, "cairn cluster status", "3 of 3 voters alive")

	// No running node has evidence of this rollback, so two nodes continue without the third's events.
	third := c.leader()
	pair := c.others(third)
	pair[1].stop()
	old = pair[0].copyDisk()
	appendUntil(t, []*process{third}, "s", "lost")
	if got := third.ids("s", third.head()); !slices.Contains(got, "lost") { // this node may no longer be the leader
		t.Fatalf("it has %v", got)
	}
	pair[0].kill()
	third.kill()
	must(t, os.RemoveAll(pair[0].dir))
	must(t, os.Rename(old, pair[0].dir))
	pair[0].start()
	pair[1].start()
	appendUntil(t, pair, "s", "instead")
	const without = "the cluster continues without entries that this node has"
	kept := filepath.Join(t.TempDir(), "kept")
	must(t, copyData(kept, third.dir))
	for { // repeat if the tree comparison finds the divergence first and replaces the data
		third.start()
		eventually.True(t, "it notices", func() bool {
			return strings.Contains(third.out(), without) || strings.Contains(third.out(), "events differ from those of the majority")
		})
		if strings.Contains(third.out(), without) {
			break
		}
		third.kill()
		must(t, errors.Join(os.RemoveAll(third.dir), os.RemoveAll(third.dir+".diverged"), copyData(third.dir, kept)))
	}
	o.hears(third, without)
	o.service("stop")
	third.waitExit()
	o.does(third, o.next("cairn export"), "", "")
	o.does(third, o.next("mv "), "", "")
	o.does(pair[1], o.next("cairn import"), "", "")
	if got := pair[1].ids("s", pair[1].head()); !slices.Contains(got, "lost") || !slices.Contains(got, "instead") {
		t.Errorf("after the import there are %v", got)
	}
	o.service("start")
	third.start()
	third.waitReady()
	o.done()
}

// A node with a replaced disk rejoins with its old name and flags. If all disks are replaced, the nodes do not create a new
// cluster without the operator's consent, and restoring the directories brings the old one back.
func TestOperator_DiskReplaced(t *testing.T) {
	sample.Long(t)
	t.Parallel()
	c := newCluster(t, 3)
	c.up()
	node := c.nodes[0]
	appendUntil(t, c.nodes, "s", "before")
	o := newOperator(t, "recovery.md", "Lost a disk")
	o.service("stop")
	node.kill()
	empty := o.next("mv ")
	o.does(node, empty, "", "")
	o.service("start")
	node.start()
	node.waitReady()
	o.sees(node, o.next("cairn cluster status"), "3 of 3 voters alive: the cluster survives 1 failure")
	// Once the new server votes, the cluster again tolerates one failure.
	eventually.TrueOr(t, func() bool { return roleOf(c.nodes[1], node) == "voter" },
		func() string { s, err := c.nodes[1].status(); return fmt.Sprintf("no voter: %+v, %v", s, err) })
	c.nodes[2].kill()
	appendUntil(t, []*process{node}, "s", "after")
	if got := node.ids("s", node.head()); !slices.Equal(got, []string{"before", "after"}) {
		t.Errorf("it has %v", got)
	}

	c.nodes[2].start()
	c.nodes[2].waitReady()
	for _, p := range c.nodes {
		eventually.TrueOr(t, func() bool { _, err := os.Stat(p.dir + ".log-id"); return err == nil },
			func() string { return p.name + " does not note the log beside its directory" })
	}
	for _, p := range c.nodes {
		p.kill()
		o.does(p, empty, "", "")
	}
	for _, p := range c.nodes {
		p.start()
	}
	o.hears(node, "this data directory is empty")
	for _, p := range c.nodes {
		p.waitLine("this data directory is empty")
		if a, err := p.get("/readyz"); err != nil || !strings.Contains(string(a.body), "its data directory is empty") {
			t.Errorf("/readyz says %s, %v", a.body, err)
		}
	}
	forget := o.next("truncate ")
	for _, p := range c.nodes {
		o.does(p, forget, "", "")
	}
	c.ready()
	if head := node.head(); head != 1 {
		t.Errorf("the new log has %d events", head)
	}
	o.done()
	for _, p := range c.nodes {
		p.kill()
		must(t, os.RemoveAll(p.dir))
		if p != c.nodes[2] {
			must(t, os.Rename(aside(p), p.dir))
		}
		p.start()
	}
	c.ready()
	if got := c.nodes[2].ids("s", node.head()); !slices.Equal(got, []string{"before", "after"}) {
		t.Errorf("it has %v again", got)
	}
}

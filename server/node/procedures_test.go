package node_test

import (
	"context"
	"errors"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"cairn/client"
	"cairn/client/api"
	"cairn/cluster/membership"
	"cairn/event"
	"cairn/feature/archive"
	"cairn/feature/backup"
	"cairn/internal/testutil/eventually"
	"cairn/internal/testutil/sample"
	"cairn/internal/testutil/testnode"
	"cairn/server/node"
	"cairn/server/node/nodetest"
	"cairn/snapshot/datadir"
)

// restoredCluster is three voters whose log was restored from an archive. The archive's earlier log has an erased payload.
type restoredCluster struct {
	t        *testing.T
	nodes    []*nodetest.Node
	archive  string
	erasure  string
	appended int // the number of acknowledged events in the stream "kept"

	leader  *nodetest.Node // has its Raft log in memory, where compacted entries disappear immediately
	subject *nodetest.Node // the follower that a procedure is applied to
	third   *nodetest.Node // the follower that is down or behind
}

func newRestoredCluster(t *testing.T) *restoredCluster {
	c := &restoredCluster{t: t, archive: t.TempDir()}
	old := nodetest.Start(t, "old", nodetest.Archiving(c.archive))
	old.Name("Secretia", "customer:1", 1)
	old.Append(100)
	old.Ask(t, "PUT", "/v1/groups/mailer", `{"match":{"category":"cart"}}`, nil)
	old.AwaitArchive()
	old.Stop()
	first, _ := nodetest.Restore(t, "n1", c.archive)
	first.Stop()
	options := func(o *node.Options) {
		nodetest.Archiving(c.archive)(o)
		o.ArchiveEvery = 200 * time.Millisecond
	}
	options(&first.Options)
	first.Start()
	c.subject = first
	c.leader = nodetest.Start(t, "n2", options, first.Gossip)
	c.third = nodetest.Start(t, "n3", options, first.Gossip)
	c.nodes = []*nodetest.Node{c.subject, c.leader, c.third}
	c.awaitHealthy()
	first.AwaitArchive()
	c.erasure = first.Erase("customer:1").ID
	return c
}

func (c *restoredCluster) append() {
	c.t.Helper()
	if out := c.leader.Propose("kept", "T", c.appended); !out.OK() {
		c.t.Fatalf("append: %+v", out)
	}
	c.appended++
}

// awaitHealthy waits until three voters are ready and the usual one leads, and checks that each has every acknowledged event.
func (c *restoredCluster) awaitHealthy() {
	c.t.Helper()
	eventually.True(c.t, "three ready voters", func() bool {
		for _, w := range c.nodes {
			if w.Cluster().Ready() != nil || w.Voters() != 3 || len(w.Cluster().Status(c.t.Context()).Members) != 3 {
				return false
			}
		}
		return c.leader.Cluster().Transfer(c.t.Context(), c.leader.Options.ID) == nil
	})
	c.append()
	for _, w := range c.nodes {
		var page struct{ Events []struct{ Version int } }
		w.Ask(c.t, "GET", "/v1/streams/kept/events?limit=1000", "", &page)
		if len(page.Events) != c.appended {
			c.t.Fatalf("%s has %d events, want %d", w.Options.ID, len(page.Events), c.appended)
		}
	}
}

func (c *restoredCluster) status(w *nodetest.Node) (s api.Cluster) {
	w.Ask(c.t, "GET", "/v1/cluster", "", &s)
	return s
}

// stop stops a follower. It lets the leader notice that, for the reason given at breakPipeline.
func (c *restoredCluster) stop(w *nodetest.Node) {
	w.Stop()
	for range 3 {
		ctx, cancel := context.WithTimeout(c.t.Context(), 200*time.Millisecond)
		tick := event.Event{Stream: "tick", Type: "T", Data: []byte("1")}
		_, _ = c.leader.Cluster().Propose(ctx, &event.Append{Events: []event.Event{tick}}) // there may be no quorum
		cancel()
	}
}

// start starts a node that may have a new address or no data.
func (c *restoredCluster) start(w *nodetest.Node) error {
	w.Options.Cluster.Expect = 0
	w.Options.Cluster.Join = nil
	for _, other := range c.nodes {
		w.Options.Cluster.Join = append(w.Options.Cluster.Join, other.Gossip)
	}
	return (&victim{Node: w}).startAndRestart()
}

// leaveBehind restarts the third node after a compaction, and keeps it from downloading the snapshot.
func (c *restoredCluster) leaveBehind() {
	c.stop(c.third)
	for range 100 {
		c.append()
	}
	for _, w := range []*nodetest.Node{c.leader, c.subject} {
		w.Await(c.leader)
		w.Compact()
		w.RefusePeers()
	}
	noError(c.t, c.start(c.third))
	c.third.RefuseSnapshots(true)
	c.leader.ServePeers()
	c.subject.ServePeers()
}

// heal lets the third node run and catch up.
func (c *restoredCluster) heal() {
	if c.third.Node == nil {
		noError(c.t, c.start(c.third))
	}
	c.third.RefuseSnapshots(false)
}

func (c *restoredCluster) held() bool { return c.subject.Machine().Groups().StoppedByRestore() }

func (c *restoredCluster) resume() {
	if status := c.subject.Ask(c.t, "POST", "/v1/cluster/resume", "", nil); status >= 300 || c.held() {
		c.t.Errorf("resume: status %d, and work is held: %t", status, c.held())
	}
}

func (c *restoredCluster) adopt() {
	_, err := archive.AdoptPlace(c.t.Context(), filepath.Join(c.archive, c.leader.Machine().LogID()))
	noError(c.t, err)
}

func (c *restoredCluster) backup() {
	o := backup.Options{FS: vfs.Default, Dir: c.t.TempDir(), Now: time.Now, Patience: eventually.Limit}
	for _, w := range []*nodetest.Node{c.third, c.subject, c.leader} {
		files, err := client.NewFiles(w.URL(), nil)
		noError(c.t, err)
		o.Nodes = append(o.Nodes, files)
	}
	_, want := c.leader.Machine().Applied()
	saved, err := backup.Run(c.t.Context(), o)
	noError(c.t, err)
	if saved.Position < want {
		c.t.Errorf("the backup ends at position %d, want %d", saved.Position, want)
	}
}

// refuseRemoval tries to remove each voter that the quorum needs until the third has caught up.
func (c *restoredCluster) refuseRemoval() {
	eventually.True(c.t, "the leader to notice the lag", func() bool { return c.status(c.leader).Survives == 0 })
	for _, w := range []*nodetest.Node{c.subject, c.leader} {
		if status := c.subject.Ask(c.t, "DELETE", "/v1/cluster/members/"+w.Options.ID, "", nil); status != http.StatusConflict {
			c.t.Fatalf("remove %s: status %d, want a conflict", w.Options.ID, status)
		}
	}
	c.append()
}

func (c *restoredCluster) transfer() {
	eventually.Succeeds(c.t, func() error { return c.third.Cluster().Transfer(c.t.Context(), c.subject.Options.ID) })
}

func (c *restoredCluster) restart() {
	c.stop(c.subject)
	noError(c.t, c.start(c.subject))
}

func (c *restoredCluster) move() {
	c.stop(c.subject)
	c.subject.Gossip = testnode.FreeAddress(c.t)
	c.subject.Options.Cluster.Gossip.Bind = c.subject.Gossip
	c.subject.Options.Cluster.Raft.Bind = testnode.FreeAddress(c.t)
	noError(c.t, c.start(c.subject))
}

func (c *restoredCluster) replaceDisk() {
	c.stop(c.subject)
	c.subject.Options.Dir = filepath.Join(c.t.TempDir(), "data")
	noError(c.t, c.start(c.subject))
}

// rejoin destroys the subject's votes, and moves its data aside when it asks for that, as package server does.
func (c *restoredCluster) rejoin() {
	c.stop(c.subject)
	dir := c.subject.Options.Dir
	noError(c.t, os.Truncate(filepath.Join(dir, "raft", "stable.db"), 0))
	if err := c.start(c.subject); !errors.As(err, new(*node.RejoinError)) {
		c.t.Fatalf("the start returned %v, want a rejoin", err)
	}
	noError(c.t, os.Rename(dir, dir+datadir.DivergedSuffix))
	noError(c.t, c.start(c.subject))
}

// during stops and restarts the leader while a request is in progress. The request may fail.
func (c *restoredCluster) during(request func(ctx context.Context)) {
	var running sync.WaitGroup
	running.Go(func() { request(c.t.Context()) })
	c.leader.Stop()
	running.Wait()
	noError(c.t, c.start(c.leader))
}

// TestProcedures runs the operator's procedures from bad states. Once the state is over, the cluster must have three ready voters
// with every acknowledged event. cluster/PROCEDURES.md names the tests of the cells that are missing here.
func TestProcedures(t *testing.T) {
	sample.Long(t)
	t.Parallel()
	type steps = []func(*restoredCluster)
	type rc = restoredCluster
	down := func(c *rc) { c.stop(c.third) }
	interruptedResume := func(c *rc) {
		c.during(func(context.Context) { c.subject.Ask(c.t, "POST", "/v1/cluster/resume", "", nil) })
	}
	interruptedTransfer := func(c *rc) {
		c.during(func(ctx context.Context) { _ = c.third.Cluster().Transfer(ctx, c.subject.Options.ID) })
	}
	interruptedAdoption := func(c *rc) {
		store := failingStore{archive.NewFolder(nil, c.archive)}
		if _, err := archive.Adopt(c.t.Context(), store, c.leader.Machine().LogID()); err == nil {
			c.t.Error("an interrupted adoption has succeeded")
		}
	}
	for state, cells := range map[string][]struct {
		procedures string
		steps      steps
	}{
		"down": {
			{"resume, adopt, back up, restart and move", steps{down, (*rc).resume, (*rc).adopt, (*rc).backup, (*rc).restart, (*rc).move}},
			{"replace a disk", steps{down, (*rc).replaceDisk}},
		},
		"behind": {
			{"resume, adopt, back up, remove, restart and move", steps{
				(*rc).leaveBehind, (*rc).resume, (*rc).adopt, (*rc).backup, (*rc).refuseRemoval, (*rc).restart, (*rc).move, (*rc).expectBehind,
			}},
			{"rejoin, and replace a disk", steps{(*rc).leaveBehind, (*rc).rejoin, (*rc).replaceDisk, (*rc).expectBehind}},
		},
		"interrupted": {
			{"resume and adopt", steps{interruptedResume, (*rc).resume, interruptedAdoption, (*rc).adopt}},
			{"transfer", steps{interruptedTransfer, (*rc).transfer}},
			{"replace a disk", steps{(*rc).replaceDisk, (*rc).restart}},
			{"rejoin", steps{(*rc).rejoin, (*rc).restart}},
		},
		"twice": {
			{"resume, adopt and transfer", steps{(*rc).resume, (*rc).resume, (*rc).adopt, (*rc).adopt, (*rc).transfer, (*rc).transfer}},
			{"restart and move", steps{(*rc).restart, (*rc).restart, (*rc).move, (*rc).move}},
			{"replace a disk", steps{(*rc).replaceDisk, (*rc).replaceDisk}},
		},
	} {
		t.Run(state, func(t *testing.T) {
			t.Parallel()
			c := newRestoredCluster(t)
			if !c.held() {
				t.Fatal("work is not held after the restore")
			}
			for i, cell := range cells {
				t.Log(cell.procedures)
				for _, step := range cell.steps {
					step(c)
				}
				c.heal()
				c.awaitHealthy()
				if i == 0 { // the archive is adopted
					c.leader.AwaitGone(c.erasure, 3)
					nodetest.ExpectNowhere(t, c.archive, "Secretia")
				}
			}
		})
	}
}

// expectBehind checks that the procedures did run while the third node was behind.
func (c *restoredCluster) expectBehind() {
	_, has := c.third.Machine().Applied()
	if _, all := c.leader.Machine().Applied(); has+100 > all {
		c.t.Fatalf("the third node is at position %d of %d, want it far behind", has, all)
	}
}

// failingStore is an archive whose connection breaks before the last write of an adoption.
type failingStore struct{ archive.Store }

func (s failingStore) Put(ctx context.Context, name string, data archive.Contents, fresh bool) error {
	if filepath.Base(name) == "adopted" {
		return io.ErrClosedPipe
	}
	return s.Store.Put(ctx, name, data, fresh)
}

// The leader refuses to remove the voters that the quorum needs, but not the one that is behind.
func TestProcedures_RemoveLaggingVoter(t *testing.T) {
	sample.Long(t)
	t.Parallel()
	c := newRestoredCluster(t)
	c.third.Options.OnFatal = func(err error) { // takes effect when leaveBehind restarts the node
		if !errors.Is(err, membership.ErrRemoved) {
			t.Errorf("the lagging voter exited with %v, want only its removal", err)
		}
	}
	c.leaveBehind()
	eventually.True(t, "the leader to notice the lag", func() bool { return c.status(c.leader).Survives == 0 })

	if status := c.subject.Ask(t, "DELETE", "/v1/cluster/members/"+c.third.Options.ID, "", nil); status >= 300 {
		t.Fatalf("remove the lagging voter: status %d, want success", status)
	}
	c.append()
	if got := c.leader.Voters(); got > 2 {
		t.Errorf("voters after the removal = %d, want at most 2", got)
	}
}

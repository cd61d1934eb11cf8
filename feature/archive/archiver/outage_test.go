package archiver_test

import (
	"context"
	"errors"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"cairn/client/api"
	"cairn/feature/archive"
	"cairn/internal/testutil/eventually"
	"cairn/internal/testutil/sample"
	"cairn/server/node"
	"cairn/server/node/nodetest"
)

// Only an archive that is known to be ahead stops linearizable reads for good. A node that restarts during an outage of the
// archive cannot compare its log, and must serve them anyway.
func TestArchive_OutageAtStartupKeepsReads(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	w := nodetest.Start(t, "n1", func(o *node.Options) { nodetest.OnFiles(o); nodetest.Archiving(dir)(o) })
	w.Append(10)
	w.AwaitArchive()
	w.Stop()
	away := filepath.Join(t.TempDir(), "away")
	if err := os.Rename(dir, away); err != nil {
		t.Fatal(err)
	}

	w.Start()
	for _, path := range []string{"/v1/events", "/readyz"} {
		eventually.True(t, "GET "+path+" to succeed", func() bool {
			status, _ := w.Get(path, "")
			return status == http.StatusOK
		})
	}
	if err := os.Rename(away, dir); err != nil {
		t.Fatal(err)
	}
	w.AwaitArchive()
}

// unreachable is a store that rejects all uploads while down is set.
type unreachable struct {
	archive.Store
	down *atomic.Bool
}

func (s unreachable) Put(ctx context.Context, name string, data archive.Contents, fresh bool) error {
	if s.down.Load() {
		return errors.New("the store is down")
	}
	return s.Store.Put(ctx, name, data, fresh)
}

// During an outage, the upload passes from one failing node to the next. The status keeps the last recovery point.
func TestArchive_OutageKeepsRecoveryPoint(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	var down atomic.Bool
	options := func(o *node.Options) {
		nodetest.Archiving(dir)(o)
		o.ArchiveStore = unreachable{archive.NewFolder(nil, dir), &down}
	}
	leader := nodetest.Start(t, "n1", options)
	nodes := []*nodetest.Node{leader, nodetest.Start(t, "n2", options, leader.Gossip), nodetest.Start(t, "n3", options, leader.Gossip)}
	eventually.True(t, "three voters", func() bool { return leader.Voters() == 3 })
	leader.Append(10)
	before := leader.AwaitArchive().Archive

	down.Store(true)
	defer down.Store(false)
	leader.Append(10)
	eventually.True(t, "all nodes to fail", func() bool {
		return !slices.ContainsFunc(nodes, func(w *nodetest.Node) bool { return w.Parts().Archiver.Tell().Failure == "" })
	})
	var s api.Cluster
	eventually.True(t, "the status to show all failures", func() bool {
		s = api.Cluster{}
		leader.Ask(t, "GET", "/v1/cluster", "", &s)
		return len(s.Members) == 3 && !slices.ContainsFunc(s.Members, func(m api.Member) bool { return !m.Alive || m.ArchiveError == "" })
	})
	_, applied := leader.Machine().Applied()
	if s.Archive.Restorable.Before(before.Restorable) || s.Archive.Position < before.Position || s.Archive.Position >= applied {
		t.Errorf("during the outage, the status has %+v, want the last confirmed point, which is no earlier than %+v", s.Archive, before)
	}
}

// Otherwise a node that restarts every few minutes would suppress the alert about an archive that is behind.
func TestArchive_AgeSurvivesRestart(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	var down atomic.Bool
	w := nodetest.Start(t, "n1", func(o *node.Options) {
		nodetest.Archiving(dir)(o)
		o.ArchiveStore = unreachable{archive.NewFolder(nil, dir), &down}
	})
	w.Append(10)
	w.AwaitArchive()
	archived := time.Now()
	eventually.True(t, "the node to store a newer recovery point", func() bool { return w.Parts().Dir.Archive().SafeAt.After(archived) })

	down.Store(true)
	defer down.Store(false)
	w.Append(10)
	appended := time.Now()
	w.Stop()
	w.Start()
	least := time.Since(appended).Seconds()
	age := w.Parts().Archiver.Age()
	if most := time.Since(archived).Seconds(); age < least || age > most {
		t.Errorf("after a restart, the archive's age is %.3f s, want between %.3f and %.3f s", age, least, most)
	}
}

// refusingEvents is a store that rejects the uploads of events while down is set.
type refusingEvents unreachable

func (s refusingEvents) Put(ctx context.Context, name string, data archive.Contents, fresh bool) error {
	if strings.Contains(name, "/log/") || strings.Contains(name, "/recent/") {
		return unreachable(s).Put(ctx, name, data, fresh)
	}
	return s.Store.Put(ctx, name, data, fresh)
}

// If the archive loses events and no node can store them again, no node may report the recovery point from before.
func TestArchive_LossVoidsRecoveryPoint(t *testing.T) {
	sample.Long(t)
	t.Parallel()
	for _, loss := range []string{"the first segment", "all events during an outage"} {
		t.Run(loss, func(t *testing.T) {
			t.Parallel()
			dir := t.TempDir()
			var down atomic.Bool
			options := func(o *node.Options) {
				nodetest.Archiving(dir)(o)
				o.ArchiveStore = refusingEvents{archive.NewFolder(nil, dir), &down}
			}
			leader := nodetest.Start(t, "n1", options)
			nodes := []*nodetest.Node{leader, nodetest.Start(t, "n2", options, leader.Gossip), nodetest.Start(t, "n3", options, leader.Gossip)}
			eventually.True(t, "three voters", func() bool { return leader.Voters() == 3 })
			leader.Append(200) // seals a segment
			leader.AwaitArchive()
			eventually.True(t, "all nodes to learn a recovery point", func() bool {
				return !slices.ContainsFunc(nodes, func(w *nodetest.Node) bool { return w.Parts().Archiver.Archived() < 200 })
			})
			var s api.Cluster
			allFail := func() bool {
				s = api.Cluster{}
				leader.Ask(t, "GET", "/v1/cluster", "", &s)
				return len(s.Members) == 3 && !slices.ContainsFunc(s.Members, func(m api.Member) bool { return !m.Alive || m.ArchiveError == "" })
			}

			down.Store(true)
			defer down.Store(false)
			log := filepath.Join(dir, leader.Machine().LogID())
			lost := []string{"log/00000000000000000001.seg"}
			if loss == "all events during an outage" {
				leader.Append(10)
				eventually.True(t, "all nodes to fail", allFail)
				lost = []string{"log", "recent"}
			}
			for _, name := range lost {
				if err := os.RemoveAll(filepath.Join(log, name)); err != nil {
					t.Fatal(err)
				}
			}
			eventually.True(t, "all nodes to fail without a recovery point", func() bool { return allFail() && s.Archive.Restorable.IsZero() })
		})
	}
}

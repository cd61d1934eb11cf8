package removal_test

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"cairn/event"
	"cairn/feature/offline"
	"cairn/feature/removal"
	"cairn/internal/testutil/eventually"
	"cairn/internal/testutil/sample"
	eventlog "cairn/log"
	"cairn/server/node/nodetest"
	"cairn/snapshot"
)

// Deleted payloads are eventually removed from every node's segments, state, Raft log and snapshots. Other data remains, and the
// nodes' logs stay identical.
func TestDelete_NoByteIsLeft(t *testing.T) {
	sample.Long(t)
	t.Parallel()
	first := nodetest.Start(t, "n1", nodetest.OnFiles)
	nodes := []*nodetest.Node{first, nodetest.Start(t, "n2", nodetest.OnFiles, first.Gossip), nodetest.Start(t, "n3", nodetest.OnFiles, first.Gossip)}
	eventually.True(t, "three voters", func() bool { return first.Voters() == 3 })
	first.Define("names", nodetest.Names)
	first.Define("guarded", nodetest.GuardedNames)
	first.Name("Secretia", "customer:9", append(slices.Repeat([]int{1}, 300), 2)...) // enough events for a row snapshot
	first.Name("Publica", "customer:8", 4)
	first.Append(200)
	first.Name("Secretia", "customer:9", 3, 5) // in the last segment
	for _, w := range nodes {
		w.Await(first)
		w.Compact() // writes the names to the state files
		w.AwaitPacked()
	}
	deleted := []string{"person-1", "person-2", "person-3", "person-5"}
	first.Delete(deleted...)
	for _, w := range nodes {
		w.AwaitRemoved()
		nodetest.ExpectNowhere(t, w.Options.Dir, "Secretia")
		w.Await(first)
		w.ExpectRows("person-4", deleted...)
	}
	first.Name("Publica", "customer:8", 1)
	for _, w := range nodes[1:] {
		w.Await(first)
		w.Same(first)
	}
	// After a restart, the payloads are still absent and the removal is still complete.
	second := nodes[1]
	second.Stop()
	nodetest.ExpectNoTrace(t, second.Options.Dir, "Secretia")
	second.Start()
	second.Await(first)
	if through, _ := second.Machine().Storage().WipeTarget(); second.Machine().Storage().WipedPosition() < through {
		t.Errorf("after a restart: gone up to %d, want %d", second.Machine().Storage().WipedPosition(), through)
	}
	second.ExpectRows("person-1", deleted[1:]...)
}

// A node that was down during a deletion, or joins after it, eventually removes the payloads from all its files.
func TestDelete_OfflineAndNewNodes(t *testing.T) {
	sample.Long(t)
	t.Parallel()
	first := nodetest.Start(t, "n1", nodetest.OnFiles)
	second, third := nodetest.Start(t, "n2", nodetest.OnFiles, first.Gossip), nodetest.Start(t, "n3", nodetest.OnFiles, first.Gossip)
	eventually.True(t, "three voters", func() bool { return first.Voters() == 3 })
	first.Define("names", nodetest.Names)
	first.Define("guarded", nodetest.GuardedNames)
	first.Name("Secretia", "customer:9", 1, 2)
	first.Name("Publica", "customer:8", 4)
	first.Append(200)
	first.Name("Secretia", "customer:9", 3)
	third.Await(first)
	third.Compact()
	third.AwaitPacked()
	third.Stop()
	first.Delete("person-1", "person-2", "person-3")
	first.AwaitRemoved()
	second.AwaitRemoved()
	first.Append(100)
	third.Start()
	fourth := nodetest.Start(t, "n4", nodetest.OnFiles, first.Gossip)
	for _, w := range []*nodetest.Node{third, fourth} {
		w.Await(first)
		w.AwaitRemoved()
		nodetest.ExpectNowhere(t, w.Options.Dir, "Secretia")
		w.Same(first)
		w.ExpectRows("person-4", "person-1", "person-2", "person-3")
	}
	for _, w := range []*nodetest.Node{third, fourth} {
		w.Stop()
		nodetest.ExpectNoTrace(t, w.Options.Dir, "Secretia")
	}
}

// Offline tools and restores omit deleted events and do not report their missing payloads as corruption. The events stay deleted
// even in a restore to an earlier point, because the payloads no longer exist.
func TestDelete_StoppedNode(t *testing.T) {
	sample.Long(t)
	t.Parallel()
	w := nodetest.Start(t, "n1", nodetest.OnFiles)
	w.Define("names", nodetest.Names)
	w.Define("guarded", nodetest.GuardedNames)
	w.Name("Secretia", "customer:9", 1, 2)
	w.Name("Publica", "customer:8", 4)
	w.Append(200)
	_, before := w.Machine().Applied()
	w.Compact()
	w.AwaitPacked()
	w.Delete("person-1", "person-2")
	w.AwaitRemoved()
	from, _ := w.Save()

	now, _ := nodetest.Restore(t, "n2", from)
	now.ExpectRows("person-4", "person-1", "person-2")
	if status, body := now.Get("/v1/streams/person-1/events", ""); status != 404 {
		t.Errorf("a deleted stream after a restore: %d %s", status, body)
	}
	past, _ := nodetest.RestoreTo(t, "n3", from, before)
	past.ExpectRows("person-4", "person-1", "person-2")
	if status, body := past.Get("/v1/streams/person-1/events", ""); status != 404 {
		t.Errorf("a stream that was deleted later, and whose data is gone: %d %s", status, body)
	}

	w.Stop()
	nodetest.WantWhole(t, w.Options.Dir)
	if _, err := offline.Rebuild(t.Context(), offline.RebuildOptions{FS: vfs.Default, Dir: w.Options.Dir}); err != nil {
		t.Fatal(err)
	}
	nodetest.WantWhole(t, w.Options.Dir)
	log, err := offline.Salvage(t.Context(), eventlog.Disk, w.Options.Dir, nil)
	if err != nil {
		t.Fatal(err)
	}
	people := map[string]int{}
	for e, err := range log.Events(event.Filter{Category: "person"}) {
		if err != nil {
			t.Fatal(err)
		}
		people[e.Stream]++
	}
	if err := log.Close(); err != nil || len(people) != 1 || people["person-4"] != 1 {
		t.Errorf("an export has %v, %v", people, err)
	}
	w.Start()
	eventually.True(t, "a leader", func() bool { return w.Cluster().Ready() == nil })
	w.ExpectRows("person-4", "person-1", "person-2")
}

// While a projection has not yet caught up with a deletion, which can take hours, other nodes can fetch the newest snapshot. It
// includes the permit, so it needs no wiped payload, and is sent with the hash of the unsealed segment without the payloads.
func TestDelete_SnapshotWhileProjectionIsBehind(t *testing.T) {
	t.Parallel()
	w := nodetest.Start(t, "n1", nodetest.OnFiles)
	w.Define("names", nodetest.Names)
	w.Parts().Eraser.Close()
	r := w.Parts().Eraser.ByHand()
	w.Name("Secretia", "customer:9", 1)
	w.Delete("person-1")
	_, applied := w.Machine().Applied()
	free, err := removal.FindPermitCandidates(t.Context(), w.Machine(), 0, applied, time.Hour)
	if err != nil {
		t.Fatal(err)
	}
	commands, err := free.ExtractCommands()
	if err != nil {
		t.Fatal(err)
	}
	release, err := free.PermitCommand()
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range append(commands, release) {
		if err := r.Propose(t.Context(), c); err != nil {
			t.Fatal(err)
		}
	}
	through, since := w.Machine().Storage().WipeTarget()
	unfinished, err := w.Machine().Snapshot() // leaves a savepoint without a snapshot, as a crash can
	if err != nil {
		t.Fatal(err)
	}
	unfinished.Release()
	eventually.True(t, "a snapshot without the payloads", func() bool {
		err := r.RemoveOwn(t.Context(), through+1000, since) // no projection has reached this position
		if err == nil || r.Purged() {
			t.Fatalf("it did not wait for the projection: %v", err)
		}
		m := sentManifest(t, w.Parts().Snapshots)
		if m.Position < since {
			t.Fatalf("the newest snapshot ends at position %d, want one that includes the permit at %d", m.Position, since)
		}
		b := w.Read(m.Active.Name)[:m.Active.Size]
		return !bytes.Contains(b, []byte("Secretia")) && fmt.Sprintf("%x", sha256.Sum256(b)) == m.Active.Hash
	})
}

// sentManifest returns the manifest with which a node would send its newest snapshot.
func sentManifest(t *testing.T, store *snapshot.Store) *snapshot.Manifest {
	t.Helper()
	meta, _, err := store.Newest()
	if err != nil || meta == nil {
		t.Fatalf("the node has no snapshot (%v), want one", err)
	}
	_, stream, err := store.Open(meta.ID)
	if err != nil {
		t.Fatal(err)
	}
	m, err := snapshot.ReadManifest(stream)
	if err := errors.Join(err, stream.Close()); err != nil {
		t.Fatal(err)
	}
	return m
}

// The follower's snapshot always lacks the latest erasure. The leader must permit removing the payloads of the earlier
// erasures, and only those.
func TestReleaser_FollowerLagsBehindErasures(t *testing.T) {
	t.Parallel()
	leader := nodetest.Start(t, "n1", nodetest.OnFiles)
	follower := nodetest.Start(t, "n2", nodetest.OnFiles, leader.Gossip)
	leader.Append(1)
	follower.Await(leader)
	leader.Parts().Eraser.Close()
	follower.Parts().Eraser.Close()
	r := leader.Parts().Eraser.ByHand()
	eventually.Succeeds(t, func() error {
		if id, _ := leader.Cluster().Leader(); id == follower.Options.ID {
			leader, follower, r = follower, leader, follower.Parts().Eraser.ByHand()
		}
		follower.Await(leader)
		follower.Compact()
		leader.Name("Secretia", "customer:9", 1)
		leader.Erase("customer:9")
		err := r.Step(t.Context())
		released, _ := leader.Machine().Erasures().LastPermit()
		if released == 0 {
			return errors.Join(errors.New("no erasure is released"), err)
		}
		if _, snapshot, err := follower.Parts().Snapshots.Newest(); err != nil || snapshot == nil || snapshot.Position < released {
			t.Fatalf("erasure %d is released, but the follower's snapshot is %+v, %v", released, snapshot, err)
		}
		return nil
	})
}

// An archive that forbids removing files keeps an erasure incomplete for a long time. That must not delay later deletions.
func TestReleaser_LockedArchive(t *testing.T) {
	t.Parallel()
	w := nodetest.Start(t, "n1", nodetest.OnFiles)
	w.Name("Deleta", "customer:8", 1)
	w.Name("Secretia", "customer:9", 2)
	w.Parts().Eraser.Close()
	r := w.Parts().Eraser.ByHand()
	r.LockArchive()
	removeNext := func() {
		before := r.RemovedLocally()
		eventually.Succeeds(t, func() error {
			if err := r.Step(t.Context()); r.RemovedLocally() <= before {
				return errors.Join(errors.New("the local removal is incomplete"), err)
			}
			return nil
		})
	}
	w.Erase("customer:9")
	removeNext()
	w.Delete("person-1")
	removeNext()
	nodetest.ExpectNowhere(t, w.Options.Dir, "Deleta")
}

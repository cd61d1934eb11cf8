package storage

import (
	"errors"
	"io"
	"testing"

	"github.com/hashicorp/raft"

	"cairn/cluster/clustertest"
)

// The first List, which Raft calls at startup, reports a synthetic snapshot at the applied index. Later calls report the real
// snapshots.
func TestRaftSnapshots_FirstList(t *testing.T) {
	snaps := &RaftSnapshots{SnapshotStore: raft.NewInmemSnapshotStore()}
	clustertest.TakeSnapshot(t, snaps.SnapshotStore, 15, 2, "")
	snaps.applied.Store(&raft.SnapshotMeta{Index: 20})
	for _, want := range []uint64{20, 15, 15} {
		if list, err := snaps.List(); err != nil || len(list) != 1 || list[0].Index != want {
			t.Errorf("listed %v, %v; want one up to %d", list, err, want)
		}
	}
}

// A snapshot installation on a slow disk does not delay shutdown.
func TestRaftSnapshots_AbortOnShutdown(t *testing.T) {
	ending := make(chan struct{})
	log, _ := newTestRaftLog(t, EntryID{}, 0, 0)
	snaps := &RaftSnapshots{SnapshotStore: raft.NewInmemSnapshotStore(), log: log, ending: ending}
	to, err := snaps.Create(1, 2, 6, raft.Configuration{}, 1, nil)
	if err != nil {
		t.Fatal(err)
	}
	if n, err := to.Write(make([]byte, 3*sinkPiece+1)); n != 3*sinkPiece+1 || err != nil {
		t.Fatalf("wrote %d, %v", n, err)
	}
	close(ending)
	if n, err := to.Write([]byte("more")); n != 0 || !errors.Is(err, raft.ErrRaftShutdown) {
		t.Errorf("wrote %d, %v, to a node that ends", n, err)
	}
}

// unopenable is a snapshot store whose snapshots cannot be opened.
type unopenable struct{ raft.SnapshotStore }

func (unopenable) Open(string) (*raft.SnapshotMeta, io.ReadCloser, error) {
	return nil, nil, io.ErrClosedPipe
}

// A failed Open stops the node only during an install. A leader that cannot open a snapshot for a follower tries again.
func TestRaftSnapshots_FailedOpen(t *testing.T) {
	for name, c := range map[string]struct {
		end        EntryID
		superseded bool
		fatal      bool
	}{
		"taken by this node":         {end: EntryID{2, 8}},
		"received, beyond the log":   {end: EntryID{2, 11}, fatal: true},
		"received, with a conflict":  {end: EntryID{3, 8}, fatal: true},
		"superseded by that install": {end: EntryID{2, 11}, superseded: true},
	} {
		log, fatal := newTestRaftLog(t, EntryID{}, 1, 10)
		snaps := &RaftSnapshots{SnapshotStore: unopenable{raft.NewInmemSnapshotStore()}, log: log}
		clustertest.TakeSnapshot(t, snaps, c.end.Index, c.end.Term, "")
		list, err := snaps.List()
		succeed(t, err)
		id := list[0].ID
		if c.superseded {
			id = "2-5-1"
		}
		_, _, err = snaps.Open(id)
		if stopped := fatal.Check() != nil; !errors.Is(err, io.ErrClosedPipe) || stopped != c.fatal {
			t.Errorf("%s: got error %v and a stop %t, want the store's error and a stop %t", name, err, stopped, c.fatal)
		}
	}
}

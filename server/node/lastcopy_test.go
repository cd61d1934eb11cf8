package node_test

import (
	"bytes"
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"cairn/cluster/storage"
	"cairn/feature/task"
	"cairn/fsm/fsmtest"
	"cairn/internal/testutil/eventually"
	eventlog "cairn/log"
	"cairn/server/node"
	"cairn/server/node/nodetest"
)

// The node rejects the snapshot before it commits it. Afterwards, the next start would delete the image with the events.
func TestInstall_KeepsEventsThatTheSnapshotLacks(t *testing.T) {
	t.Parallel()
	fatal := make(chan error, 1)
	keeper := nodetest.Start(t, "n1", func(o *node.Options) {
		nodetest.OnFiles(o)
		o.OnFatal = func(err error) { fatal <- err }
	})
	keeper.Append(10)
	keeper.Stop()
	rolledBack := nodetest.Start(t, "n1", func(o *node.Options) {
		nodetest.OnFiles(o)
		noError(t, os.CopyFS(o.Dir, os.DirFS(keeper.Options.Dir)))
	})
	rolledBack.Append(200)
	rolledBack.Compact()
	keeper.Start()
	position := keeper.Propose("only-here", "T", 1).Last
	want, err := keeper.Machine().Header(position)
	noError(t, err)

	if _, err := fsmtest.TrySend(rolledBack.Parts().Snapshots, keeper.Parts().Snapshots); !errors.Is(err, storage.ErrDiverged) {
		t.Fatalf("the install returned %v, want %v", err, storage.ErrDiverged)
	}
	if err := <-fatal; !errors.Is(err, storage.ErrDiverged) {
		t.Errorf("fatal error = %v, want %v", err, storage.ErrDiverged)
	}
	keeper.Stop()
	keeper.Start()
	if got, err := keeper.Machine().Header(position); err != nil || !bytes.Equal(got, want) {
		t.Errorf("after a restart, position %d has the header %x (%v), want %x", position, got, err, want)
	}
}

// A start drops a damaged entry that a snapshot covers together with all earlier ones, but not while a segment needs those.
func TestStart_KeepsEntriesOfDamagedSegment(t *testing.T) {
	t.Parallel()
	w := nodetest.Start(t, "n1", func(o *node.Options) {
		nodetest.OnFiles(o)
		o.Cluster.TrailingBytes = 1 << 20
	})
	w.Append(200)
	w.Propose("damaged-entry", "T", 1)
	w.Append(20)
	w.Compact()
	w.Append(10)
	w.Stop()
	wal := filepath.Join(w.Options.Dir, "raft", "wal")
	files, _ := filepath.Glob(filepath.Join(wal, "*.wal")) // the pattern is valid
	path := slices.Min(files)
	invert(t, path, bytes.Index(usedBytes(t, path), []byte("damaged-entry")), 0xff)
	segment := w.Path(eventlog.SegmentName(1))
	middle := len(usedBytes(t, segment)) / 2
	invert(t, segment, middle, 0xff)
	before, _, err := storage.SalvageEntries(vfs.Default, wal)
	noError(t, err)

	if err := w.TryStart(); !errors.As(err, new(*eventlog.CorruptError)) {
		t.Fatalf("the start returned %v, want the damaged segment", err)
	}
	if after, _, err := storage.SalvageEntries(vfs.Default, wal); err != nil || len(after) != len(before) {
		t.Errorf("the Raft log has %d entries (%v), want %d", len(after), err, len(before))
	}
	invert(t, segment, middle, 0xff)
	w.Start()
	w.Expect("dropping damaged entries that a snapshot covers", 1)
}

// An install empties the Raft log, so it waits for an intact copy of a damaged segment whose events that log has.
func TestInstall_ReplacesRecentDamagedSegment(t *testing.T) {
	t.Parallel()
	withoutTasks := func(o *node.Options) { // no repair replaces the segment, and no compression rewrites it
		o.InterceptTask = func(k *task.Task) { k.Step = func(context.Context) error { return task.ErrDone } }
	}
	leader := nodetest.Start(t, "n1", withoutTasks)
	follower := nodetest.Start(t, "n2", func(o *node.Options) {
		withoutTasks(o)
		nodetest.OnFiles(o)
		o.Cluster.Standby = true
	}, leader.Gossip)
	follower.Await(leader)
	for len(leader.Machine().Storage().SegmentsSince(1)) < 4 {
		leader.Append(20)
	}
	follower.Await(leader)
	follower.Stop()
	leader.Append(100)
	leader.Compact()
	name := leader.Machine().Storage().SegmentsSince(1)[1]
	intact := leader.Read(name)
	invert(t, leader.Path(name), 8000, 0xff)
	invert(t, follower.Path(name), 8000, 0xff)

	follower.Log.Clear()
	follower.Start()
	eventually.True(t, "the end of a download", func() bool {
		return follower.Log.Contains(name+" is damaged, and no reachable node") || follower.Log.Count("snapshot fetched") > 0
	})
	follower.Expect("snapshot fetched", 0)
	if !follower.Log.Contains("keep this node's data") {
		t.Error("the logged error has no advice for the operator")
	}

	leader.Overwrite(name, intact)
	follower.Await(leader)
	if !bytes.Equal(follower.Read(name), intact) {
		t.Errorf("%s is still damaged after the install", name)
	}
}

package removal_test

import (
	"bytes"
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"cairn/client/api"
	"cairn/feature/rows"
	"cairn/feature/task"
	"cairn/internal/testutil/eventually"
	"cairn/internal/testutil/sample"
	eventlog "cairn/log"
	"cairn/server/node"
	"cairn/server/node/nodetest"
)

// An erasure removes the payloads from every node's segments, state, Raft log and snapshots. Other data remains, and the nodes'
// logs stay identical.
func TestErase_NoByteIsLeft(t *testing.T) {
	t.Parallel()
	first := nodetest.Start(t, "n1", nodetest.OnFiles)
	nodes := []*nodetest.Node{first, nodetest.Start(t, "n2", nodetest.OnFiles, first.Gossip), nodetest.Start(t, "n3", nodetest.OnFiles, first.Gossip)}
	eventually.True(t, "three voters", func() bool { return first.Voters() == 3 })
	first.Define("names", nodetest.Names)
	first.Define("guarded", nodetest.GuardedNames)
	first.Define("byname", `{"match":{"category":"person"},"key":"event.data.name","when":{"Named":"{'is': event.stream}"}}`)
	first.Name("Secretia", "customer:9", 1, 2, 3)
	first.Name("Publica", "customer:8", 1, 4)
	first.Append(200)
	first.Name("Secretia", "customer:9", 4, 5) // in the last segment
	for _, w := range nodes {
		w.Await(first)
		w.Compact() // writes the names to the state files
		w.AwaitPacked()
	}
	e := first.Erase("customer:9")
	if e.Events != 5 {
		t.Errorf("%+v", e)
	}
	first.AwaitGone(e.ID, 3)
	for _, w := range nodes {
		nodetest.ExpectNowhere(t, w.Options.Dir, "Secretia")
		for _, name := range []string{"names", "guarded"} {
			_, position := first.Machine().Applied()
			s, err := rows.NewReader(w.Machine()).Row(t.Context(), name, "person-1", rows.Moment{}, position)
			if err != nil || !strings.Contains(string(s.Row.State), "Publica") {
				t.Errorf("%s of %s: %s, %v", name, w.Options.ID, s.Row.State, err)
			}
			if s, err := rows.NewReader(w.Machine()).Row(t.Context(), name, "person-5", rows.Moment{}, position); err == nil {
				t.Errorf("%s of %s still has a row: %s", name, w.Options.ID, s.Row.State)
			}
		}
	}
	first.Name("Publica", "customer:8", 7)
	for _, w := range nodes[1:] {
		w.Await(first)
		w.Same(first)
	}
	// After a restart, the payloads are still absent and the erasure is still complete.
	second := nodes[1]
	second.Stop()
	nodetest.ExpectNoTrace(t, second.Options.Dir, "Secretia")
	second.Start()
	second.Await(first)
	if n := second.Parts().Eraser.LocalProgress(e.Position); !n.Gone {
		t.Errorf("after a restart: %+v", n)
	}
}

// A node that was down during an erasure, or joins after it, reports completion only when none of its files contains the
// payloads.
func TestErase_OfflineAndNewNodes(t *testing.T) {
	sample.Long(t)
	t.Parallel()
	first := nodetest.Start(t, "n1", nodetest.OnFiles)
	second, third := nodetest.Start(t, "n2", nodetest.OnFiles, first.Gossip), nodetest.Start(t, "n3", nodetest.OnFiles, first.Gossip)
	eventually.True(t, "three voters", func() bool { return first.Voters() == 3 })
	first.Define("guarded", nodetest.GuardedNames)
	first.Name("Secretia", "customer:9", 1, 2)
	first.Append(200)
	first.Name("Secretia", "customer:9", 3)
	third.Await(first)
	third.Compact()
	third.AwaitPacked()
	third.Stop()
	e := first.Erase("customer:9")
	eventually.True(t, "the others to be done", func() bool {
		return first.Parts().Eraser.LocalProgress(e.Position).Gone && second.Parts().Eraser.LocalProgress(e.Position).Gone
	})
	var now api.Erasure
	if status := first.Ask(t, "GET", "/v1/erasures/"+e.ID, "", &now); status != 200 || now.Gone {
		t.Errorf("gone, although a node is away: %d %+v", status, now)
	}
	first.Append(100)
	third.Start()
	fourth := nodetest.Start(t, "n4", nodetest.OnFiles, first.Gossip)
	first.AwaitGone(e.ID, 4)
	for _, w := range []*nodetest.Node{third, fourth} {
		w.Await(first)
		nodetest.ExpectNowhere(t, w.Options.Dir, "Secretia")
		w.Same(first)
	}
	for _, w := range []*nodetest.Node{third, fourth} {
		w.Stop()
		nodetest.ExpectNoTrace(t, w.Options.Dir, "Secretia")
	}
}

// A snapshot transfer pins files from before the erasure, so the erasure is incomplete until the transfer finishes.
func TestErase_WhileASnapshotIsSent(t *testing.T) {
	t.Parallel()
	w := nodetest.Start(t, "n1", nodetest.OnFiles)
	w.Define("guarded", nodetest.GuardedNames)
	w.Name("Secretia", "customer:9", 1, 2)
	w.Compact()
	metas, err := w.Parts().Snapshots.List()
	if err != nil || len(metas) != 1 {
		t.Fatal(metas, err)
	}
	_, sent, err := w.Parts().Snapshots.Open(metas[0].ID)
	if err != nil {
		t.Fatal(err)
	}
	w.Parts().Eraser.Close()
	r := w.Parts().Eraser.ByHand()
	e := w.Erase("customer:9")
	eventually.True(t, "all else to be done", func() bool {
		err = r.Step(t.Context())
		return r.Passed() || w.Machine().Storage().WipedPosition() > 0
	})
	if err == nil || !strings.Contains(err.Error(), metas[0].ID) || r.LocalProgress(e.Position).Gone {
		t.Errorf("while a snapshot from before is being sent: %+v, %v", r.LocalProgress(e.Position), err)
	}
	if err := sent.Close(); err != nil {
		t.Fatal(err)
	}
	if err := r.Step(t.Context()); err != nil || !r.LocalProgress(e.Position).Gone {
		t.Errorf("after that: %+v, %v", r.LocalProgress(e.Position), err)
	}
	nodetest.ExpectNowhere(t, w.Options.Dir, "Secretia")
}

// A restarted node does not work on erasures until it has caught up, because its local state may be incomplete.
func TestErase_AfterCatchingUp(t *testing.T) {
	sample.Long(t)
	t.Parallel()
	first := nodetest.Start(t, "n1", nodetest.OnFiles)
	second := nodetest.Start(t, "n2", nodetest.OnFiles, first.Gossip)
	eventually.True(t, "two voters", func() bool { return first.Voters() == 2 })
	first.Name("Secretia", "customer:9", 1)
	e := first.Erase("customer:9")
	first.AwaitGone(e.ID, 2)
	first.Stop()
	second.Stop()
	known, err := filepath.Glob(filepath.Join(second.Options.Dir, "logs", "main", "gen-*", "log", "ERASED"))
	if err != nil || len(known) != 1 {
		t.Fatal(known, err)
	}
	if err := os.Remove(known[0]); err != nil { // as after a snapshot installation
		t.Fatal(err)
	}
	second.Start()
	r := second.Parts().Eraser.ByHand()
	if err, want := r.Step(t.Context()), second.Cluster().Ready(); want == nil || !errors.Is(err, want) {
		t.Errorf("without a leader: %v, want %v", err, want)
	}
	first.Start()
	first.AwaitGone(e.ID, 2)
}

// A corrupt segment keeps only its own payloads. The erasure names it, and completes once the segment is intact.
func TestErase_PastACorruptSegment(t *testing.T) {
	sample.Long(t)
	t.Parallel()
	eraseWithCorruptSegment(t, false)
}

// An erasure does not purge a Raft log that has the last intact copy of other events.
func TestErase_KeepsEntriesOfCorruptSegment(t *testing.T) {
	sample.Long(t)
	t.Parallel()
	eraseWithCorruptSegment(t, true)
}

func eraseWithCorruptSegment(t *testing.T, inRaftLog bool) {
	w := nodetest.Start(t, "n1", func(o *node.Options) { nodetest.OnFiles(o); o.ScrubRate = -1 })
	w.Parts().Packer.Close()
	w.Name("Corrupta", "customer:9", 1)
	w.Append(200)
	if !inRaftLog { // an earlier erasure purges it
		w.Name("Priora", "customer:8", 3)
		w.AwaitGone(w.Erase("customer:8").ID, 1)
	}
	w.Name("Secretia", "customer:9", 2)
	w.Stop()

	// Pause the eraser until the segment is corrupt, because planning the erasure must still read it.
	corrupted := make(chan struct{})
	w.Options.InterceptTask = func(k *task.Task) {
		step := k.Step
		k.Step = func(ctx context.Context) error {
			if k.Name == "compression" {
				return task.ErrDone
			}
			select {
			case <-corrupted:
			case <-ctx.Done():
			}
			return step(ctx)
		}
	}
	w.Start()
	e := w.Erase("customer:9")
	name := eventlog.SegmentName(1)
	intact := w.Read(name)
	w.Overwrite(name, bytes.Replace(intact, []byte("person-1"), []byte("person-X"), 1))
	close(corrupted)

	progress := func() api.ErasureNode { return w.Parts().Eraser.LocalProgress(e.Position) }
	eventually.True(t, "the erasure to name the segment, and wait for nothing else", func() bool {
		failure := progress().Failure
		if inRaftLog {
			return strings.Contains(failure, name) && strings.Contains(failure, "still needs entries of the Raft log")
		}
		return strings.Contains(failure, name) && !strings.Contains(failure, "\n")
	})
	if p := progress(); p.Gone || p.Segments {
		t.Errorf("progress with a corrupt segment: %+v", p)
	}
	if inRaftLog {
		files, err := filepath.Glob(filepath.Join(w.Options.Dir, "raft", "wal", "00000000000000000001-*.wal"))
		if len(files) != 1 {
			t.Errorf("files with the first Raft entry = %q, %v; want one", files, err)
		}
	} else {
		nodetest.ExpectNowhere(t, w.Options.Dir, "Secretia")
	}

	w.Overwrite(name, intact)
	w.AwaitGone(e.ID, 1)
	nodetest.ExpectNowhere(t, w.Options.Dir, "Secretia")
	nodetest.ExpectNowhere(t, w.Options.Dir, "Corrupta")
}

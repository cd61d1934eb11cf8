package snapshot

import (
	"errors"
	"io"
	"os"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"
)

// These tests make calls late, twice, in the wrong order or after a failure. None of them may change the node's files.

// failOnce returns a file system that fails one sync of a path with a suffix, after arm was called.
func failOnce(mem vfs.FS, suffix string) (fs vfs.FS, arm func()) {
	var armed atomic.Bool
	fs = errorfs.Wrap(mem, errorfs.InjectorFunc(func(op errorfs.Op) error {
		isSync := op.Kind == errorfs.OpFileSync || op.Kind == errorfs.OpFileSyncData
		if isSync && strings.HasSuffix(op.Path, suffix) && armed.Swap(false) {
			return syscall.EIO
		}
		return nil
	}))
	return fs, func() { armed.Store(true) }
}

func TestImages_KeepTheCurrentImage(t *testing.T) {
	fs, _ := oldNode(t)
	n, sent := mustOpen(t, fs), bigModel(30)
	for _, image := range []string{"gen-000002", "gen-000003"} {
		must(t, n.receive(sent, sent.stream("gen-000009"), 1000))
		if err := n.gens.Remove(image); err == nil {
			t.Errorf("%s was removed before its promotion, want an error", image)
		}
		_, err := n.gens.Promote(image)
		must(t, err)
		if err := n.gens.Remove(image); err == nil {
			t.Errorf("the current %s was removed, want an error", image)
		}
	}
	if _, err := n.gens.Promote("gen-000002"); err == nil {
		t.Error("a complete but replaced image was promoted again, want an error")
	}

	staged, err := n.gens.Stage()
	must(t, err)
	must(t, n.gens.finishStaging(staged, encodeManifest(sent.manifest(staged))))
	if _, err := n.gens.Promote(staged); err == nil {
		t.Error("an image was promoted before its snapshot was committed, want an error")
	}
	must(t, mustOpen(t, fs).check(t, "gen-000003", sent, true, sent))
}

// After a failed promotion, CURRENT may name either image.
func TestImages_AfterFailedPromotion(t *testing.T) {
	mem, _ := oldNode(t)
	fs, arm := failOnce(mem, testLogs)
	n, sent := mustOpen(t, fs), bigModel(30)
	must(t, n.receive(sent, sent.stream("gen-000009"), 1000))
	arm()
	for _, attempt := range []string{"the promotion", "its repetition"} {
		if _, err := n.gens.Promote("gen-000002"); !errors.Is(err, ErrFailed) {
			t.Errorf("%s returned %v, want %v", attempt, err, ErrFailed)
		}
	}
	if _, err := n.gens.Stage(); !errors.Is(err, ErrFailed) {
		t.Errorf("Stage returned %v, want %v", err, ErrFailed)
	}
}

// A sync that succeeds after a failed one does not prove that anything is durable.
func TestStore_OpenSinkAfterFailedSync(t *testing.T) {
	mem, old := oldNode(t)
	fs, arm := failOnce(mem, testSnaps)
	n := mustOpen(t, fs)
	var sinks []*sink
	for _, m := range []*model{smallModel(20), smallModel(30)} {
		n.checkpoint(t, m)
		s := n.create(t, m)
		b, err := EncodeLocal(m.draft(n.gens.Current()))
		must(t, err)
		_, err = s.Write(b)
		must(t, err)
		sinks = append(sinks, s)
	}
	arm()
	if err := sinks[0].Close(); !isSyncError(err) {
		t.Fatalf("the first snapshot returned %v, want the failed sync", err)
	}
	if err := sinks[1].Close(); !errors.Is(err, ErrFailed) {
		t.Errorf("the second snapshot returned %v, want %v", err, ErrFailed)
	}
	if meta, _, _ := n.store.Newest(); meta.Index != old.index+2 {
		t.Errorf("the newest snapshot has index %d, want the earlier one of %d", meta.Index, old.index+2)
	}
}

// Raft cancels a sink that the state machine has already closed.
func TestSink_AfterClose(t *testing.T) {
	fs, _ := oldNode(t)
	n, sent := mustOpen(t, fs), bigModel(30)
	s := n.create(t, sent)
	_, err := s.Write(sent.stream("gen-000009"))
	must(t, errors.Join(err, s.Close()))

	if _, err := s.Write([]byte{0}); err == nil {
		t.Error("Write after Close succeeded, want an error")
	}
	if err := errors.Join(s.Cancel(), s.Close()); err != nil {
		t.Errorf("Cancel and a second Close returned %v, want no error", err)
	}
	must(t, n.restore())
	must(t, n.check(t, "gen-000002", sent, true, sent))
}

// Raft would skip the entries up to the snapshot, although the open image lacks them.
func TestNewStore_SnapshotOfAnotherImage(t *testing.T) {
	fs, _ := oldNode(t)
	n, sent := mustOpen(t, fs), bigModel(30)
	must(t, n.receive(sent, sent.stream("gen-000009"), 1000))
	_, err := NewStore(n.store.o)
	wantCorrupt(t, "NewStore before the promotion", err)
}

// The active segment is appended to, so the new image must not share it with the old one.
func TestInstall_CopiesTheActiveSegment(t *testing.T) {
	fs, m := vfs.NewMem(), newModel(10, []int{700}, 500, 500, smallState)
	n := newNode(t, fs, m)
	must(t, n.receive(m, m.stream("gen-000009"), 1000))
	f, err := fs.OpenReadWrite(testLogs+"/gen-000002/log/"+m.active.name, vfs.WriteCategoryUnspecified)
	must(t, err)
	_, err = f.WriteAt([]byte("a frame"), m.activeSize)
	must(t, errors.Join(err, f.Close()))
	if err := sameTree(tree(t, fs, testLogs+"/gen-000001"), m.files(false)); err != nil {
		t.Errorf("the append has changed the old image: %v", err)
	}
}

// A failed sync of a segment from moved-aside data is fatal. Downloading the segment instead would hide it.
func TestPrepare_FailedSyncOfReusedSegment(t *testing.T) {
	mem, _ := oldNode(t)
	sent := bigModel(30)
	reused := sent.segments[2]
	put(t, mem, "earlier/"+reused.name, reused.data)
	fs, arm := failOnce(mem, reused.name)
	n := openSerial(t, fs)
	n.store.o.Earlier = func() []string { return []string{"earlier"} }
	n.store.o.MayReuse = func(string, string) bool { return true }
	arm()
	if _, err := n.prepare(sent, newSender(sent)); !isSyncError(err) {
		t.Errorf("Prepare returned %v, want the failed sync", err)
	}
}

func TestPin_OpensOnlyListedFiles(t *testing.T) {
	m := smallModel(10)
	n := newNode(t, vfs.NewMem(), m)
	if pin := n.store.Pin(); pin != nil {
		t.Fatal("got a pin without a snapshot, want nil")
	}
	n.checkpoint(t, m)
	must(t, n.snapshot(m))
	pin := n.store.Pin()
	defer pin.Release()
	for _, want := range m.state {
		f, err := pin.OpenState(want.name)
		must(t, err)
		got, err := io.ReadAll(f)
		must(t, errors.Join(err, f.Close()))
		if string(got) != string(want.data) {
			t.Errorf("%s has %d bytes that differ from the checkpoint's %d", want.name, len(got), len(want.data))
		}
	}
	if _, err := pin.OpenState("../" + metaName); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("a file outside the state: got %v, want %v", err, os.ErrNotExist)
	}
}

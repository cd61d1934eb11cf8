package fsmtest

import (
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"io"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/hashicorp/raft"

	"cairn/fsm"
	eventlog "cairn/log"
	"cairn/snapshot"
)

// OpenStore opens the snapshot store of a machine.
func OpenStore(t Failer, fs vfs.FS, m *Node) *snapshot.Store {
	t.Helper()
	s, err := TryStore(fs, m)
	if err != nil {
		t.Fatalf("%v", err)
	}
	return s
}

// TryStore is OpenStore for tests that expect an error.
func TryStore(fs vfs.FS, m *Node) (*snapshot.Store, error) {
	return snapshot.NewStore(snapshot.StoreOptions{
		FS: fs, Dir: "raft/snapshots", Images: m.Images,
		VerifySegment: func(path string) (string, error) {
			info, err := eventlog.VerifySegment(fs, path)
			return hex.EncodeToString(info.Hash[:]), err
		},
	})
}

// Take makes a snapshot as Raft does.
func Take(t Failer, m *Node, s *snapshot.Store) {
	t.Helper()
	err := TryTake(m, s)
	for errors.Is(err, fsm.ErrSavepointBusy) { // a refold may start a savepoint at any time
		m.AwaitSavepoint()
		err = TryTake(m, s)
	}
	if err != nil {
		t.Fatalf("%v", err)
	}
}

// TryTake is Take for tests that expect an error.
func TryTake(m *Node, s *snapshot.Store) error {
	snap, err := m.Snapshot()
	if err != nil {
		return err
	}
	defer snap.Release()
	index, _ := m.Applied()
	sink, err := s.Create(1, index, 3, raft.Configuration{}, 1, nil)
	if err != nil {
		return err
	}
	return errors.Join(snap.Persist(sink), sink.Close())
}

// Send copies the latest snapshot from one store to another, as Raft does, and returns the reader to pass to
// Machine.Restore.
func Send(t Failer, from, to *snapshot.Store) io.ReadCloser {
	t.Helper()
	installed, err := TrySend(from, to)
	if err != nil {
		t.Fatalf("%v", err)
	}
	return installed
}

// TrySend is Send for tests that expect an error.
func TrySend(from, to *snapshot.Store) (io.ReadCloser, error) {
	meta, r, err := openNewest(from)
	if err != nil {
		return nil, err
	}
	defer r.Close()
	sink, err := to.Create(1, meta.Index, meta.Term, meta.Configuration, 1, nil)
	if err != nil {
		return nil, err
	}
	n, err := io.Copy(sink, r)
	if err := errors.Join(err, sink.Close()); err != nil || n != meta.Size {
		return nil, fmt.Errorf("%d of %d bytes, %w", n, meta.Size, err)
	}
	_, installed, err := to.Open(sink.ID())
	return installed, err
}

func openNewest(s *snapshot.Store) (*raft.SnapshotMeta, io.ReadCloser, error) {
	metas, err := s.List()
	if err != nil || len(metas) == 0 {
		return nil, nil, fmt.Errorf("list: %v, %w", metas, err)
	}
	return s.Open(metas[0].ID)
}

// Restore installs the newest snapshot of another machine's store.
func Restore(t Failer, from, to *snapshot.Store, m *Node) {
	t.Helper()
	if err := m.Restore(Send(t, from, to)); err != nil {
		t.Fatalf("%v", err)
	}
}

const MainGeneration = "logs/main/gen-000001"

// FoldInto rebuilds the state from a closed machine's log into stateDir.
func FoldInto(fs vfs.FS, stateDir string, index, position uint64) (fsm.Folded, error) {
	return fsm.Fold(context.Background(), fsm.FoldOptions{
		FS: fs, LogDir: "logs/main/gen-000001/log", StateDir: stateDir, Index: index, Position: position,
		SavepointBytes: 1 << 10, CacheBytes: 1 << 20,
	})
}

// CompareStateWith compares a state and its rows with a log, and returns the differences.
func CompareStateWith(t Failer, fs vfs.FS, dir, logDir string) []string {
	t.Helper()
	if err := fs.RemoveAll("scratch"); err != nil { // a simulated crash may have undone an earlier removal
		t.Fatalf("%v", err)
	}
	s, err := fsm.OpenState(fs, dir)
	if err != nil {
		t.Fatalf("open the state: %v", err)
	}
	quiet := func(string, uint64, uint64) {}
	found, err := s.Compare(context.Background(), logDir, quiet)
	if err == nil && len(found) == 0 {
		found, err = s.CompareRows(context.Background(), logDir, "scratch", quiet)
	}
	if err != nil {
		t.Fatalf("compare: %v", err)
	}
	if _, err := fs.Stat("scratch"); err == nil {
		t.Fatalf("the scratch folder is still there")
	}
	if err := s.Close(); err != nil {
		t.Fatalf("close: %v", err)
	}
	return found
}

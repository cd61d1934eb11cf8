package storage

import (
	"bytes"
	"errors"
	"log/slog"
	"os"
	"testing"

	"github.com/hashicorp/raft"
	walfs "github.com/hashicorp/raft-wal/fs"
)

func openWithRotate(t *testing.T, dir string, meta *memMeta) *WAL {
	t.Helper()
	wal, err := OpenWAL(dir, walfs.New(), meta, 1<<20, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	return wal
}

func store(t *testing.T, wal *WAL, from, to uint64) {
	t.Helper()
	for i := from; i <= to; i++ {
		if err := wal.StoreLog(&raft.Log{Index: i, Term: 1, Data: []byte("the secret")}); err != nil {
			t.Fatalf("write entry %d: %v", i, err)
		}
	}
}

// After a forced rotation, even a nearly empty WAL file is deleted when its entries are compacted.
func TestWAL_Rotate(t *testing.T) {
	dir, meta := t.TempDir(), &memMeta{}
	wal := openWithRotate(t, dir, meta)
	store(t, wal, 1, 5)
	if got := wal.Oldest(); got != 1 {
		t.Errorf("Oldest() = %d, want 1", got)
	}
	wal.Rotate()
	store(t, wal, 6, 8)
	if err := wal.DeleteRange(1, 6); err != nil {
		t.Fatal(err)
	}
	for range 2 {
		if first, err := wal.FirstIndex(); err != nil || first != 7 || wal.Oldest() != 7 {
			t.Errorf("the log begins at %d (%v), its files at %d, want 7", first, err, wal.Oldest())
		}
		if files := walFiles(t, dir); len(files) != 1 {
			t.Errorf("files %q", files)
		}
		if err := wal.Close(); err != nil {
			t.Fatal(err)
		}
		wal = openWithRotate(t, dir, meta)
	}
	store(t, wal, 9, 10)
	if err := wal.Close(); err != nil {
		t.Fatal(err)
	}
}

// writtenBytes returns the length of a file with this many entries.
func writtenBytes(t *testing.T, entries uint64) int {
	t.Helper()
	dir := t.TempDir()
	wal := openWithRotate(t, dir, &memMeta{})
	store(t, wal, 1, entries)
	if err := wal.Close(); err != nil {
		t.Fatal(err)
	}
	b, err := os.ReadFile(walFiles(t, dir)[0])
	if err != nil {
		t.Fatal(err)
	}
	return (len(bytes.TrimRight(b, "\x00")) + 7) / 8 * 8
}

// The power fails while a file is sealed early. Wherever the write is torn, all entries survive and the log accepts more.
func TestWAL_RotateTorn(t *testing.T) {
	dir, meta := t.TempDir(), &memMeta{}
	wal := openWithRotate(t, dir, meta)
	store(t, wal, 1, 5)
	name := walFiles(t, dir)[0]
	before, err := os.ReadFile(name)
	if err != nil {
		t.Fatal(err)
	}
	begun := meta.state
	wal.Rotate()
	store(t, wal, 6, 6)
	if err := wal.Close(); err != nil {
		t.Fatal(err)
	}
	whole, err := os.ReadFile(name)
	if err != nil {
		t.Fatal(err)
	}
	last := writtenBytes(t, 6) // after the sixth entry and its commit
	if !bytes.HasPrefix(whole, before[:writtenBytes(t, 5)]) || last >= len(bytes.TrimRight(whole, "\x00")) {
		t.Fatal("the file was not ended")
	}
	for at := last; at < len(bytes.TrimRight(whole, "\x00"))+8; at += 4 {
		path, state := t.TempDir(), &memMeta{state: begun}
		torn := append(bytes.Clone(whole[:at]), make([]byte, len(whole)-at)...)
		if err := os.WriteFile(path+name[len(dir):], torn, 0o600); err != nil {
			t.Fatal(err)
		}
		wal := openWithRotate(t, path, state)
		if end, err := wal.LastIndex(); err != nil || end != 6 {
			t.Errorf("torn at %d: the log ends at %d, %v", at, end, err)
		}
		store(t, wal, 7, 8)
		if err := wal.Close(); err != nil {
			t.Fatal(err)
		}
	}
}

// Compacted entries are not served, although their file is still unsealed.
func TestWAL_HidesCompactedEntries(t *testing.T) {
	wal := openWithRotate(t, t.TempDir(), &memMeta{})
	defer wal.Close()
	store(t, wal, 1, 5)
	if err := errors.Join(wal.GetLog(1, new(raft.Log)), wal.DeleteRange(1, 2)); err != nil {
		t.Fatal(err)
	}
	for index, want := range map[uint64]error{1: raft.ErrLogNotFound, 2: raft.ErrLogNotFound, 3: nil} {
		if err := wal.GetLog(index, new(raft.Log)); !errors.Is(err, want) {
			t.Errorf("GetLog(%d) after compaction = %v, want %v", index, err, want)
		}
	}
}

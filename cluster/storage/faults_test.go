package storage

import (
	"bytes"
	"errors"
	"io"
	"log/slog"
	"math"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"
	"github.com/hashicorp/raft"
	walfs "github.com/hashicorp/raft-wal/fs"
	"github.com/hashicorp/raft-wal/types"

	"cairn/internal/watermark"
)

// misreadingLog returns the next entry, as a file with a wrong offset in its index would.
type misreadingLog struct{ raft.LogStore }

func (m misreadingLog) GetLog(index uint64, l *raft.Log) error { return m.LogStore.GetLog(index+1, l) }

// The other entry is intact, so its checksum matches.
func TestLogStore_ReadsAnotherIntactEntry(t *testing.T) {
	s := NewLog(misreadingLog{raft.NewInmemStore()}, &endings{}, time.Minute, uncounted)
	succeed(t, s.StoreLogs([]*raft.Log{{Index: 1, Term: 1}, {Index: 2, Term: 1}}))
	var got raft.Log
	if err := s.GetLog(1, &got); !errors.Is(err, ErrCheck) {
		t.Errorf("got entry %d and error %v, want %v", got.Index, err, ErrCheck)
	}
}

// hookedWALFS calls its hooks before each read and sync of a file of Raft's log, which fails if they do.
type hookedWALFS struct {
	types.VFS
	beforeRead, beforeSync func() error
}

type hookedWALFile struct {
	types.WritableFile
	fs *hookedWALFS
}

type hookedWALReader struct {
	types.ReadableFile
	fs *hookedWALFS
}

func newHookedWALFS() *hookedWALFS {
	succeeds := func() error { return nil }
	return &hookedWALFS{VFS: walfs.New(), beforeRead: succeeds, beforeSync: succeeds}
}

func (h *hookedWALFS) Create(dir, name string, size uint64) (types.WritableFile, error) {
	f, err := h.VFS.Create(dir, name, size)
	return hookedWALFile{f, h}, err
}

func (h *hookedWALFS) OpenWriter(dir, name string) (types.WritableFile, error) {
	f, err := h.VFS.OpenWriter(dir, name)
	return hookedWALFile{f, h}, err
}

func (h *hookedWALFS) OpenReader(dir, name string) (types.ReadableFile, error) {
	f, err := h.VFS.OpenReader(dir, name)
	return hookedWALReader{f, h}, err
}

func (f hookedWALFile) Sync() error {
	if err := f.fs.beforeSync(); err != nil {
		return err
	}
	return f.WritableFile.Sync()
}

func (f hookedWALFile) ReadAt(b []byte, off int64) (int, error) {
	return hookedWALReader{f.WritableFile, f.fs}.ReadAt(b, off)
}

func (r hookedWALReader) ReadAt(b []byte, off int64) (int, error) {
	if err := r.fs.beforeRead(); err != nil {
		return 0, err
	}
	return r.ReadableFile.ReadAt(b, off)
}

// The wrapper that waits for disk space must pass each sync on, because an entry is acknowledged after it.
func TestPatientFS_Syncs(t *testing.T) {
	disk := newHookedWALFS()
	wal, err := OpenWAL(t.TempDir(), patientFS{disk, &diskSpace{}}, &memMeta{}, 4096, slog.New(slog.DiscardHandler))
	succeed(t, err)
	defer wal.Close()
	succeed(t, wal.StoreLog(sealedEntry(1, 10)))
	disk.beforeSync = func() error { return syscall.EIO }
	if err := wal.StoreLog(sealedEntry(2, 10)); !errors.Is(err, syscall.EIO) {
		t.Errorf("got %v, want the error of the sync", err)
	}
}

// A file that stays open or undeleted keeps its erased payloads on the disk.
func TestPatientFS_ReleasesFiles(t *testing.T) {
	dir, disk := t.TempDir(), patientFS{walfs.New(), &diskSpace{}}
	f, err := disk.Create(dir, "1.wal", 4096)
	succeed(t, err)
	_, err = f.WriteAt([]byte("entry"), 0)
	succeed(t, err, f.Close())
	if _, err := f.ReadAt(make([]byte, 1), 0); !errors.Is(err, os.ErrClosed) {
		t.Errorf("a read after Close returned %v, want %v", err, os.ErrClosed)
	}
	if err := disk.Delete(filepath.Dir(dir), filepath.Base(dir)); err == nil {
		t.Error("deleting a directory with a file returned no error, want that of the file system")
	}
}

// raft-wal could take the remains of a torn write for the end of a later one.
func TestTail_WipeWithFailedRead(t *testing.T) {
	dir, meta := t.TempDir(), &memMeta{}
	rotating(t, dir, meta)
	disk := newHookedWALFS()
	disk.beforeRead = func() error { return syscall.ENOMEM }
	if err := (&tail{info: meta.state.Segments[0]}).wipe(dir, disk); !errors.Is(err, syscall.ENOMEM) {
		t.Errorf("got %v, want the error of the read", err)
	}
}

// Startup overwrites what it takes for a torn write. If any one read fails, all entries must therefore survive.
func TestOpenWAL_FailedReadIsNoTornWrite(t *testing.T) {
	for failing := 1; ; failing++ {
		dir, meta := t.TempDir(), &memMeta{}
		last := rotating(t, dir, meta)
		disk := newHookedWALFS()
		reads := 0
		disk.beforeRead = func() error {
			reads++
			if reads == failing {
				return syscall.ENOMEM
			}
			return nil
		}
		if wal, err := OpenWAL(dir, disk, meta, 4096, slog.New(slog.DiscardHandler)); err == nil {
			succeed(t, wal.Close())
		}
		expectLog(t, dir, meta, last)
		if reads < failing {
			return
		}
	}
}

// failingOps returns a file system on which the operations of one kind fail with err.
func failingOps(fs vfs.FS, kind errorfs.OpKind, suffix string, err error) vfs.FS {
	return errorfs.Wrap(fs, errorfs.InjectorFunc(func(op errorfs.Op) error {
		if op.Kind == kind && strings.HasSuffix(op.Path, suffix) {
			return err
		}
		return nil
	}))
}

// A recovery continues without the entries that the disk has lost, but not without those that it merely failed to read.
func TestSalvageEntries_ReadErrors(t *testing.T) {
	dir := t.TempDir()
	rotating(t, dir, &memMeta{})
	for _, c := range []struct {
		name          string
		kind          errorfs.OpKind
		err, expected error
	}{
		{"listing fails", errorfs.OpList, syscall.ENOMEM, syscall.ENOMEM},
		{"reading fails", errorfs.OpFileReadAt, syscall.ENOMEM, syscall.ENOMEM},
		{"a bad sector prevents opening", errorfs.OpOpen, syscall.EIO, nil},
	} {
		if _, _, err := SalvageEntries(failingOps(vfs.Default, c.kind, "", c.err), dir); !errors.Is(err, c.expected) {
			t.Errorf("%s: got error %v, want %v", c.name, err, c.expected)
		}
	}
}

func TestDecodeEntry_LengthBeyondTheFile(t *testing.T) {
	indexTermTypeAndLength := []byte{1, 1, 0, 100}
	if l, ok := decodeEntry(indexTermTypeAndLength); ok {
		t.Errorf("got the entry %+v, want none", l)
	}
}

// unreadableKey is a stable store that fails to read one key.
type unreadableKey struct {
	raft.StableStore
	key []byte
}

func (s unreadableKey) Get(key []byte) ([]byte, error) {
	if string(key) == string(s.key) {
		return nil, syscall.ENOMEM
	}
	return s.StableStore.Get(key)
}

// A value that cannot be read must count neither as zero nor as lost.
func TestCheckProgress_ReadErrors(t *testing.T) {
	fs := vfs.NewMem()
	for _, path := range MarkFiles(AcknowledgedFile) {
		f, err := watermark.Create(fs, path, Progress{})
		succeed(t, err)
		succeed(t, f.Close())
	}
	for name, c := range map[string]struct {
		fs  vfs.FS
		key []byte
	}{
		"the term":      {fs, keyTerm},
		"the vote":      {fs, keyVote},
		"the watermark": {failingOps(fs, errorfs.OpOpen, AcknowledgedFile, syscall.ENOMEM), nil},
	} {
		stable := &Stable{Under: unreadableKey{raft.NewInmemStore(), c.key}, Fatal: &endings{}}
		if _, err := CheckProgress(c.fs, AcknowledgedFile, stable, EntryID{}, false /* alone */); !errors.Is(err, syscall.ENOMEM) {
			t.Errorf("%s is unreadable: got %v, want that error", name, err)
		}
	}
}

// Raising the term from an assumed zero could lower it.
func TestStableStore_ReachWithUnreadableTerm(t *testing.T) {
	stable := &Stable{Under: unreadableKey{raft.NewInmemStore(), keyTerm}, Fatal: &endings{}}
	if err := stable.reach(3); !errors.Is(err, syscall.ENOMEM) {
		t.Errorf("got %v, want the error of the read", err)
	}
}

// A full disk only leaves the watermark outdated, and must not stop the node.
func TestAcknowledged_FullDisk(t *testing.T) {
	var full atomic.Bool
	fs := errorfs.Wrap(vfs.NewMem(), errorfs.InjectorFunc(func(op errorfs.Op) error {
		if op.Kind == errorfs.OpFileWriteAt && full.Load() {
			return syscall.ENOSPC
		}
		return nil
	}))
	mark := newAcknowledged(&endings{}, Progress{})
	succeed(t, mark.create(fs, AcknowledgedFile))
	full.Store(true)
	if err := mark.raise(func(p *Progress) { p.Term = 2 }); err != nil {
		t.Errorf("got %v, want no error", err)
	}
	full.Store(false)
	succeed(t, mark.close())
}

func TestAcknowledged_FailedSync(t *testing.T) {
	var broken atomic.Bool
	fs := errorfs.Wrap(vfs.NewMem(), errorfs.InjectorFunc(func(op errorfs.Op) error {
		if op.Kind == errorfs.OpFileSyncData && broken.Load() {
			return syscall.EIO
		}
		return nil
	}))
	mark := newAcknowledged(&endings{}, Progress{})
	succeed(t, mark.create(fs, AcknowledgedFile))
	broken.Store(true)
	if err := mark.syncFile(mark.files[0]); !errors.Is(err, syscall.EIO) {
		t.Errorf("got %v, want the error of the sync", err)
	}
	broken.Store(false)
	succeed(t, mark.close())
}

// Nothing would write the later entries.
func TestPendingWrites_AfterFailure(t *testing.T) {
	var writes pendingWrites
	writes.init()
	fail := func([]*raft.Log) error { return syscall.EIO }
	succeed(t, writes.add(commands(1, 1), fail))
	if err := writes.wait(1); !errors.Is(err, syscall.EIO) {
		t.Fatalf("waiting for the first entry returned %v, want the error of its write", err)
	}
	if err := writes.add(commands(2, 2), fail); !errors.Is(err, syscall.EIO) {
		t.Errorf("adding a second entry returned %v, want the earlier error", err)
	}
}

// Releases before cluster version 9 would take the checksum for a part of the value.
func TestAddChecksums_WaitsForClusterVersion(t *testing.T) {
	under := raft.NewInmemStore()
	s := memStores(t, under, under)
	s.stable.summed = func() bool { return false }
	castVote(t, s.stable, 3)
	s.AddChecksums()
	if _, summed, err := s.stable.load(keyVote); summed || err != nil {
		t.Errorf("the vote has a checksum = %t and error %v, want neither", summed, err)
	}
}

// Either store would be recreated, and the node would vote without its entries or for a second time.
func TestOpen_OneStoreIsMissing(t *testing.T) {
	for name, wantFile := range map[string]string{"wal": fileWAL, "stable.db": fileStable} {
		dir := t.TempDir()
		s, err := startIn(dir)
		succeed(t, err)
		options := s.options
		succeed(t, s.Close(), os.RemoveAll(filepath.Join(dir, name)))

		options.Log, options.Stable = nil, nil
		s, err = Open(options)
		if err == nil {
			succeed(t, s.Close())
		}
		if refusal, ok := errors.AsType[*StartError](err); !ok || !refusal.Rejoin() || refusal.File != wantFile {
			t.Errorf("without %s: got %v, want a rejoin because of %s", name, err, wantFile)
		}
	}
}

// With its other meta page, the database would open at an earlier state, which may lack the last vote.
func TestOpen_StableStoreWithInvalidMetaPage(t *testing.T) {
	o := optionsIn(t, t.TempDir())
	s, err := Open(o)
	succeed(t, err)
	castVote(t, s.stable, 3)
	succeed(t, s.Close())
	b, err := os.ReadFile(o.StableDB)
	succeed(t, err)
	const checksumOffset = 72 // in a meta page
	clear(b[os.Getpagesize()+checksumOffset:][:8])
	succeed(t, os.WriteFile(o.StableDB, b, 0o600))

	s, err = Open(o)
	if err == nil {
		succeed(t, s.Close())
	}
	if !asksToRejoin(err) {
		t.Errorf("got %v, want a rejoin", err)
	}
}

// A rejoin gives up the node's data, so a file that cannot be inspected must not count as missing.
func TestOpen_StableStoreCannotBeInspected(t *testing.T) {
	o := optionsIn(t, t.TempDir())
	succeed(t, os.Symlink(o.StableDB, o.StableDB), os.WriteFile(filepath.Join(o.WAL, "1.wal"), nil, 0o600))
	if _, err := Open(o); !errors.Is(err, syscall.ELOOP) {
		t.Errorf("got %v, want the error of the file system", err)
	}
}

// Writes to a deleted or replaced file still succeed, and are lost at the next start.
func TestStores_LostFile(t *testing.T) {
	for name, lose := range map[string]func(path string) error{
		"deleted": os.Remove,
		"replaced": func(path string) error {
			return errors.Join(os.Rename(path, path+".old"), os.WriteFile(path, nil, 0o600))
		},
	} {
		dir := t.TempDir()
		s, err := startIn(dir)
		succeed(t, err)
		succeed(t, s.Log.StoreLog(&raft.Log{Index: 1, Term: 1}))
		if got := s.LostFile(); got != "" {
			t.Errorf("the lost file is %s, want none yet", got)
		}
		path := walFiles(t, filepath.Join(dir, "wal"))[0]
		succeed(t, lose(path))
		if got := s.LostFile(); got != path {
			t.Errorf("%s: the lost file is %q, want %s", name, got, path)
		}
		succeed(t, s.Close())
	}
}

// An erasure is complete only when no file has its entries, even compacted ones.
func TestLog_Oldest(t *testing.T) {
	inMemory := NewLog(raft.NewInmemStore(), &endings{}, time.Minute, uncounted)
	if got := inMemory.Oldest(); got != math.MaxUint64 {
		t.Errorf("an empty log may still have entry %d, want none", got)
	}

	s, err := startIn(t.TempDir())
	succeed(t, err)
	defer s.Close()
	succeed(t, s.Log.StoreLogs([]*raft.Log{{Index: 1, Term: 1}, {Index: 2, Term: 1}, {Index: 3, Term: 1}}), s.Log.DeleteRange(1, 2))
	if got := s.Log.Oldest(); got != 1 {
		t.Errorf("the oldest entry in a file is %d, want the compacted entry 1", got)
	}
}

// The offline check must find what would make startup drop entries.
func TestCheckWAL(t *testing.T) {
	dir, meta := t.TempDir(), &memMeta{}
	wal := openRotating(t, dir, meta)
	succeed(t, wal.StoreLog(sealedEntry(1, 100)), wal.StoreLog(sealedEntry(2, 100)), wal.Close())
	succeed(t, CheckWAL(dir, walfs.New(), meta.state))
	if err := CheckWAL(dir, walfs.New(), types.PersistentState{}); err == nil {
		t.Error("a file that is not listed passes the check, want an error")
	}

	path := walFiles(t, dir)[0]
	content, err := os.ReadFile(path)
	succeed(t, err)
	content[len(bytes.TrimRight(content, "\x00"))-50] ^= 1
	succeed(t, os.WriteFile(path, content, 0o600))
	if err := CheckWAL(dir, walfs.New(), meta.state); !errors.Is(err, types.ErrCorrupt) {
		t.Errorf("a flipped bit in the last write: got %v, want %v", err, types.ErrCorrupt)
	}
}

// forgetfulMachine reports success for a snapshot that it has not installed.
type forgetfulMachine struct{ *diskMachine }

func (forgetfulMachine) Restore(io.ReadCloser) error { return nil }

// Raft would silently skip the entries between the state and the snapshot.
func TestPrepare_InstallWithoutEffect(t *testing.T) {
	s, m, snaps := diskState{term: 2, first: 1, terms: terms(1, 10, 2), snapshot: 9, snapTerm: 2, held: 9, durable: 4}.build(t)
	if _, err := s.Prepare(forgetfulMachine{m}, snaps); !asksToRejoin(err) {
		t.Errorf("got %v, want a rejoin", err)
	}
}

package storage

import (
	"bytes"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/hashicorp/raft"
	walfs "github.com/hashicorp/raft-wal/fs"
	"github.com/hashicorp/raft-wal/metadb"

	"cairn/internal/testutil/sample"
)

func succeed(t *testing.T, errs ...error) {
	t.Helper()
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
}

func sealedEntry(index uint64, size int) *raft.Log {
	l := &raft.Log{Index: index, Term: 1, Data: bytes.Repeat([]byte("x"), size)}
	SealEntry(l)
	return l
}

func asksToRejoin(err error) bool {
	refused, ok := errors.AsType[*StartError](err)
	return ok && refused.Rejoin()
}

// A flipped bit must never yield a log that looks intact but lacks acknowledged entries.
func TestWAL_FlippedBitIsNoTornWrite(t *testing.T) {
	dir, meta := t.TempDir(), &memMeta{}
	wal := openRotating(t, dir, meta)
	for i := uint64(200); i < 206; i += 2 {
		succeed(t, wal.StoreLogs([]*raft.Log{sealedEntry(i, 5), sealedEntry(i+1, 20)}))
	}
	succeed(t, wal.Close())
	path := walFiles(t, dir)[0]
	intact, err := os.ReadFile(path)
	succeed(t, err)
	sampled := sample.OneIn(t, 32)
	for bit := range 8 * len(bytes.TrimRight(intact, "\x00")) {
		if !sampled() {
			continue
		}
		b := bytes.Clone(intact)
		b[bit/8] ^= 1 << (bit % 8)
		succeed(t, os.WriteFile(path, b, 0o600))
		wal, err := OpenWAL(dir, walfs.New(), &memMeta{state: meta.state}, 4096, slog.New(slog.DiscardHandler))
		if isCorrupt(err) {
			continue
		}
		succeed(t, err)
		last, err := wal.LastIndex()
		succeed(t, err)
		for i := uint64(200); i <= last && err == nil; i++ {
			err = (&Log{under: wal}).GetLog(i, new(raft.Log))
		}
		if err == nil && last != 205 {
			t.Errorf("bit %d of byte %d: the log silently ends at entry %d", bit%8, bit/8, last)
		}
		succeed(t, wal.Close())
	}
}

func TestWAL_TornWriteIsNoFlippedBit(t *testing.T) {
	dir, meta := t.TempDir(), &memMeta{}
	wal := openRotating(t, dir, meta)
	succeed(t, wal.StoreLog(sealedEntry(1, 100)))
	path := walFiles(t, dir)[0]
	before, err := os.ReadFile(path)
	succeed(t, err, wal.StoreLog(sealedEntry(2, 1600)), wal.Close())
	after, err := os.ReadFile(path)
	succeed(t, err)
	for written := range 15 { // every proper subset of the write's four sectors
		b := bytes.Clone(before)
		for i := range 4 {
			if written>>i&1 == 1 {
				copy(b[512*i:], after[512*i:][:512])
			}
		}
		succeed(t, os.WriteFile(path, b, 0o600))
		wal = openRotating(t, dir, meta)
		last, err := wal.LastIndex()
		if succeed(t, err, wal.Close()); last != 1 {
			t.Errorf("sectors %04b: the log ends at entry %d, want 1", written, last)
		}
	}
}

func optionsIn(t *testing.T, dir string) Options {
	o := Options{StableDB: filepath.Join(dir, "stable.db"), WAL: filepath.Join(dir, "wal"), Fatal: &endings{}, Logger: slog.New(slog.DiscardHandler)}
	succeed(t, os.Mkdir(o.WAL, 0o700))
	return o
}

// With a corrupt meta page, bbolt would silently fall back to its previous transaction, which has an outdated term (6) or an
// outdated first entry (1).
func TestOpen_FlippedBitInMetaPage(t *testing.T) {
	o := optionsIn(t, t.TempDir())
	s, err := Open(o)
	succeed(t, err)
	succeed(t, s.stable.reach(6), s.stable.reach(7))
	succeed(t, s.options.Log.StoreLogs([]*raft.Log{sealedEntry(1, 5), sealedEntry(2, 5)}), s.options.Log.DeleteRange(1, 1), s.Close())
	sampled := sample.OneIn(t, 32)
	for _, path := range []string{o.StableDB, filepath.Join(o.WAL, "wal-meta.db")} {
		intact, err := os.ReadFile(path)
		succeed(t, err)
		for bit := range 2 * 512 {
			if !sampled() {
				continue
			}
			b, offset := bytes.Clone(intact), bit/512*os.Getpagesize()+16+bit%512/8
			b[offset] ^= 1 << (bit % 8)
			succeed(t, os.WriteFile(path, b, 0o600))
			s, err := Open(o)
			succeed(t, err)
			term, termErr := s.stable.term()
			first, err := s.Log.FirstIndex()
			if succeed(t, termErr, err, s.Close()); term != 7 || first != 2 {
				t.Fatalf("offset %d of %s: term %d and first entry %d, want 7 and 2", offset, path, term, first)
			}
		}
	}
}

// If a meta page is lost, the node either refuses to start or still has its term and all entries.
func TestOpen_ZeroedMetaPage(t *testing.T) {
	for _, name := range []string{"stable.db", "wal/wal-meta.db"} {
		for page := range 2 {
			dir := t.TempDir()
			o := optionsIn(t, dir)
			s, err := Open(o)
			succeed(t, err)
			log := s.options.Log
			succeed(t, s.stable.reach(6), s.stable.reach(7), log.StoreLogs([]*raft.Log{sealedEntry(1, 5), sealedEntry(2, 5)}))
			succeed(t, log.DeleteRange(2, 2), log.StoreLogs([]*raft.Log{sealedEntry(2, 9), sealedEntry(3, 9)}), s.Close())
			b, err := os.ReadFile(filepath.Join(dir, name))
			clear(b[page*os.Getpagesize():][:512])
			succeed(t, err, os.WriteFile(filepath.Join(dir, name), b, 0o600))
			if s, err = Open(o); asksToRejoin(err) {
				continue
			}
			succeed(t, err)
			term, termErr := s.stable.term()
			last, err := s.Log.LastIndex()
			if succeed(t, termErr, err, s.Close()); term != 7 || last != 3 {
				t.Errorf("page %d of %s: term %d and last entry %d, want 7 and 3", page, name, term, last)
			}
		}
	}
}

// A flipped bit in the list of files must never yield a log that silently lacks its newest entries.
func TestOpen_FlippedBitInFileList(t *testing.T) {
	dir, meta, logger := t.TempDir(), &memMeta{}, slog.New(slog.DiscardHandler)
	wal := openRotating(t, dir, meta)
	succeed(t, wal.StoreLog(sealedEntry(200, 5000)), wal.StoreLog(sealedEntry(201, 5)), wal.StoreLog(sealedEntry(202, 5)), wal.Close())
	db := &metadb.BoltMetaDB{}
	_, err := db.Load(dir)
	succeed(t, err, db.CommitState(meta.state), db.Close())
	intact, err := os.ReadFile(filepath.Join(dir, metadb.FileName))
	succeed(t, err)
	begin := bytes.Index(intact, []byte(`{"NextSegmentID"`)) - 1 // the key precedes the list
	end := begin + bytes.Index(intact[begin:], []byte("]}")) + 2
	sampled := sample.OneIn(t, 32)
	for bit := 8 * begin; bit < 8*end; bit++ {
		if !sampled() {
			continue
		}
		b, copied := bytes.Clone(intact), t.TempDir()
		b[bit/8] ^= 1 << (bit % 8)
		succeed(t, os.CopyFS(copied, os.DirFS(dir)), os.WriteFile(filepath.Join(copied, metadb.FileName), b, 0o600))
		wal, err := OpenWAL(copied, walfs.New(), &metadb.BoltMetaDB{}, 4096, logger)
		if isCorrupt(err) || errors.Is(err, os.ErrNotExist) {
			continue
		} else if err != nil {
			t.Fatalf("%s: got %v, want corruption", b[begin:end], err)
		}
		last, err := wal.LastIndex()
		if succeed(t, err, wal.Close()); last != 202 {
			t.Fatalf("%s: the log ends at entry %d", b[begin:end], last)
		}
	}
}

func TestOpen_MissingLogFile(t *testing.T) {
	o := optionsIn(t, t.TempDir())
	s, err := Open(o)
	succeed(t, err)
	// Truncating the end of the log seals its file.
	succeed(t, s.options.Log.StoreLogs([]*raft.Log{sealedEntry(1, 5), sealedEntry(2, 5)}), s.options.Log.DeleteRange(2, 2), s.Close())
	succeed(t, os.Remove(walFiles(t, o.WAL)[0]))
	if _, err := Open(o); !asksToRejoin(err) {
		t.Errorf("got %v, want a request to rejoin", err)
	}
}

// bbolt panics on a page with the wrong number, and raft-wal on an empty database.
func TestOpen_CorruptDatabase(t *testing.T) {
	for _, c := range []struct {
		name  string
		empty bool
	}{{"stable.db", false}, {"wal/wal-meta.db", false}, {"wal/wal-meta.db", true}} {
		dir, name := t.TempDir(), c.name
		o := optionsIn(t, dir)
		s, err := Open(o)
		succeed(t, err)
		succeed(t, s.Close())
		b, err := os.ReadFile(filepath.Join(dir, name))
		for page := 2 * os.Getpagesize(); page < len(b); page += os.Getpagesize() {
			b[page] ^= 0x40
		}
		if c.empty {
			b = nil
		}
		succeed(t, err, os.WriteFile(filepath.Join(dir, name), b, 0o600))
		if _, err := Open(o); !asksToRejoin(err) {
			t.Errorf("%s: got %v, want a request to rejoin", name, err)
		}
	}
}

// Reading a corrupt entry stops the node. Otherwise Raft would retry the read forever, and the follower that needs the
// entry would never catch up.
func TestRaftLog_CorruptEntryIsFatal(t *testing.T) {
	store, fatal, entry := raft.NewInmemStore(), &endings{}, sealedEntry(1, 10)
	entry.Data[0] ^= 1
	succeed(t, store.StoreLog(entry))
	l := newRaftLog(NewCache(&Log{under: store}, 0), &Stable{Fatal: fatal}, EntryID{}, nil)
	if err := l.GetLog(1, new(raft.Log)); !asksToRejoin(err) || fatal.Check() == nil {
		t.Errorf("got %v, want a fatal error", err)
	}
}

func TestOpen_NamesEmptyFileList(t *testing.T) {
	o := optionsIn(t, t.TempDir())
	s, err := Open(o)
	succeed(t, err)
	succeed(t, s.Close(), os.Truncate(filepath.Join(o.WAL, "wal-meta.db"), 0))

	_, err = Open(o)
	const want = "wal-meta.db is corrupt: the file is empty"
	if !asksToRejoin(err) || !strings.Contains(err.Error(), want) {
		t.Errorf("Open returned %v, want a rejoin because %q", err, want)
	}
}

package storage

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/hashicorp/raft"
	walfs "github.com/hashicorp/raft-wal/fs"
	"github.com/hashicorp/raft-wal/types"
)

// fullFS is a file system with limited free space. A write that does not fit completely is short.
type fullFS struct {
	*walfs.FS
	err error // error of a write without free space

	mu   sync.Mutex // another goroutine creates the next file
	left int64      // under mu
}

// has sets the free space.
func (d *fullFS) has(bytes int64) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.left = bytes
}

type fullFile struct {
	*walfs.File
	disk *fullFS
	has  int64 // bytes of disk space that the file has taken
}

func (d *fullFS) Create(dir, name string, size uint64) (types.WritableFile, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.left < max(1, int64(size)) {
		return nil, &os.PathError{Op: "create", Path: name, Err: d.err}
	}
	f, err := d.FS.Create(dir, name, size)
	if err != nil {
		return nil, err
	}
	d.left -= int64(size)
	return &fullFile{f.(*walfs.File), d, int64(size)}, nil
}

func (f *fullFile) WriteAt(b []byte, off int64) (int, error) {
	f.disk.mu.Lock()
	defer f.disk.mu.Unlock()
	fits := min(int64(len(b)), f.has+f.disk.left-off)
	if grown := off + fits - f.has; grown > 0 {
		f.disk.left -= grown
		f.has += grown
	}
	if n, err := f.File.WriteAt(b[:fits], off); err != nil || fits == int64(len(b)) {
		return n, err
	}
	return int(fits), &os.PathError{Op: "write", Path: f.Name(), Err: f.disk.err}
}

// fullLog is a Raft log on a fullFS.
func fullLog(t *testing.T, disk *fullFS, dir string, meta *memMeta, r *diskSpace) (*Log, *endings) {
	t.Helper()
	wal, err := OpenWAL(dir, patientFS{disk, r}, patientMeta{meta, r}, 4096, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = wal.Close() })
	f := &endings{}
	log := NewLog(wal, f, time.Minute, uncounted)
	log.diskSpace, log.chained = r, func() bool { return true }
	return log, f
}

// written returns the contents of the log's files without the zeros at their ends.
func written(t *testing.T, dir string) string {
	t.Helper()
	var all strings.Builder
	names, err := filepath.Glob(filepath.Join(dir, "*.wal"))
	must(t, err)
	for _, name := range names {
		b, err := os.ReadFile(name)
		if errors.Is(err, fs.ErrNotExist) {
			continue // the next file is being created and is still empty
		}
		must(t, err)
		all.Write(bytes.TrimRight(b, "\x00"))
	}
	return all.String()
}

// Entries that do not fit on the disk are rejected, both within a file and during rotation. They leave no partial data, even
// across a restart. The node neither exits nor blocks, and later writes succeed.
func TestLog_RejectsEntriesWhenDiskIsFull(t *testing.T) {
	for _, full := range []error{syscall.ENOSPC, syscall.EDQUOT} {
		for seed := range uint64(12) {
			rng := rand.New(rand.NewPCG(seed, 0))
			disk, dir, meta := &fullFS{FS: walfs.New(), left: rng.Int64N(6000), err: full}, t.TempDir(), &memMeta{}
			r := &diskSpace{Release: func() bool { return false }, Await: func() bool { t.Errorf("seed %d: it waits", seed); return false }}
			log, ended := fullLog(t, disk, dir, meta, r)
			want, refused := uint64(0), 0
			for range 60 {
				var batch []*raft.Log
				for i := range 1 + rng.Uint64N(3) {
					batch = append(batch, &raft.Log{Index: want + 1 + i, Term: 1, Data: make([]byte, rng.IntN(900))})
				}
				before := written(t, dir)
				switch err := log.StoreLogs(batch); {
				case err == nil:
					want += uint64(len(batch))
				case errors.Is(err, ErrNoSpace) && errors.Is(err, full):
					refused++
					if written(t, dir) != before {
						t.Fatalf("seed %d: the refused %d entries after %d have left something", seed, len(batch), want)
					}
					disk.has(rng.Int64N(2000))
				default:
					t.Fatalf("seed %d: %v", seed, err)
				}
				if rng.IntN(8) == 0 { // a restart, perhaps before the next file exists
					must(t, log.under.(*WAL).Close())
					log, ended = fullLog(t, disk, dir, meta, r)
				}
				if last, err := log.LastIndex(); err != nil || last != want || len(ended.errs()) > 0 {
					t.Fatalf("seed %d: the log ends at %d, not %d: %v, %v", seed, last, want, err, ended.errs())
				}
			}
			for i := uint64(1); i <= want; i++ {
				if err := log.GetLog(i, new(raft.Log)); err != nil {
					t.Fatalf("seed %d: %v", seed, err)
				}
			}
			if refused == 0 {
				t.Errorf("seed %d: nothing was refused", seed)
			}
		}
	}
}

// Raft ignores write errors for a configuration change that this node proposes, and for entries that replace truncated ones.
// Those writes wait for free space, and the node exits if the wait times out.
func TestLog_WaitsForSpaceWhereRaftIgnoresErrors(t *testing.T) {
	for name, last := range map[string]func(*Log) *raft.Log{
		"servers": func(*Log) *raft.Log { return &raft.Log{Index: 3, Term: 1, Type: raft.LogConfiguration} },
		"after a cut": func(s *Log) *raft.Log {
			must(t, s.DeleteRange(2, 2))
			return &raft.Log{Index: 2, Term: 2}
		},
	} {
		for _, comes := range []bool{true, false} {
			disk := &fullFS{FS: walfs.New(), left: 20_000, err: syscall.ENOSPC}
			waits := 0
			r := &diskSpace{Release: func() bool { return false }, Await: func() bool {
				if waits++; waits == 3 && comes {
					disk.has(1 << 20)
				}
				return comes
			}}
			log, ended := fullLog(t, disk, t.TempDir(), &memMeta{}, r)
			must(t, log.StoreLogs([]*raft.Log{{Index: 1, Term: 1}, {Index: 2, Term: 1}}))
			entry := last(log)
			entry.Data = make([]byte, 30_000)
			disk.has(0)
			if err := log.StoreLog(entry); (err == nil) != comes || waits == 0 || (len(ended.errs()) == 0) != comes {
				t.Errorf("%s, room comes: %v: %v after %d waits, %v", name, comes, err, waits, ended.errs())
			}
			if comes {
				disk.has(0)
				next := &raft.Log{Index: entry.Index + 1, Term: 2, Data: make([]byte, 30_000)}
				if err := log.StoreLog(next); !errors.Is(err, ErrNoSpace) || fmt.Sprint(ended.errs()) != "[]" {
					t.Errorf("%s: the next one: %v, %v", name, err, ended.errs())
				}
			}
		}
	}
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

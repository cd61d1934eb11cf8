package offline

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"runtime/debug"
	"strings"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"
	raftboltdb "github.com/hashicorp/raft-boltdb/v2"
	raftwal "github.com/hashicorp/raft-wal"
	"github.com/hashicorp/raft-wal/metadb"
	"github.com/hashicorp/raft-wal/segment"
	"github.com/hashicorp/raft-wal/types"
	"go.etcd.io/bbolt"

	"cairn/cluster/storage"
	"cairn/event"
	"cairn/internal/boltmeta"
	"cairn/snapshot/datadir"
)

// raftLog checks Raft's files: both databases must be intact, every entry must be readable and
// unchanged, and the log must continue where savepoint and snapshot end.
func (k *check) raftLog() error {
	if k.o.VerifyEntry == nil || vfs.Root(k.o.FS) != vfs.Default {
		return nil // bolt and raft-wal work only on the operating system's files
	}
	damaged := false
	for _, path := range []string{k.dir.StableDB(), filepath.Join(k.dir.WAL(), metadb.FileName)} {
		damage, err := boltmeta.Check(path)
		switch err = cmp.Or(err, checkBolt(path)); {
		case damage == boltmeta.Flipped:
			k.add(path, 0, "a bit has flipped in a meta page", doStart)
		case err != nil:
			k.add(path, 0, err.Error(), doRejoin)
		case damage == boltmeta.Invalid && path == k.dir.StableDB():
			k.add(path, 0, "a meta page is corrupt, so the last vote may be lost", doRejoin)
		default:
			continue
		}
		damaged = true
	}
	if damaged {
		k.skip("Raft's log: its term or its list of files is unknown")
		return nil
	}
	path := k.dir.WAL()
	log, err := openEntries(path)
	if err != nil {
		k.add(path, 0, err.Error(), doRejoin)
		return k.ctx.Err()
	}
	first, err := log.FirstIndex()
	last, err2 := log.LastIndex()
	newest, before := uint64(0), len(k.Findings)
	k.members = k.found.Meta.Configuration
	if err = errors.Join(err, err2); err == nil && last > 0 {
		newest, err = k.raftEntries(log, first, last)
	}
	if err == nil {
		k.raftBounds(first, last)
	}
	if err == nil && len(k.Findings) == before {
		err = k.raftProgress(storage.EntryID{Term: max(newest, k.found.Meta.Term), Index: max(last, k.found.Meta.Index)})
	}
	return errors.Join(err, log.Close())
}

// openEntries opens Raft's log read-only. It changes nothing in the directory.
func openEntries(path string) (*raftwal.WAL, error) {
	return raftwal.Open(path, raftwal.WithMetaStore(&savedMeta{}), raftwal.WithLogger(hclog.NewNullLogger()),
		raftwal.WithSegmentFiler(segment.NewFiler(path, readOnly{})))
}

// raftEntries checks all entries and returns the term of the last valid one. It returns an error only if ctx is
// cancelled.
func (k *check) raftEntries(log *raftwal.WAL, first, last uint64) (term uint64, err error) {
	var l raft.Log
	for i := first; i <= last; i++ {
		if i%256 == 0 {
			k.o.Progress(Progress{Stage: "reading Raft's log", Done: i - first, Total: last - first + 1, Unit: "entries"})
			if err := k.ctx.Err(); err != nil {
				return term, err
			}
		}
		err := log.GetLog(i, &l)
		if err == nil && l.Index != i {
			err = fmt.Errorf("entry %d is in its place", l.Index)
		}
		if err == nil {
			err = k.o.VerifyEntry(&l)
		}
		if err == nil && l.Term < term {
			err = fmt.Errorf("its term %d is lower than that of the previous entry, %d", l.Term, term)
		}
		if err == nil && l.Type == raft.LogCommand {
			_, err = event.DecodeEntry(l.Data)
		}
		if err != nil {
			k.add(k.dir.WAL(), 0, fmt.Sprintf("entry %d: %v", i, err), doRejoin)
			return term, nil // more findings would not change the remedy
		}
		term = l.Term
		if l.Type == raft.LogConfiguration && i > k.found.Meta.Index {
			k.members = raft.DecodeConfiguration(l.Data)
		}
	}
	return term, nil
}

// raftBounds checks that no entries are missing between savepoint or snapshot and Raft's log, and
// that no event belongs to an entry after the log. A node would not start with such a gap.
func (k *check) raftBounds(first, last uint64) {
	covered := k.found.Meta.Index
	end := max(last, covered)
	switch {
	case k.Index > end:
		k.add(k.dir.WAL(), 0, fmt.Sprintf("it ends with entry %d, but the savepoint is at entry %d", last, k.Index), doRejoin)
	case k.tail > end:
		k.add(k.dir.WAL(), 0, fmt.Sprintf("it ends with entry %d, but the event log has events of entry %d", last, k.tail), doRejoin)
	case first > covered+1:
		k.add(k.dir.WAL(), 0, fmt.Sprintf("it begins with entry %d, but the newest snapshot ends with entry %d", first, covered), doRejoin)
	}
}

// raftProgress checks that Raft's files have all that the node acknowledged, and the newest term of log and snapshot. A node
// that has forgotten a term may vote in it again.
func (k *check) raftProgress(last storage.EntryID) error {
	path := k.dir.StableDB()
	now, err := readProgress(k.o.FS, k.dir, last, len(k.members.Servers) == 1)
	if lost, ok := errors.AsType[*storage.StartError](err); ok {
		k.add(k.dir.Path("raft"), 0, lost.Reason, doRejoin)
		return nil
	}
	if err == nil && now.Term < last.Term {
		k.add(path, 0, fmt.Sprintf("it has term %d, but Raft's log or snapshot has term %d", now.Term, last.Term), doRejoin)
	}
	return err
}

// readProgress calls storage.CheckProgress without changing the stable store.
func readProgress(fs vfs.FS, d *datadir.Dir, last storage.EntryID, alone bool) (storage.Progress, error) {
	db, err := raftboltdb.New(raftboltdb.Options{Path: d.StableDB(), BoltOptions: &bbolt.Options{ReadOnly: true, Timeout: 1}})
	if err != nil {
		return storage.Progress{}, fmt.Errorf("read %s: %w", d.StableDB(), err)
	}
	defer db.Close()
	return storage.CheckProgress(fs, d.Path("raft", storage.AcknowledgedFile), &storage.Stable{Under: db}, last, alone)
}

// readBolt reads a database without changing it.
func readBolt(path string, read func(*bbolt.Tx) error) (err error) {
	db, err := bbolt.Open(path, 0, &bbolt.Options{ReadOnly: true, Timeout: 1})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, db.Close()) }()
	return db.View(read)
}

// withoutPanic calls read. Damage can make bolt and raft-wal panic, or read past the end of a memory map.
func withoutPanic(read func() error) (err error) {
	defer debug.SetPanicOnFault(debug.SetPanicOnFault(true))
	defer func() {
		if r := recover(); r != nil {
			err = fmt.Errorf("it is damaged: %v", r)
		}
	}()
	return read()
}

// checkBolt checks that the pages of a database are linked correctly. They have no checksums.
func checkBolt(path string) error {
	if info, err := os.Stat(path); err == nil && info.Size() == 0 {
		return errors.New("it is empty")
	}
	return withoutPanic(func() error {
		err := readBolt(path, func(tx *bbolt.Tx) error {
			if filepath.Base(path) != metadb.FileName && tx.Bucket([]byte("conf")) == nil { // raft-boltdb would panic
				return errors.New("it has no bucket for the term and vote")
			}
			return nil
		})
		if err != nil {
			return err
		}
		return storage.CheckPages(path)
	})
}

// savedMeta is raft-wal's list of segments, read-only. Changes that raft-wal makes when it opens
// the log are dropped.
type savedMeta struct{}

var _ types.MetaStore = (*savedMeta)(nil)

// Load reads raft-wal's segment list, and checks it against the files.
func (*savedMeta) Load(dir string) (state types.PersistentState, err error) {
	err = readBolt(filepath.Join(dir, metadb.FileName), func(tx *bbolt.Tx) error {
		b := tx.Bucket([]byte(metadb.MetaBucket))
		if b == nil {
			return errors.New("it has no list of segments")
		}
		if note := b.Get([]byte(metadb.MetaKey)); note != nil {
			return json.Unmarshal(note, &state)
		}
		return nil // the log was never written to
	})
	if err != nil {
		return state, err
	}
	return state, storage.CheckWAL(dir, readOnly{}, state)
}

// CommitState drops the change.
func (*savedMeta) CommitState(types.PersistentState) error { return nil }

// GetStable is not used by a log that is only read.
func (*savedMeta) GetStable([]byte) ([]byte, error) { return nil, errReadOnly }

// SetStable returns errReadOnly.
func (*savedMeta) SetStable(_, _ []byte) error { return errReadOnly }

// Close does nothing.
func (*savedMeta) Close() error { return nil }

var errReadOnly = errors.New("opened read-only")

// readOnly gives raft-wal read-only access to the operating system's files. Creates and deletes report success but have
// no effect.
type readOnly struct{}

var _ types.VFS = readOnly{}

// ListDir lists a directory without its hidden files, which raft-wal could mistake for corrupt segments.
func (readOnly) ListDir(dir string) ([]string, error) {
	entries, err := os.ReadDir(dir)
	names := make([]string, 0, len(entries))
	for _, e := range entries {
		if !strings.HasPrefix(e.Name(), ".") {
			names = append(names, e.Name())
		}
	}
	return names, err
}

// Create returns a stub without creating a file. raft-wal calls it when it opens a log that has no tail segment.
func (readOnly) Create(string, string, uint64) (types.WritableFile, error) { return emptyFile{}, nil }

// Delete does nothing.
func (readOnly) Delete(string, string) error { return nil }

// OpenReader opens a file.
func (readOnly) OpenReader(dir, name string) (types.ReadableFile, error) {
	return os.Open(filepath.Join(dir, name))
}

// OpenWriter opens a file for reading.
func (readOnly) OpenWriter(dir, name string) (types.WritableFile, error) {
	f, err := os.Open(filepath.Join(dir, name))
	if err != nil {
		return nil, err
	}
	return readFileOnly{f}, nil
}

// readFileOnly is a file opened read-only, so that writing fails.
type readFileOnly struct{ *os.File }

// Sync does nothing.
func (readFileOnly) Sync() error { return nil }

// emptyFile is an empty, read-only stub with no file on disk.
type emptyFile struct{}

func (emptyFile) ReadAt([]byte, int64) (int, error)  { return 0, io.EOF }
func (emptyFile) WriteAt([]byte, int64) (int, error) { return 0, errReadOnly }
func (emptyFile) Close() error                       { return nil }
func (emptyFile) Sync() error                        { return nil }

package storage

import (
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"runtime/debug"
	"slices"
	"syscall"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/hashicorp/raft"
	raftboltdb "github.com/hashicorp/raft-boltdb/v2"
	walfs "github.com/hashicorp/raft-wal/fs"
	"github.com/hashicorp/raft-wal/metadb"
	"go.etcd.io/bbolt"
	bolterrors "go.etcd.io/bbolt/errors"
)

const (
	// FileBytes is the size of one Raft log file. Besides the retained entries, the log uses up to two files: the
	// partly compacted oldest and the preallocated newest. With the defaults of cluster.Config, the total is 224 MiB,
	// unless the leader keeps more for a follower that installs a snapshot.
	FileBytes = 32 << 20
	// lockTimeout is how long Open waits for another process to release the stable store's file lock.
	lockTimeout = time.Second
)

// Options configure Raft's stores.
type Options struct {
	StableDB string           // path of the file that stores the Raft term and vote
	WAL      string           // directory of the Raft log
	Log      raft.LogStore    // if set, Log and Stable are used instead of the files
	Stable   raft.StableStore // must be set together with Log
	FS       vfs.FS           // with Log: the file system of the watermark; nil if the stores are in memory
	Dir      string           // with FS: the directory of the watermark

	StallTimeout time.Duration // a write that takes longer than this is a fatal error
	CacheBytes   int64         // bytes of the newest entries kept in memory
	Fatal        failer
	Stored       func(entries int, bytes int64, took time.Duration) // called after each write
	Accepted     func()                                             // called when new entries are ready for replication; may be nil
	Ending       <-chan struct{}                                    // closed when the node shuts down; may be nil
	Chained      func() bool                                        // reports whether all nodes support chained checksums
	Summed       func() bool                                        // reports whether the term and vote may have checksums; may be nil
	Copied       func() bool                                        // reports whether the watermark may have a copy; may be nil
	Tight        func() bool                                        // reports whether the disk is nearly full; may be nil
	ReleaseSpace func() bool                                        // frees reserved space on a full disk and reports success; may be nil
	AwaitSpace   func() bool                                        // blocks until disk space is free; returns false on shutdown
	DamagedSince func(index uint64) error                           // fails if the entries from index on may be the last copy of events; may be nil
	Logger       *slog.Logger
}

// failer receives fatal errors.
type failer interface {
	// Fail reports a fatal error, which shuts the node down, and returns err.
	Fail(err error) error
	// Check returns an error once the node has failed: nothing may be stored any more.
	Check() error
}

// Stores holds the open Raft log and stable store, wrapped with integrity checks.
type Stores struct {
	options       Options
	Log           *Log
	Cache         *Cache // caches the newest entries of Log
	stable        *Stable
	tail          *tailFS
	Close         func() error
	Corrected     int     // number of files in which Open corrected a flipped bit
	appliedBefore uint64  // index up to which the node had applied entries before this start; set by Prepare
	snapshotEnd   EntryID // last entry of the newest snapshot at startup; set by Prepare
	checksummed   bool    // AddChecksums has nothing left to do
}

// Open opens Raft's files, or uses the given stores.
func Open(o Options) (*Stores, error) {
	closeAll := func() error { return nil }
	disk := &diskSpace{Release: o.ReleaseSpace, Await: o.AwaitSpace, Tight: o.Tight}
	tail := &tailFS{VFS: walfs.New()}
	corrected := 0
	if o.Log == nil {
		o.FS = vfs.Default
		o.Dir = filepath.Dir(o.StableDB)
		err := o.checkParts()
		if err != nil {
			return nil, err
		}
		if corrected, err = o.correctDatabases(); err != nil {
			return nil, err
		}
		if closeAll, err = o.openFiles(tail, disk); err != nil {
			return nil, err
		}
	}

	log := NewLog(o.Log, o.Fatal, o.StallTimeout, o.Stored)
	log.diskSpace = disk
	if o.Accepted != nil {
		log.accepted = o.Accepted
	}
	if o.Chained != nil {
		log.chained = o.Chained
	}
	return &Stores{
		options: o, tail: tail, Log: log, Cache: NewCache(log, o.CacheBytes), Corrected: corrected,
		stable: &Stable{Under: o.Stable, Fatal: o.Fatal, AwaitSpace: o.AwaitSpace},
		Close: func() error {
			log.Lead(false)
			return errors.Join(log.mark.close(), closeAll())
		},
	}, nil
}

// openFiles opens the on-disk stores and assigns them to o.Log and o.Stable.
func (o *Options) openFiles(tail *tailFS, disk *diskSpace) (closeAll func() error, err error) {
	reading := fileStable // the file to blame for corruption
	// bbolt has no checksums for its data pages. Corruption makes it panic or read beyond its memory map.
	defer debug.SetPanicOnFault(debug.SetPanicOnFault(true))
	defer func() {
		if cause := recover(); cause != nil {
			err = mustRejoin(reading, fmt.Sprintf("%s or %s is corrupt: %v", o.StableDB, o.WAL, cause))
		} else if invalidContents(err) {
			err = mustRejoin(reading, err.Error())
		}
	}()

	if err := CheckPages(o.StableDB); err != nil {
		return nil, err
	}
	reading = fileWAL
	fileList := filepath.Join(o.WAL, metadb.FileName)
	if info, err := o.FS.Stat(fileList); err == nil && info.Size() == 0 { // raft-wal creates the file atomically, and would panic
		return nil, fmt.Errorf("%s is corrupt: the file is empty", fileList)
	}
	if err := CheckPages(fileList); err != nil {
		return nil, err
	}

	reading = fileStable
	stable, err := raftboltdb.New(raftboltdb.Options{
		Path: o.StableDB, BoltOptions: &bbolt.Options{Timeout: lockTimeout},
	})
	if errors.Is(err, bolterrors.ErrTimeout) {
		return nil, fmt.Errorf("%s %w", o.StableDB, errLocked)
	}
	if err != nil {
		return nil, fmt.Errorf("open Raft's stable store %s: %w", o.StableDB, err)
	}
	for _, key := range [][]byte{keyTerm, keyVote} {
		_, _ = stable.Get(key) // provokes any panic here; Prepare checks the values
	}

	reading = fileWAL
	wal, err := OpenWAL(o.WAL, patientFS{tail, disk}, patientMeta{&metadb.BoltMetaDB{}, disk}, FileBytes, o.Logger)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, errors.Join(lostData(fileWAL, "a file of Raft's log is missing: %v", err), stable.Close())
	}
	if err != nil {
		return nil, errors.Join(fmt.Errorf("open Raft's log %s: %w ('cairn check' lists any damage)", o.WAL, err), stable.Close())
	}

	for _, file := range o.databases() {
		if err := allocateBlocks(file); err != nil {
			o.Logger.Debug("could not preallocate a raft file", "file", file, "error", err)
		}
	}
	o.Log, o.Stable = wal, stable
	return func() error { return errors.Join(wal.Close(), stable.Close()) }, nil
}

var errLocked = errors.New("is locked: another process uses this data directory: stop it first")

// invalidContents reports whether an error from opening Raft's files is due to their contents. The libraries do not mark
// all such errors, so it excludes the other causes.
func invalidContents(err error) bool {
	return err != nil && !errors.As(err, new(syscall.Errno)) && !errors.As(err, new(*StartError)) && !errors.Is(err, errLocked)
}

// databases returns the paths of the bbolt files.
func (o *Options) databases() []string {
	return []string{o.StableDB, filepath.Join(o.WAL, metadb.FileName)}
}

// checkParts fails if only one of the stable store and the Raft log exists. Otherwise the missing one would be
// recreated, and the node would silently start without its term or its log.
func (o *Options) checkParts() error {
	stable, err := os.Stat(o.StableDB)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("look for Raft's stable store: %w", err)
	}
	hasStable := err == nil && stable.Size() > 0
	files, err := os.ReadDir(o.WAL)
	if err != nil {
		if errors.Is(err, fs.ErrNotExist) && hasStable {
			return mustRejoin(fileWAL, o.WAL+" is missing")
		}
		return fmt.Errorf("look for Raft's log: %w", err)
	}
	files = slices.DeleteFunc(files, func(e fs.DirEntry) bool { return isHidden(e.Name()) })
	if len(files) > 0 && !hasStable {
		return mustRejoin(fileStable, o.StableDB+" is missing, so this node no longer knows its votes")
	}
	return nil
}

// ForRaft returns the stores to pass to the Raft library. replayed is the result of Prepare.
func (s *Stores) ForRaft(snaps raft.SnapshotStore, replayed *raft.SnapshotMeta, applied func() uint64) (*RaftLog, raft.StableStore, raft.SnapshotStore) {
	// Entries applied before the restart are committed, even if Cut removed their events and they have not been
	// reapplied yet.
	everApplied := func() uint64 { return max(s.appliedBefore, applied()) }
	log := newRaftLog(s.Cache, s.stable, s.snapshotEnd, everApplied)
	shown := &RaftSnapshots{SnapshotStore: snaps, log: log, ending: s.options.Ending}
	shown.applied.Store(replayed)
	return log, s.stable, shown
}

// OnVote sets a function that is called after each write of a term or a vote, with the time that it
// took. Raft's main goroutine waits for it.
func (s *Stores) OnVote(written func(took time.Duration)) { s.stable.written.Store(&written) }

// Fresh reports whether Raft has never run on these stores.
func (s *Stores) Fresh() (bool, error) {
	term, err := s.stable.term()
	return term == 0, err
}

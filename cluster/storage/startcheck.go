package storage

import (
	"errors"
	"fmt"
	"io"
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

	"cairn/internal/space"
)

// StartError means that a node must not start with the data on its disk.
type StartError struct {
	Reason string // the problem found on disk
	Remedy string // what the operator should do
	File   string // if Rejoin is true, the damaged file within the data directory
}

func (e *StartError) Error() string { return e.Reason + ": " + e.Remedy }

// Rejoin reports whether the node has lost data that it can only get back by joining as a new server.
func (e *StartError) Rejoin() bool { return e.Remedy == remedyRejoin }

const (
	remedyRejoin = "if the other nodes have a leader, move the contents of its data directory into a new subdirectory .old-N (such as .old-1) " +
		"and start it with -join: it then downloads what it lacks from the other nodes. Otherwise run 'cairn recover': see docs/recovery.md#no-healthy-majority"
	// FileBytes is the size of one Raft log file. Besides the retained entries, the log uses up to two files: the
	// partly compacted oldest and the preallocated newest. With the defaults of cluster.Config, the total is 224 MiB.
	FileBytes = 32 << 20
	// lockTimeout is how long Open waits for another process to release the stable store's file lock.
	lockTimeout = time.Second
)

// Snapshots is a snapshot store that also knows the index of each snapshot's last command. A snapshot's Raft index may
// refer to an entry that the state machine never sees, so it must not be compared with the state machine's applied
// index.
type Snapshots interface {
	raft.SnapshotStore
	// CommandIndex returns the Raft index of the last command in a snapshot, as recorded in its savepoint.
	CommandIndex(id string) (uint64, error)
}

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
	Corrected     int    // number of files in which Open corrected a flipped bit
	appliedBefore uint64 // index up to which the node had applied entries before this start; set by Prepare
	checksummed   bool   // AddChecksums has nothing left to do
}

// Open opens Raft's files, or uses the given stores.
func Open(o Options) (*Stores, error) {
	closeAll := func() error { return nil }
	disk := &diskSpace{Release: o.ReleaseSpace, Await: o.AwaitSpace, Tight: o.Tight}
	tail := &tailFS{VFS: walfs.New()}
	corrected := 0
	if o.Log == nil {
		o.FS, o.Dir = vfs.Default, filepath.Dir(o.StableDB)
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
func (o *Options) openFiles(tail *tailFS, r *diskSpace) (closeAll func() error, err error) {
	reading := fileStable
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
	if err := CheckPages(filepath.Join(o.WAL, metadb.FileName)); err != nil {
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
	wal, err := OpenWAL(o.WAL, patientFS{tail, r}, patientMeta{&metadb.BoltMetaDB{}, r}, FileBytes, o.Logger)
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

// found describes the on-disk state at startup.
type found struct {
	term        uint64            // Raft term in the stable store
	first, last uint64            // index range of the Raft log; 0 if it is empty
	snapshot    raft.SnapshotMeta // the newest snapshot; its Index is 0 if there is none
	durable     uint64            // Raft index of the state machine's savepoint
	tail        uint64            // Raft index of the event log's last intact frame after the savepoint, or 0
	// applied is the entry before the last command that the state machine had applied, and the
	// configuration at that entry.
	applied raft.SnapshotMeta
	end     EntryID // the more up to date of the last entry and the snapshot
	servers int     // number of members in the latest configuration
}

// StateMachine is the subset of the state machine that startup recovery uses.
type StateMachine interface {
	// Durable returns the Raft index and event log position of the last savepoint, the state machine's durable
	// checkpoint.
	Durable() (index, position uint64)
	// TailIndex returns the Raft index of the last intact frame that the event log had after the
	// savepoint, before Cut; 0 = none.
	TailIndex() uint64
	// Cut durably truncates the event log to the savepoint. It is called once, before the first entry is applied.
	Cut() error
	// Restore installs a snapshot.
	Restore(source io.ReadCloser) error
}

// Prepare verifies that the stable store, the Raft log, the snapshots and the state machine are consistent, and repairs
// them so that Raft can start. Afterwards the state machine is at least as recent as the newest snapshot.
//
// It returns the entry up to which Raft may skip applying, because the node had applied those entries before the
// restart (see Node.replay), or nil if there are none after the snapshot. The result stops one short of the last
// applied entry, because Raft takes no snapshot until it has applied an entry itself.
func (s *Stores) Prepare(sm StateMachine, snaps Snapshots) (*raft.SnapshotMeta, error) {
	f, err := inspect(s, sm, snaps)
	if err != nil {
		return nil, err
	}
	if err := f.check(); err != nil {
		return nil, err
	}
	s.appliedBefore = max(f.durable, f.tail)
	if err := f.scan(s); err != nil {
		return nil, err
	}
	if err := s.openMark(f); err != nil {
		return nil, err
	}
	// Install before truncating. If the state is behind a snapshot that this node took, it has lost data, and the event
	// log must be left intact.
	if err := f.install(sm, snaps); err != nil {
		return nil, err
	}
	if err := sm.Cut(); err != nil {
		return nil, fmt.Errorf("cut the event log after its savepoint: %w", err)
	}
	if err := f.dropLog(s); err != nil {
		return nil, err
	}
	if f.last == 0 || f.applied.Index <= f.snapshot.Index || f.applied.ConfigurationIndex == 0 {
		return nil, nil
	}
	return &f.applied, nil
}

// openMark checks the stores against their watermark, and keeps it current from then on.
func (s *Stores) openMark(f *found) error {
	o := &s.options
	if o.FS == nil {
		return nil
	}
	path := o.FS.PathJoin(o.Dir, AcknowledgedFile)
	now, err := CheckProgress(o.FS, path, s.stable, f.end, f.servers == 1)
	if err != nil {
		return err
	}
	mark := &acknowledged{fatal: o.Fatal, now: now}
	err = space.Try(o.AwaitSpace, func() error { return mark.create(o.FS, path) })
	if err == nil {
		s.Log.mark = mark
		s.stable.mark = mark
		s.stable.summed = o.Summed
	}
	return err
}

// ForRaft returns the stores to pass to the Raft library. replayed is the result of Prepare.
func (s *Stores) ForRaft(
	snaps raft.SnapshotStore,
	replayed *raft.SnapshotMeta,
	applied func() uint64,
) (raft.LogStore, raft.StableStore, raft.SnapshotStore) {
	shown := &RaftSnapshots{SnapshotStore: snaps, Stable: s.stable, Ending: s.options.Ending}
	shown.applied.Store(replayed)
	// Entries applied before the restart are committed, even if Cut removed their events and they have not been
	// reapplied yet.
	ever := func() uint64 { return max(s.appliedBefore, applied()) }
	return raftLogs{s.Cache, snaps, s.stable, ever}, s.stable, shown
}

// OnVote sets a function that is called after each write of a term or a vote, with the time that it
// took. Raft's main goroutine waits for it.
func (s *Stores) OnVote(written func(took time.Duration)) { s.stable.written.Store(&written) }

// Fresh reports whether Raft has never run on these stores.
func (s *Stores) Fresh() (bool, error) {
	term, err := s.stable.term()
	return term == 0, err
}

func inspect(s *Stores, sm StateMachine, snaps raft.SnapshotStore) (*found, error) {
	f := &found{tail: sm.TailIndex(), applied: raft.SnapshotMeta{Version: raft.SnapshotVersionMax}}
	f.durable, _ = sm.Durable()
	var err error
	if f.term, err = s.stable.term(); err != nil {
		return nil, err
	}
	if f.first, err = s.Log.FirstIndex(); err != nil {
		return nil, fmt.Errorf("read Raft's log: %w", err)
	}
	if f.last, err = s.Log.LastIndex(); err != nil {
		return nil, fmt.Errorf("read Raft's log: %w", err)
	}
	list, err := snaps.List()
	if err != nil {
		return nil, fmt.Errorf("list snapshots: %w", err)
	}
	if len(list) > 0 {
		f.snapshot = *list[0]
		f.applied = *list[0]
		f.end, f.servers = EntryID{f.snapshot.Term, f.snapshot.Index}, len(f.snapshot.Configuration.Servers)
	}
	return f, nil
}

// Values of StartError.File.
const (
	fileStable    = "raft/stable.db"
	fileWAL       = "raft/wal"
	fileMark      = "raft/" + AcknowledgedFile
	fileSnapshots = "raft/snapshots"
)

// mustRejoin returns the error for damage that only a rejoin or a recovery repairs.
func mustRejoin(file, reason string) error {
	return &StartError{Reason: reason, Remedy: remedyRejoin, File: file}
}

func lostData(file, format string, args ...any) error {
	return mustRejoin(file, "this node has lost data that it had acknowledged: "+fmt.Sprintf(format, args...))
}

// check fails on inconsistencies that imply data loss. It relies on the write order: a term is stored before its
// entries, a Raft entry before its event log frame, and a snapshot before the entries it covers are compacted.
func (f *found) check() error {
	end, applied := max(f.last, f.snapshot.Index), max(f.durable, f.tail)
	switch {
	case f.term == 0 && max(end, applied) > 0:
		return lostData(fileStable, "Raft's stable store has no term, but there is data up to index %d", max(end, applied))
	case f.term < f.snapshot.Term:
		return lostData(fileStable, "Raft's stable store is at term %d, a snapshot is of term %d", f.term, f.snapshot.Term)
	case applied > end:
		return lostData(fileWAL, "Raft's log and snapshots end at index %d, the event log has index %d", end, applied)
	case f.first > f.snapshot.Index+1:
		return lostData(fileWAL, "Raft's log begins at index %d, the newest snapshot ends at %d", f.first, f.snapshot.Index)
	}
	return nil
}

// scan verifies the whole Raft log, because Raft panics on an unreadable entry. If a snapshot covers a corrupt entry,
// scan drops it and all earlier entries, which were kept only for slow followers.
func (f *found) scan(s *Stores) error {
	var l raft.Log
	for i := f.first; f.last > 0 && i <= f.last; i++ {
		err := s.Log.GetLog(i, &l)
		switch {
		case err == nil && l.Term > f.term:
			return lostData(fileStable, "Raft's stable store is at term %d, its log at %d", f.term, l.Term)
		case err == nil:
			f.note(&l)
			s.Log.Sizes.add(i, logSize(&l))
			if i <= f.snapshot.Index {
				s.Log.Sizes.Fresh.Store(0) // covered by the snapshot
			}
		case i > f.snapshot.Index:
			return mustRejoin(fileWAL, fmt.Sprintf("Raft's log %s is damaged: %v", s.options.WAL, err))
		default:
			s.options.Logger.Warn("dropping damaged entries that a snapshot covers", "first", f.first, "last", i, "error", err)
			if err := s.Cache.DeleteRange(f.first, i); err != nil {
				return err
			}
			f.first = i + 1
			if i == f.last {
				f.first, f.last = 0, 0
			}
		}
	}
	return nil
}

// note records an intact entry. It advances f.applied to l if the state machine had applied a later entry, which implies
// that l is committed.
func (f *found) note(l *raft.Log) {
	if id := (EntryID{l.Term, l.Index}); f.end.Before(id) {
		f.end = id
	}
	if l.Type == raft.LogConfiguration && l.Index > f.snapshot.Index {
		f.servers = len(raft.DecodeConfiguration(l.Data).Servers)
	}
	if l.Index <= f.snapshot.Index || l.Index >= max(f.durable, f.tail) {
		return
	}
	f.applied.Index, f.applied.Term = l.Index, l.Term
	if l.Type == raft.LogConfiguration {
		f.applied.Configuration, f.applied.ConfigurationIndex = raft.DecodeConfiguration(l.Data), l.Index
	}
}

// install brings the state machine up to the newest snapshot, if it is behind. Raft is configured
// not to restore snapshots at its start, and would silently skip the gap.
func (f *found) install(sm StateMachine, snaps Snapshots) error {
	if f.snapshot.Index == 0 {
		return nil
	}
	command, err := snaps.CommandIndex(f.snapshot.ID)
	if err != nil {
		return fmt.Errorf("read snapshot %s: %w", f.snapshot.ID, err)
	}
	if f.durable >= command {
		return nil
	}
	_, source, err := snaps.Open(f.snapshot.ID)
	if err != nil {
		return fmt.Errorf("open snapshot %s: %w", f.snapshot.ID, err)
	}
	err = sm.Restore(source)
	if cerr := source.Close(); cerr != nil && !errors.Is(cerr, fs.ErrClosed) && !errors.Is(cerr, io.ErrClosedPipe) {
		err = errors.Join(err, cerr)
	}
	if err != nil {
		return fmt.Errorf("install snapshot %s: %w", f.snapshot.ID, err)
	}
	if f.durable, _ = sm.Durable(); f.durable < command {
		return mustRejoin(fileSnapshots,
			fmt.Sprintf("the state is still at index %d after installing snapshot %s of index %d", f.durable, f.snapshot.ID, command))
	}
	return nil
}

// dropLog empties a Raft log that cannot continue from the newest snapshot. If the log ends before the snapshot, every
// write would leave a gap. If it has a different term at the snapshot's index, the leader would resend the snapshot
// forever (hashicorp/raft#697).
func (f *found) dropLog(s *Stores) error {
	if f.snapshot.Index == 0 || f.last == 0 {
		return nil
	}
	why := ""
	var l raft.Log
	switch {
	case f.last < f.snapshot.Index:
		why = "it ends before the snapshot"
	case f.first <= f.snapshot.Index:
		if err := s.Log.GetLog(f.snapshot.Index, &l); err != nil {
			return err
		}
		if l.Term != f.snapshot.Term {
			why = "its term differs from the snapshot's"
		}
	}
	if why == "" {
		return nil
	}
	s.options.Logger.Warn("emptying raft's log", "reason", why, "first", f.first, "last", f.last, "snapshot_index", f.snapshot.Index)
	if err := s.Cache.DeleteRange(f.first, f.last); err != nil {
		return err
	}
	s.Log.Sizes.reset()
	f.first, f.last = 0, 0
	return nil
}

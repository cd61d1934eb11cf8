package storage

import (
	"errors"
	"fmt"
	"io"
	"io/fs"

	"github.com/hashicorp/raft"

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
	remedyRejoin = "if the other nodes have a leader, move the contents of its data directory into a new subdirectory .old-N (such as .old-1; on Kubernetes, follow docs/kubernetes.md#lost-a-volume instead) " +
		"and start it with -join: it then downloads what it lacks from the other nodes. Otherwise run 'cairn recover': see docs/recovery.md#no-healthy-majority"
)

// Snapshots is a snapshot store that also knows the index of each snapshot's last command. A snapshot's Raft index may
// refer to an entry that the state machine never sees, so it must not be compared with the state machine's applied
// index.
type Snapshots interface {
	raft.SnapshotStore
	// CommandIndex returns the Raft index of the last command in a snapshot, as recorded in its savepoint.
	CommandIndex(id string) (uint64, error)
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
	s.snapshotEnd = EntryID{f.snapshot.Term, f.snapshot.Index}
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

	mark := newAcknowledged(o.Fatal, now)
	err = space.Try(o.AwaitSpace, func() error { return mark.create(o.FS, path) })
	if err != nil {
		return err
	}
	s.Log.mark = mark
	s.stable.mark = mark
	s.stable.summed = o.Summed
	return nil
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
		f.end = EntryID{f.snapshot.Term, f.snapshot.Index}
		f.servers = len(f.snapshot.Configuration.Servers)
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
	end := max(f.last, f.snapshot.Index)
	applied := max(f.durable, f.tail)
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
	var entry raft.Log
	for i := f.first; f.last > 0 && i <= f.last; i++ {
		err := s.Log.GetLog(i, &entry)
		switch {
		case err == nil && entry.Term > f.term:
			return lostData(fileStable, "Raft's stable store is at term %d, its log at %d", f.term, entry.Term)
		case err == nil:
			f.note(&entry)
			s.Log.Sizes.add(i, logSize(&entry))
			if i <= f.snapshot.Index {
				s.Log.Sizes.Fresh.Store(0) // covered by the snapshot
			}
		case i > f.snapshot.Index:
			return mustRejoin(fileWAL, fmt.Sprintf("Raft's log %s is damaged: %v", s.options.WAL, err))
		default:
			if err := s.mayDrop(f.first); err != nil {
				return err
			}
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

// mayDrop returns an error unless the segments with the events of the entries from first on are intact. A snapshot that covers
// entries does not prove that, because it only lists the segments.
func (s *Stores) mayDrop(first uint64) error {
	if s.options.DamagedSince == nil {
		return nil
	}
	if err := s.options.DamagedSince(first); err != nil {
		return fmt.Errorf("the Raft log must be shortened, but may have the last copy of events: %w", err)
	}
	return nil
}

// note records an intact entry. It advances f.applied to it if the state machine had applied a later entry, which implies
// that this one is committed.
func (f *found) note(entry *raft.Log) {
	if id := (EntryID{entry.Term, entry.Index}); f.end.Before(id) {
		f.end = id
	}
	if entry.Type == raft.LogConfiguration && entry.Index > f.snapshot.Index {
		f.servers = len(raft.DecodeConfiguration(entry.Data).Servers)
	}
	if entry.Index <= f.snapshot.Index || entry.Index >= max(f.durable, f.tail) {
		return
	}
	f.applied.Index, f.applied.Term = entry.Index, entry.Term
	if entry.Type == raft.LogConfiguration {
		f.applied.Configuration = raft.DecodeConfiguration(entry.Data)
		f.applied.ConfigurationIndex = entry.Index
	}
}

// install brings the state machine up to the newest snapshot, if it is behind. Raft is configured
// not to restore snapshots at its start, and would silently skip the gap.
func (f *found) install(sm StateMachine, snaps Snapshots) error {
	if f.snapshot.Index == 0 {
		return nil
	}
	commandIndex, err := snaps.CommandIndex(f.snapshot.ID)
	if err != nil {
		return fmt.Errorf("read snapshot %s: %w", f.snapshot.ID, err)
	}
	if f.durable >= commandIndex {
		return nil
	}

	_, source, err := snaps.Open(f.snapshot.ID)
	if err != nil {
		return fmt.Errorf("open snapshot %s: %w", f.snapshot.ID, err)
	}
	err = sm.Restore(source)
	if closeErr := source.Close(); closeErr != nil && !errors.Is(closeErr, fs.ErrClosed) && !errors.Is(closeErr, io.ErrClosedPipe) {
		err = errors.Join(err, closeErr)
	}
	if err != nil {
		return fmt.Errorf("install snapshot %s: %w", f.snapshot.ID, err)
	}

	f.durable, _ = sm.Durable()
	if f.durable < commandIndex {
		return mustRejoin(fileSnapshots,
			fmt.Sprintf("the state is still at index %d after installing snapshot %s of index %d", f.durable, f.snapshot.ID, commandIndex))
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
	reason := ""
	var entry raft.Log
	switch {
	case f.last < f.snapshot.Index:
		reason = "it ends before the snapshot"
	case f.first <= f.snapshot.Index:
		if err := s.Log.GetLog(f.snapshot.Index, &entry); err != nil {
			return err
		}
		if entry.Term != f.snapshot.Term {
			reason = "its term differs from the snapshot's"
		}
	}
	if reason == "" {
		return nil
	}

	if err := s.mayDrop(f.first); err != nil {
		return err
	}
	s.options.Logger.Warn("emptying raft's log", "reason", reason, "first", f.first, "last", f.last, "snapshot_index", f.snapshot.Index)
	if err := s.Cache.DeleteRange(f.first, f.last); err != nil {
		return err
	}
	s.Log.Sizes.reset()
	f.first, f.last = 0, 0
	return nil
}

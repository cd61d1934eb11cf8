package offline

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"path/filepath"

	"github.com/cockroachdb/pebble/v2"
	"github.com/google/uuid"
	"github.com/hashicorp/raft"
	raftwal "github.com/hashicorp/raft-wal"
	"github.com/hashicorp/raft-wal/metadb"

	"cairn/cluster/storage"
	"cairn/event"
	"cairn/fsm"
	"cairn/internal/boltmeta"
	eventlog "cairn/log"
	"cairn/snapshot"
	"cairn/snapshot/datadir"
)

// RaftFiles provides access to a stopped node's Raft log and current term.
type RaftFiles interface {
	FirstIndex() (uint64, error) // 0 if there is no entry
	LastIndex() (uint64, error)
	GetLog(index uint64, l *raft.Log) error
	Term() (uint64, error)
	SetTerm(term uint64) error // durable when it returns
	Close() error
}

// raftFiles implements RaftFiles for a data directory. It opens the Raft log read-only.
type raftFiles struct {
	*raftwal.WAL
	stableDB string
}

func openRaft(d *datadir.Dir) (RaftFiles, error) {
	for _, file := range []string{d.StableDB(), filepath.Join(d.WAL(), metadb.FileName)} {
		if _, err := boltmeta.Correct(file); err != nil {
			return nil, fmt.Errorf("check Raft's files: %w", err)
		}
	}
	log, err := openEntries(d.WAL())
	if err != nil {
		return nil, fmt.Errorf("open Raft's log %s: %w; %s", d.WAL(), err, doSalvage)
	}
	return raftFiles{log, d.StableDB()}, nil
}

func (f raftFiles) Term() (uint64, error)     { return datadir.Term(f.stableDB) }
func (f raftFiles) SetTerm(term uint64) error { return datadir.SetTerm(f.stableDB, term) }

// doSalvage is the remedy for a corrupt Raft log: the event log still has everything that the node applied. It includes
// --id because a node started with -id rejects another node's data.
const doSalvage = "the events that the node had applied can still be saved: 'cairn backup DIRECTORY --data DIR', then 'cairn restore DIRECTORY --data NEWDIR --id NODE', with the id that the node is started with"

func (r *Recovery) open(context.Context) (err error) {
	if r.current, err = snapshot.OpenImages(r.o.FS, r.dir.Log(), r.dir.Snapshots()); err != nil {
		return err
	}
	r.store, err = snapshot.NewStore(snapshot.StoreOptions{
		FS: r.o.FS, Dir: r.dir.Snapshots(), Images: r.current,
		VerifySegment: func(string) (string, error) { return "", errors.New("nothing is received here") },
	})
	if err != nil {
		return err
	}
	r.raft, err = r.o.Raft(r.dir)
	return err
}

// readRaft finds the latest Raft configuration, term and index.
func (r *Recovery) readRaft(context.Context) error {
	meta, _, err := r.store.Newest()
	if err != nil {
		return err
	}
	var members raft.Configuration
	if meta != nil {
		r.term, r.covered, members = meta.Term, meta.Index, meta.Configuration
	}
	r.last = r.covered
	err = r.entries(func(l *raft.Log) error {
		r.term, r.last = max(r.term, l.Term), l.Index
		if l.Type == raft.LogConfiguration {
			members = raft.DecodeConfiguration(l.Data)
		}
		return nil
	})
	if err != nil {
		return err
	}
	term, err := r.raft.Term()
	r.term = max(r.term, term)
	// The node sets its real address when it starts.
	r.own = raft.Server{ID: raft.ServerID(r.dir.Server()), Address: raft.ServerAddress(r.NodeID + ".invalid:0")}
	for _, s := range members.Servers {
		if s.ID == r.own.ID {
			r.own.Address, r.NonVoter = s.Address, s.Suffrage != raft.Voter
		} else {
			r.Others = append(r.Others, s)
		}
	}
	return err
}

// entries calls visit with all entries of Raft's log after the newest snapshot.
func (r *Recovery) entries(visit func(*raft.Log) error) error {
	first, err := r.raft.FirstIndex()
	last, err2 := r.raft.LastIndex()
	if err := errors.Join(err, err2); err != nil {
		return fmt.Errorf("read Raft's log: %w", err)
	}
	from := r.covered + 1
	if last >= from && first > from {
		return fmt.Errorf("entries are missing: Raft's log starts with %[2]d, but %[1]d is needed; %[3]s", from, first, doSalvage)
	}
	for i := from; i <= last; i++ {
		l := new(raft.Log)
		err := r.raft.GetLog(i, l)
		if err == nil && l.Index != i {
			err = fmt.Errorf("entry %d is in its place", l.Index)
		}
		if err == nil {
			err = r.o.VerifyEntry(l)
		}
		if err != nil {
			return fmt.Errorf("entry %d of Raft's log can't be read: %w; %s", i, err, doSalvage)
		}
		if err := visit(l); err != nil {
			return err
		}
	}
	return nil
}

// stage creates a staged copy of the log and state as of the node's latest savepoint. It hard-links immutable files and
// copies the rest.
func (r *Recovery) stage(context.Context) error {
	fs, logDir := r.o.FS, r.current.LogDir()
	index, position, err := r.savepoint()
	if err != nil {
		return err
	}
	log, err := eventlog.Open(eventlog.Options{FS: fs, Dir: logDir, Through: position})
	if err != nil {
		return err
	}
	defer log.Close()
	if log.TailIndex() > r.last {
		return fmt.Errorf("entries are missing: the event log has events of entry %d, but Raft's log ends with %d; %s", log.TailIndex(), r.last, doSalvage)
	}
	r.applied, r.Applied, r.last = max(index, log.TailIndex()), position, max(r.last, index)
	image, err := r.current.Stage()
	if err != nil {
		return err
	}
	r.staged = r.current.Staged(image)
	for _, s := range log.Sealed(position) {
		if err := snapshot.LinkOrCopy(fs, fs.PathJoin(logDir, s.Name), fs.PathJoin(r.staged.LogDir(), s.Name)); err != nil {
			return fmt.Errorf("link %s: %w", s.Name, err)
		}
	}
	active, size, err := log.ActiveAt(position)
	if err == nil && active != "" {
		err = snapshot.CopyPrefix(fs, fs.PathJoin(logDir, active), fs.PathJoin(r.staged.LogDir(), active), size)
	}
	if err == nil {
		err = eventlog.CarryTorn(fs, logDir, r.staged.LogDir())
	}
	if err != nil {
		return err
	}
	return r.current.StageState(image)
}

// savepoint returns the Raft index and position stored in the node's state. It fails if the state is behind the
// SAVEPOINT file or the newest snapshot.
func (r *Recovery) savepoint() (index, position uint64, err error) {
	noted, _, err := savepoint(r.o.FS, r.dir, r.current)
	_, newest, err2 := r.store.Newest()
	if err := errors.Join(err, err2); err != nil {
		return 0, 0, err
	}
	if newest != nil {
		noted = max(noted, newest.Index)
	}
	state, err := fsm.OpenState(r.o.FS, r.current.StateDir())
	if errors.Is(err, pebble.ErrDBDoesNotExist) && noted == 0 {
		return 0, 0, nil // the node has never started
	}
	if err != nil {
		return 0, 0, fmt.Errorf("%w; rebuild it from the log with 'cairn rebuild'", err)
	}
	if index, position = state.Savepoint(); index < noted {
		err = fmt.Errorf("%s: part of the state was lost; rebuild it from the log with 'cairn rebuild'", r.current.StateDir())
	}
	return index, position, errors.Join(err, state.Close())
}

// replay applies the entries after the savepoint: first those that the node had applied, then those
// that it did not know to be committed. The latter may have been committed and acknowledged.
func (r *Recovery) replay(ctx context.Context) error {
	if err := r.openMachine(); err != nil {
		return err
	}
	err := r.entries(func(l *raft.Log) error {
		if _, failed := r.machine.Apply(l).(error); failed {
			return <-r.failed
		}
		if l.Index <= r.applied {
			_, r.Applied = r.machine.Applied()
		}
		if l.Index%256 == 0 {
			r.o.Progress(Progress{Stage: "applying Raft's log", Done: l.Index - r.covered, Total: r.last - r.covered, Unit: "entries"})
		}
		return ctx.Err()
	})
	if err != nil {
		return err
	}
	r.LogID = r.machine.LogID()
	if err := r.findLast(); err != nil {
		return err
	}
	r.NodeTime = r.LastTime
	if len(r.Others) == 0 {
		// Rewriting the term replaces a corrupt bbolt meta page, so that the node can start. That may lose a vote, which is safe without peers.
		if err := errors.Join(r.raft.SetTerm(r.term), r.acceptLoss()); err != nil {
			return err
		}
		return &AloneError{r.NodeID, r.LogID}
	}
	return r.checkSpace()
}

// acceptLoss deletes the record of the Raft entries that the node acknowledged, so that a sole member can start without them.
func (r *Recovery) acceptLoss() error {
	return errors.Join(r.o.FS.RemoveAll(r.dir.Path("raft", storage.AcknowledgedFile)), snapshot.SyncDir(r.o.FS, r.dir.Path("raft")))
}

// openMachine opens a state machine on the staged copy.
func (r *Recovery) openMachine() (err error) {
	r.machine, err = fsm.Open(fsm.Options{
		FS: r.o.FS, Images: r.staged, Logger: slog.New(slog.DiscardHandler), OnFatal: func(err error) { r.failed <- err },
	})
	if err != nil {
		return err
	}
	return r.machine.Cut()
}

// findLast records the position and time of the last event. It rejects a node that has no events or was removed from
// the cluster.
func (r *Recovery) findLast() error {
	_, r.Position = r.machine.Applied()
	switch {
	case r.Position == 0:
		return errors.New("this node has no events: there is nothing to recover")
	case r.machine.Removed(r.dir.Server()):
		return fmt.Errorf("node %s was removed from the cluster permanently; %s", r.NodeID, doSalvage)
	}
	v := r.machine.View(0)
	defer v.Close()
	e, err := v.Event(r.Position)
	r.LastTime = event.FormatTime(e.Time)
	return err
}

// copies reports whether the segments must be rewritten with the new log ID, because releases of this cluster version
// require the same ID in all segments.
func (r *Recovery) copies() bool { return r.machine.ClusterVersion() < event.ClusterVersionRecovery }

// checkSpace checks that there is disk space to rewrite the segments, if that is required.
func (r *Recovery) checkSpace() error {
	if !r.copies() {
		return nil
	}
	files, err := r.machine.Storage().LogFiles()
	needed := files.ActiveSize
	for _, s := range files.Sealed {
		needed += s.Size
	}
	return errors.Join(err, snapshot.CheckSpace(r.o.FS, r.staged.LogDir(), needed))
}

// relabel replaces each sealed segment by a copy with the new log's id.
func (r *Recovery) relabel(ctx context.Context, logID string) error {
	fs, dir := r.o.FS, r.staged.LogDir()
	log, err := eventlog.Open(eventlog.Options{FS: fs, Dir: dir, Through: r.Position + 1})
	if err != nil {
		return err
	}
	sealed := log.Sealed(r.Position + 1)
	if err := log.Close(); err != nil {
		return err
	}
	for _, s := range sealed {
		if err := ctx.Err(); err != nil {
			return err
		}
		path := fs.PathJoin(dir, s.Name)
		if err := eventlog.Relabel(fs, path, path+".tmp", eventlog.LogID(uuid.MustParse(logID))); err != nil {
			return err
		}
		if err := fs.Rename(path+".tmp", path); err != nil {
			return fmt.Errorf("put %s in place: %w", s.Name, err)
		}
		r.o.Progress(Progress{Stage: "copying segments", Done: s.Last, Total: r.Position, Unit: "events"})
	}
	return nil
}

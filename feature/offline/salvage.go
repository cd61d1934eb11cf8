package offline

import (
	"context"
	"errors"
	"log/slog"
	"os"
	"slices"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/hashicorp/raft"

	"cairn/cluster/storage"
	"cairn/fsm"
	eventlog "cairn/log"
	"cairn/snapshot"
)

// salvage reads as much of a stopped node's log as its files allow. It never changes them.
//
//	  intact frames          replayed          gap       remnants        open gap
//	+------------------+------------------+ - - - - - +------------+ - - - - - - - -
//	| from segments    | from Raft's log  |   lost    | of segments|  may be lost
//	+------------------+------------------+ - - - - - +------------+ - - - - - - - -
//	1                              Extent.Position
//
// The first two parts form a valid log, which can be recovered or backed up. Remnants can only be exported, because a log has
// no gaps. All files except the segments are hints: they save work, add entries, or reveal that something is missing.
type salvage struct {
	*inspected
	progress func(Progress)

	found       snapshot.Found
	raft        RaftRemains
	intact      *eventlog.Intact
	ownIntact   uint64       // the position up to which the frames are intact without an archive
	checkpoints []checkpoint // from SAVEPOINT, the snapshot and the state
	durable     checkpoint   // the newest of checkpoints
	state       *checkpoint  // the state's savepoint; nil if the state is unusable
	damaged     bool         // a file other than Raft's needs repair
}

// Extent describes the valid log that was salvaged from a node, and what it lacks.
type Extent struct {
	Position uint64 `json:"position"`  // of the last event, including those that were only in the Raft log
	Applied  uint64 `json:"committed"` // last position known to be committed
	// Term and Index identify the last Raft entry of the valid log.
	Term  uint64 `json:"term"`
	Index uint64 `json:"index"`
	Loss
}

// LastEntry returns the newest Raft entry that the node is known to have had, which damage may have cut off from the valid log.
// Of several nodes, the one with the highest term, and then the highest index, had every acknowledged event that the others have.
func (x *Extent) LastEntry() storage.EntryID {
	return newest(storage.EntryID{Term: x.Term, Index: x.Index}, storage.EntryID{Term: x.KnownTerm, Index: x.KnownIndex})
}

// newest returns the most up to date of the entries.
func newest(entries ...storage.EntryID) (last storage.EntryID) {
	for _, e := range entries {
		if last.Before(e) {
			last = e
		}
	}
	return last
}

// newSalvage reads the hints and verifies the segments.
func newSalvage(ctx context.Context, in *inspected, files RaftFiles, progress func(Progress)) (s *salvage, err error) {
	s = &salvage{inspected: in, progress: progress, damaged: in.dir.Server() == ""}
	if s.found, err = snapshot.InspectDamaged(s.fs, s.dir.Log(), s.dir.Snapshots()); err != nil {
		return nil, err
	}
	if s.raft, err = files.Read(); err != nil {
		return nil, err
	}
	s.readCheckpoints()
	if err := s.findIntact(ctx, Archived{}); err != nil {
		return nil, err
	}
	s.ownIntact = s.intact.Last.Last
	strict, err := snapshot.Inspect(s.fs, s.dir.Log(), s.dir.Snapshots())
	s.damaged = s.damaged || err != nil || strict.Image != s.found.Image || s.intact.Pristine < s.durable.position

	end := s.raftEnd()
	if end.Index < s.applied() {
		s.raft.LogDamaged, s.raft.EndUnknown = true, true
	}
	covered := s.found.Meta.Index
	if end.Before(s.raft.Acknowledged) || covered+uint64(len(s.entriesAfter(covered, 0))) < end.Index {
		s.raft.LogDamaged = true
	}
	return s, nil
}

// members returns the servers of the latest readable Raft configuration, if there is one.
func (s *salvage) members() []raft.Server {
	for _, l := range slices.Backward(s.raft.Entries) {
		if l.Type == raft.LogConfiguration && l.Index > s.found.Meta.Index {
			return raft.DecodeConfiguration(l.Data).Servers
		}
	}
	return s.found.Meta.Configuration.Clone().Servers
}

// alone reports whether an intact Raft log shows that the node is the only member of its cluster.
func (s *salvage) alone() bool {
	members := s.members()
	return !s.raft.LogDamaged && len(members) == 1 && string(members[0].ID) == s.dir.Server()
}

func (s *salvage) readCheckpoints() {
	note := func(c checkpoint) {
		s.checkpoints = append(s.checkpoints, c)
		if c.index > s.durable.index {
			s.durable = c
		}
	}
	index, position, err := snapshot.ReadSavepoint(s.fs, s.found.Image)
	s.damaged = s.damaged || err != nil && !errors.Is(err, os.ErrNotExist)
	note(checkpoint{index, position})
	if m := s.found.Manifest; m != nil {
		note(checkpoint{s.found.Meta.Index, m.Position})
	}
	if c, ok := stateCheckpoint(s.fs, s.found.StateDir); ok && c.position >= s.durable.position {
		note(c)
		s.state = &c
	}
}

// findIntact verifies the segments. Those of spare, which may be empty, replace damaged ones.
func (s *salvage) findIntact(ctx context.Context, spare Archived) (err error) {
	s.intact, err = eventlog.FindIntact(eventlog.IntactOptions{
		FS: s.fs, Dir: s.found.LogDir, SpareFS: spare.FS, SpareDir: spare.Dir,
		Progress: func(position uint64) error {
			s.progress(Progress{Stage: "verifying segments", Done: position, Total: max(position, s.durable.position), Unit: "events"})
			return ctx.Err()
		},
	})
	return err
}

// applied returns the index of the last entry that the node is known to have applied, which was therefore committed.
func (s *salvage) applied() uint64 { return max(s.durable.index, s.intact.Last.Index) }

// raftEnd returns the more up to date of the last readable entry and the snapshot.
func (s *salvage) raftEnd() storage.EntryID {
	end := storage.EntryID{Term: s.found.Meta.Term, Index: s.found.Meta.Index}
	if n := len(s.raft.Entries); n > 0 && end.Before(idOf(s.raft.Entries[n-1])) {
		end = idOf(s.raft.Entries[n-1])
	}
	return end
}

func idOf(l *raft.Log) storage.EntryID { return storage.EntryID{Term: l.Term, Index: l.Index} }
func isCommand(l *raft.Log) bool       { return l.Type == raft.LogCommand }

// entriesAfter returns the consecutive entries after an index. Those of an earlier term than the given one were replaced.
func (s *salvage) entriesAfter(index, term uint64) (run []*raft.Log) {
	for _, l := range s.raft.Entries {
		if l.Index == index+1 && l.Term >= term {
			run = append(run, l)
			index = l.Index
		}
	}
	return run
}

// continuation is how Raft's log continues after a frame.
type continuation struct {
	start    storage.EntryID // the last entry that is known to have added no later events
	entries  []*raft.Log     // the consecutive entries after start
	end      storage.EntryID
	complete bool // nothing suggests that the node had entries after end
}

func (s *salvage) after(frame eventlog.Frame) continuation {
	start := storage.EntryID{Term: frame.Term, Index: frame.Index}
	for _, c := range s.checkpoints {
		if c.position == frame.Last {
			start.Index = max(start.Index, c.index)
		}
	}
	if s.found.Meta.Index <= start.Index {
		start.Term = max(start.Term, s.found.Meta.Term)
	} else { // a restore keeps the terms of old frames, but begins again with term 1
		start.Term = min(start.Term, s.found.Meta.Term)
	}
	for _, l := range s.raft.Entries {
		if l.Index == start.Index {
			start.Term = max(start.Term, l.Term)
		}
	}
	c := continuation{start: start, entries: s.entriesAfter(start.Index, start.Term), end: start}
	if n := len(c.entries); n > 0 {
		c.end = idOf(c.entries[n-1])
	}
	c.complete = !s.raft.EndUnknown && !c.end.Before(s.raft.Acknowledged) && !c.end.Before(s.raftEnd())
	return c
}

// extent returns the Extent of the intact frames alone, if they include the entries up to last.
func (s *salvage) extent(last storage.EntryID) Extent {
	return Extent{Position: s.intact.Last.Last, Applied: s.intact.Last.Last, Term: last.Term, Index: last.Index}
}

// copyLog fills the directory dir with the intact frames.
func (s *salvage) copyLog(fs vfs.FS, dir string) error {
	if err := errors.Join(fs.RemoveAll(dir), snapshot.MakeDir(fs, dir, 0o700)); err != nil {
		return err
	}
	if err := s.intact.CopyTo(fs, dir, snapshot.LinkOrCopy); err != nil {
		return err
	}
	if err := eventlog.ResetWipeProgress(fs, s.found.LogDir, dir); !eventlog.Lost(err) {
		return err
	}
	return nil // the frames were verified without the corrupt list of torn payloads
}

// errReplayDiffers means that a replay or an archive has produced other events than the node's own.
var errReplayDiffers = errors.New("the reconstructed events differ from those that remain in the node's damaged segments")

// build writes the valid log and its state into the current image of to, replacing its contents.
func (s *salvage) build(ctx context.Context, fs vfs.FS, to *snapshot.Images) (Extent, error) {
	next := s.after(s.intact.Last)
	x, err := s.buildWith(ctx, fs, to, next)
	if errors.Is(err, fsm.ErrOverwritten) || errors.Is(err, errReplayDiffers) {
		// The outcomes of these entries depended on payloads that were erased since.
		return s.buildWith(ctx, fs, to, continuation{start: next.start, end: next.start})
	}
	return x, err
}

func (s *salvage) buildWith(ctx context.Context, fs vfs.FS, to *snapshot.Images, next continuation) (Extent, error) {
	x := s.extent(next.end)
	if err := errors.Join(fs.RemoveAll(to.Dir()), s.copyLog(fs, to.LogDir())); err != nil {
		return x, err
	}
	entries, err := s.buildState(ctx, fs, to, next)
	if err != nil {
		return x, err
	}
	m, err := openMachine(fs, to)
	if err != nil {
		return x, err
	}
	for i, l := range entries {
		if _, failed := m.Apply(l).(error); failed || ctx.Err() != nil {
			break
		}
		if l.Index <= s.applied() {
			_, x.Applied = m.Applied()
		}
		if i%256 == 0 {
			s.progress(Progress{Stage: "applying Raft's log", Done: uint64(i), Total: uint64(len(entries)), Unit: "entries"})
		}
	}
	_, x.Position = m.Applied()
	if err := errors.Join(m.close(), ctx.Err()); err != nil {
		return x, err
	}
	x.Loss, err = s.assess(ctx, fs, to.LogDir(), x)
	return x, err
}

// buildState writes a state for the intact frames, and returns the entries that remain to be applied to it.
func (s *salvage) buildState(ctx context.Context, fs vfs.FS, to *snapshot.Images, next continuation) ([]*raft.Log, error) {
	// Projection rows can be ahead of the state's savepoint, so after a loss they may include lost events.
	if next.complete && s.stateMatches(ctx, to.LogDir()) {
		if err := snapshot.CloneState(fs, s.found.StateDir, to.StateDir()); err != nil {
			return nil, err
		}
		if all := s.entriesAfter(s.state.index, 0); s.state.index+uint64(len(all)) == next.end.Index {
			return all, nil // this is what a restart does
		}
	} else if s.durable.index > 0 {
		s.damaged = true
	}
	last := s.intact.Last.Last
	if last == 0 {
		return next.entries, nil
	}
	_, err := fsm.Fold(ctx, fsm.FoldOptions{
		FS: fs, LogDir: to.LogDir(), StateDir: to.StateDir(), Index: next.start.Index, Position: last,
		Agreed: slices.ContainsFunc(next.entries, isCommand),
		Progress: func(position uint64) {
			s.progress(Progress{Stage: "rebuilding the state", Done: position, Total: last, Unit: "events"})
		},
	})
	return next.entries, err
}

// stateMatches reports whether the node's state is intact, and matches the log in logDir.
func (s *salvage) stateMatches(ctx context.Context, logDir string) bool {
	if s.state == nil || s.state.position > s.intact.Last.Last {
		return false
	}
	state, err := fsm.OpenState(s.fs, s.found.StateDir)
	if err != nil {
		return false
	}
	differences, err := state.Compare(ctx, logDir, func(string, uint64, uint64) { s.progress(Progress{Stage: "verifying the state"}) })
	return errors.Join(err, state.Close()) == nil && len(differences) == 0
}

// machine is a state machine without Raft.
type machine struct {
	*fsm.Machine
	failed chan error // receives the reason if the machine stops
}

func openMachine(fs vfs.FS, images *snapshot.Images) (*machine, error) {
	failed := make(chan error, 1)
	opened, err := fsm.Open(fsm.Options{
		FS:      fs,
		Images:  images,
		Logger:  slog.New(slog.DiscardHandler),
		OnFatal: func(err error) { failed <- err },
	})
	if err != nil {
		return nil, err
	}
	m := &machine{opened, failed}
	if err := m.Cut(); err != nil {
		return nil, errors.Join(err, m.close())
	}
	return m, nil
}

// close makes the state durable, or returns why the machine has stopped.
func (m *machine) close() error {
	stopped := m.Err()
	err := m.Close()
	select {
	case stopped = <-m.failed:
	default:
	}
	return errors.Join(stopped, err)
}

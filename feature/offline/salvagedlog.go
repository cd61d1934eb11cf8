package offline

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"os"
	"slices"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/google/uuid"

	"cairn/event"
	"cairn/fsm/access"
	eventlog "cairn/log"
	"cairn/snapshot"
)

// Salvaged is everything that can be read of a stopped node's log. Only one goroutine may use it at a time.
type Salvaged struct {
	Extent
	Valid *Log   // the events up to Position; closed by Close
	LogID string // "" if no intact file has it
	Alone bool   // the node is the only member of its cluster, so a restart commits the events after Applied
	// ReplayErr is why the Raft log could not be applied, or nil. Its events are then reported as a gap.
	ReplayErr error

	salvage *salvage
	scratch *scratchFS
}

// Salvage reads a stopped node's log, however damaged its directory is, and adds the events that are only in its Raft log.
// The directory may be read-only. If entries must be applied or segments corrected, Salvage does that in a temporary directory.
// The node can't start until Close. progress may be nil.
func Salvage(ctx context.Context, fs vfs.FS, dir string, progress func(Progress)) (*Salvaged, error) {
	if progress == nil {
		progress = func(Progress) {}
	}
	in, err := inspect(fs, dir)
	if err != nil {
		return nil, err
	}

	s, err := newSalvage(ctx, in, raftFiles{in.fs, in.dir}, progress)
	if err != nil {
		return nil, errors.Join(err, in.dir.Close())
	}
	l := &Salvaged{Valid: &Log{fs: in.fs, dir: in.dir, segments: s.found.LogDir}, Alone: s.alone(), salvage: s, scratch: newScratchFS(s.fs)}
	if err := l.open(ctx); err != nil {
		return nil, errors.Join(err, l.Close())
	}
	return l, nil
}

func (l *Salvaged) open(ctx context.Context) (err error) {
	s := l.salvage
	valid := l.Valid
	next := s.after(s.intact.Last)
	l.Extent = s.extent(next.end)
	replays := slices.ContainsFunc(next.entries, isCommand)
	pristine := l.Position > 0 && s.intact.Pristine == l.Position
	inPlace := pristine && !replays

	if inPlace {
		l.Loss, err = s.assess(ctx, s.fs, valid.segments, l.Extent)
	}
	if !inPlace || eventlog.Lost(err) {
		err = l.buildScratch(ctx, replays)
		if err != nil {
			err = fmt.Errorf("assemble the log in %s (set TMPDIR to use another directory): %w", os.TempDir(), err)
		}
	}
	replayFailed := replays && err != nil && ctx.Err() == nil
	if replayFailed && pristine {
		err = l.skipReplay(ctx, next, err)
	}
	if err != nil {
		return err
	}

	valid.log, err = eventlog.Open(eventlog.Options{FS: valid.fs, Dir: valid.segments, Through: l.Position})
	if err != nil {
		return err
	}
	if id, _, ok := valid.log.Identity(); ok {
		l.LogID = uuid.UUID(id).String()
	}
	if l.Incomplete() {
		l.LogID = cmp.Or(s.logID(), l.LogID)
	}
	return valid.hide(l.erased)
}

// skipReplay falls back to the node's own segments, without the entries of next.
func (l *Salvaged) skipReplay(ctx context.Context, next continuation, cause error) (err error) {
	s := l.salvage
	l.ReplayErr = cause
	l.Extent = s.extent(next.start)
	l.Valid.segments = s.found.LogDir
	l.Loss, err = s.assess(ctx, s.fs, l.Valid.segments, l.Extent)
	if err != nil {
		return errors.Join(cause, err)
	}
	return l.scratch.Close() // it may have filled the disk
}

// buildScratch assembles the valid log in a temporary directory. It needs a state only if it replays entries.
func (l *Salvaged) buildScratch(ctx context.Context, replays bool) error {
	s := l.salvage
	fs := eventlog.Unpacked(l.scratch)
	dir := l.scratch.dir
	if err := fs.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	s.progress(Progress{Stage: "assembling the log", Scratch: dir})

	if err := snapshot.CreateImages(fs, dir); err != nil {
		return err
	}
	images, err := snapshot.OpenImages(fs, dir, fs.PathJoin(dir, "snapshots"))
	if err != nil {
		return err
	}
	l.Valid.segments = images.LogDir()

	if replays {
		l.Extent, err = s.build(ctx, fs, images)
		return err
	}
	if err := s.copyLog(fs, images.LogDir()); err != nil {
		return err
	}
	l.Loss, err = s.assess(ctx, fs, images.LogDir(), l.Extent)
	return err
}

// Events returns the matching events of the valid log and the remnants as stored, in order, without deleted ones.
func (l *Salvaged) Events(filter event.Filter) iter.Seq2[event.Event, error] {
	return func(yield func(event.Event, error) bool) {
		names := access.NewRegistry()
		err := l.each(func(e event.Event) error {
			if e.Stream == event.StreamAccess {
				_ = names.Apply(&e) // on error, the token's name is omitted, so that the events can still be rescued
			}
			e.By = names.Name(e.ByNumber)
			deleted := l.Valid.deleted.Deleted(e.Position) || l.deleted.Has(e.Position)
			if filter.Matches(&e) && !deleted && !yield(e, nil) {
				return errEnough
			}
			return nil
		})
		if err != nil && !errors.Is(err, errEnough) {
			yield(event.Event{}, err)
		}
	}
}

func (l *Salvaged) each(visit func(event.Event) error) error {
	scan := l.Valid.Scan()
	defer scan.Close()
	for scan.Next() {
		if err := visit(*scan.Event()); err != nil {
			return err
		}
	}
	if err := scan.Err(); err != nil || l.Remnants == 0 {
		return err
	}
	return eventlog.Remnants(l.salvage.fs, l.salvage.found.LogDir, l.Position, l.erased.Has, func(r *eventlog.Remnant) error {
		return visit(r.Event)
	})
}

// UndecidedEvents returns the events that Undecided counts. They have no positions, versions or times.
func (l *Salvaged) UndecidedEvents() []event.Event { return l.undecided }

// Close removes the temporary files and releases the directory, so that the node can start.
func (l *Salvaged) Close() (err error) {
	if l.Valid.log != nil {
		err = l.Valid.log.Close()
	}
	return errors.Join(err, l.scratch.Close(), l.salvage.dir.Close())
}

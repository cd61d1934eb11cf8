package offline

import (
	"cmp"
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"os"
	"slices"

	"github.com/cockroachdb/pebble/v2/vfs"

	"cairn/fsm"
	eventlog "cairn/log"
	"cairn/snapshot"
)

// Archived is a copy of the log outside of its nodes, such as an archive.
type Archived struct {
	FS       vfs.FS
	Dir      string             // directory that contains the segments
	Segments []snapshot.Segment // from position 1 on, without gaps; at least one
}

// PartedError means that a node and an archive have divergent histories under the same log ID.
type PartedError struct {
	Common  uint64 // last position at which both have the same event
	Several bool   // several archives extend the node's log in different ways
}

func (e *PartedError) Error() string {
	return fmt.Sprintf("this node and the archive have different events after position %d", e.Common)
}

// Extend adds the committed events that the log's archives have and the node lacks. There are several archives if a
// cloned machine used the same location; Extend uses those that match the node's events. It returns a *PartedError if
// none matches, or if several extend the log differently. If an archive is corrupt, Extend adds the events before the
// corruption and returns an *eventlog.CorruptError. After any other error, only Close may be called.
//
// A single archive also replaces the node's damaged sealed segments.
func (r *Recovery) Extend(ctx context.Context, archives ...Archived) error {
	if r.Incomplete() && len(archives) == 1 {
		if err := r.replaceDamaged(ctx, archives[0]); err != nil {
			return err
		}
	}
	applied, fits := r.Applied, false
	var other *PartedError // error from the first archive with a divergent history
	var damage *eventlog.CorruptError
	for _, a := range archives {
		err := r.extend(ctx, a)
		parted, differs := errors.AsType[*PartedError](err)
		found, damaged := errors.AsType[*eventlog.CorruptError](err)
		switch {
		case differs && parted.Common >= applied && len(archives) > 1:
			parted.Several = true
			return parted
		case differs:
			other = cmp.Or(other, parted)
		case err != nil && !damaged:
			return err
		default:
			damage, fits = cmp.Or(damage, found), true
		}
	}
	switch {
	case !fits && other != nil:
		return other
	case damage != nil:
		return damage
	}
	return nil
}

// replaceDamaged salvages the log again, with the archive's segments in place of damaged ones.
func (r *Recovery) replaceDamaged(ctx context.Context, a Archived) error {
	if m := r.salvage.found.Manifest; m != nil {
		for i, s := range a.Segments[:min(len(a.Segments), len(m.Segments))] {
			if s.Hash != "" && s.Hash != m.Segments[i].Hash {
				return nil // the archive has another history
			}
		}
	}
	own := r.salvage.intact
	if err := r.salvage.findIntact(ctx, a); err != nil {
		return err
	}
	if r.salvage.intact.Last.Last <= r.Position {
		r.salvage.intact = own
		return nil
	}
	if err := r.closeMachine(); err != nil {
		return err
	}
	if _, err := r.compare(ctx, a); err != nil { // reported as a failure, because the machine is closed
		return fmt.Errorf("the archive cannot replace the damaged segments: %v", err)
	}
	return r.build(ctx)
}

// extend adds the events of one archive. After a *PartedError another one can be tried.
func (r *Recovery) extend(ctx context.Context, a Archived) error {
	if err := r.closeMachine(); err != nil {
		return err
	}
	certain := uint64(0) // last position known to be committed, because the archive has it
	common, err := r.compare(ctx, a)
	if _, parted := errors.AsType[*PartedError](err); parted {
		if oerr := r.openMachine(); oerr != nil {
			return oerr
		}
		return err
	}
	if err == nil {
		certain, err = r.copyArchived(ctx, a, common)
	}
	damage, damaged := errors.AsType[*eventlog.CorruptError](err)
	if err != nil && !damaged {
		return err
	}
	if certain > r.Position {
		r.Archived += certain - r.Position
		if err := r.foldArchived(ctx, certain); err != nil {
			return err
		}
	}
	r.Applied = max(r.Applied, certain)
	if err := r.openMachine(); err != nil {
		return err
	}
	if err := errors.Join(r.findLast(), r.checkSpace()); err != nil {
		return err
	}
	if r.Incomplete() {
		if r.Loss, err = r.salvage.assess(ctx, r.o.FS, r.staged.LogDir(), r.Extent); err != nil {
			return err
		}
	}
	if damaged {
		return damage
	}
	return nil
}

// compare checks that the node and the archive agree on all positions that both have, and returns the last such
// position. An event depends on its entry's Raft index and term, so one match implies that all earlier events match.
// Earlier segments are read only after a mismatch, to find where the logs diverged.
func (r *Recovery) compare(ctx context.Context, a Archived) (common uint64, err error) {
	own, err := eventlog.Open(eventlog.Options{FS: r.o.FS, Dir: r.staged.LogDir(), Through: r.Position})
	if err != nil {
		return 0, err
	}
	defer own.Close()
	hashes := map[string]string{}
	for _, s := range own.Sealed(r.Position) {
		hashes[s.Name] = hex.EncodeToString(s.Hash[:])
	}
	until := min(r.Position, a.Segments[len(a.Segments)-1].Last)
	r.o.Progress(Progress{Stage: "comparing with the archive"})
	for _, s := range slices.Backward(a.Segments) {
		if s.Base > until {
			continue
		}
		common = min(until, s.Last)
		if hash, sealed := hashes[s.Name]; !sealed || hash != s.Hash {
			err = compareSegment(ctx, own, a, s, common)
		} else {
			err = nil
		}
		parted, ok := errors.AsType[*PartedError](err)
		if ok && parted.Common < s.Base {
			continue
		}
		if err == nil && common < until {
			err = &PartedError{Common: common}
		}
		return common, err
	}
	return 0, &PartedError{}
}

// errEnough stops eventlog.Dump or eventlog.Remnants early.
var errEnough = errors.New("enough was read")

const missing = "it is missing" // reason reported for a missing archive segment

// compareSegment compares the events of a segment up to a position.
func compareSegment(ctx context.Context, own *eventlog.Log, a Archived, s snapshot.Segment, until uint64) error {
	common := s.Base - 1
	var damage error
	err := eventlog.Dump(a.FS, a.FS.PathJoin(a.Dir, s.Name), func(p eventlog.Piece) error {
		damage = cmp.Or(damage, p.Damage)
		if p.Record == nil {
			return ctx.Err()
		}
		leaf, err := own.Leaf(p.Record.Event.Position)
		if err != nil {
			return err
		}
		if leaf != eventlog.Leaf(p.Record.Header) {
			return &PartedError{Common: common}
		}
		if common = p.Record.Event.Position; common == until {
			return errEnough
		}
		return nil
	})
	switch {
	case errors.Is(err, os.ErrNotExist):
		return &eventlog.CorruptError{File: a.FS.PathJoin(a.Dir, s.Name), Reason: missing}
	case errors.Is(err, errEnough):
		return nil
	case err != nil || damage != nil:
		return cmp.Or(err, damage)
	}
	return &eventlog.CorruptError{File: a.FS.PathJoin(a.Dir, s.Name), Reason: fmt.Sprintf("it ends before position %d", until)}
}

// copyArchived copies archived segments into the staged log if the archive is ahead, replacing the node's last segment.
// It returns the archive's last position or, on corruption, the last intact one.
func (r *Recovery) copyArchived(ctx context.Context, a Archived, common uint64) (position uint64, err error) {
	fs := r.o.FS
	dir := r.staged.LogDir()
	position = common
	incoming := fs.PathJoin(r.staged.Dir(), "incoming")
	if a.Segments[len(a.Segments)-1].Last <= r.Position {
		return common, nil
	}
	needed, total := int64(0), a.Segments[len(a.Segments)-1].Last
	for _, s := range a.Segments {
		if s.Last >= r.Position {
			needed += s.Size
		}
	}
	if err := snapshot.CheckSpace(fs, dir, needed); err != nil {
		return 0, err
	}
	// The archive may still contain erased payloads. The recovered log is not marked as free of them, so the node removes them after its
	// next startup.
	if err := snapshot.MakeDir(fs, incoming, 0o700); err != nil {
		return 0, err
	}
	defer func() { err = errors.Join(err, fs.RemoveAll(incoming), snapshot.SyncDir(fs, dir)) }()
	for _, s := range a.Segments {
		if s.Last < r.Position {
			continue
		}
		if err := ctx.Err(); err != nil {
			return 0, err
		}
		r.o.Progress(Progress{Stage: "copying events from the archive", Done: position, Total: total, Unit: "events"})
		last, err := r.copySegment(a, s, incoming, position)
		position = max(position, last)
		if err != nil {
			return position, err
		}
	}
	return position, nil
}

// copySegment copies an archived segment into the staged log. If it is corrupt, its intact prefix is copied, provided
// that this extends beyond position.
func (r *Recovery) copySegment(a Archived, s snapshot.Segment, dir string, position uint64) (last uint64, err error) {
	fs := r.o.FS
	from := a.FS.PathJoin(a.Dir, s.Name)
	incoming := r.o.FS.PathJoin(dir, s.Name)
	err = snapshot.CopyIn(a.FS, from, fs, incoming, s.Size)
	if errors.Is(err, os.ErrNotExist) {
		return 0, &eventlog.CorruptError{File: from, Reason: missing}
	}
	if err != nil {
		return 0, err
	}
	whole, damage := eventlog.PrefixTo(fs, incoming, s.Last)
	if found, ok := errors.AsType[*eventlog.CorruptError](damage); ok {
		found.File = from
		if whole.Last <= position {
			return 0, damage
		}
		if err := snapshot.CopyPrefix(fs, incoming, incoming+".cut", whole.Size); err != nil {
			return 0, err
		}
		incoming += ".cut"
	} else if damage != nil {
		return 0, damage
	}
	if err := fs.Rename(incoming, fs.PathJoin(r.staged.LogDir(), s.Name)); err != nil {
		return 0, fmt.Errorf("put %s in place: %w", s.Name, err)
	}
	return whole.Last, damage
}

// foldArchived applies the staged log's events up to position to the staged state.
func (r *Recovery) foldArchived(ctx context.Context, position uint64) error {
	fs := r.o.FS
	logDir := r.staged.LogDir()
	stateDir := r.staged.StateDir()
	log, err := eventlog.Open(eventlog.Options{FS: fs, Dir: logDir, Through: position})
	if err != nil {
		return err
	}
	var first, last eventlog.Frame // first and last frames copied from the archive
	s := log.ScanFrames(r.Position + 1)
	for s.Next() {
		last = s.Frame()
		if first.Index == 0 {
			first = last
		}
	}
	err = s.Err()
	s.Close()
	if err = errors.Join(err, log.Close()); err != nil {
		return err
	}
	if first.Index <= r.last {
		// After its last event, the node has Raft entries that were never committed. The state includes them, so
		// rebuild it from scratch.
		if err := fs.RemoveAll(stateDir); err != nil {
			return err
		}
	}
	r.Index, r.Term = last.Index, last.Term
	r.last, r.term = max(r.last, last.Index), max(r.term, last.Term)
	_, err = fsm.Fold(ctx, fsm.FoldOptions{
		FS:       fs,
		LogDir:   logDir,
		StateDir: stateDir,
		Index:    r.last,
		Position: position,
		Progress: func(done uint64) {
			r.o.Progress(Progress{Stage: "adding events of the archive", Done: done, Total: position, Unit: "events"})
		},
	})
	if err != nil {
		return err
	}
	return snapshot.WriteSavepoint(fs, r.staged.Dir(), r.last, position)
}

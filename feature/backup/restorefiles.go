package backup

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"slices"

	"github.com/hashicorp/raft"

	"cairn/event"
	"cairn/feature/archive"
	"cairn/fsm"
	eventlog "cairn/log"
	"cairn/snapshot"
	"cairn/snapshot/datadir"
)

// When possible, a restore copies the segment files unchanged and only appends the event that starts the new log, as
// 'cairn recover' does. The files may still contain erased or deleted data. The log records those removals, so the node
// never serves the data, and removes it after startup.

// errCopyEvents means that the segment files cannot be used unchanged, so the restore must rewrite the events.
var errCopyEvents = errors.New("the events must be copied one by one")

// mustCopyEvents reports whether err calls for falling back to rewriting the events. That path reports any corruption.
func mustCopyEvents(err error) bool {
	return errors.As(err, new(*eventlog.CorruptError)) || isAny(err, os.ErrNotExist, errCopyEvents, fsm.ErrOverwritten)
}

func isAny(err error, targets ...error) bool {
	return slices.ContainsFunc(targets, func(target error) bool { return errors.Is(err, target) })
}

// keepsFiles reports whether the restore may try to use the segment files unchanged.
func (r *restore) keepsFiles() bool {
	from, archived := r.FromFS.(*archive.Dir)
	return len(r.Erasures) == 0 && len(r.damaged) == 0 && (!archived || !from.Mixed)
}

// fillWithFiles implements fill by copying whole segment files. If they cannot be used unchanged, it discards its
// output and returns false for ok.
func (r *restore) fillWithFiles(ctx context.Context, d *datadir.Dir, images *snapshot.Images) (index uint64, ok bool, err error) {
	index, err = r.keepFiles(ctx, d, images)
	switch {
	case err != nil && ctx.Err() != nil:
		return 0, false, &InterruptedError{ctx.Err()}
	case mustCopyEvents(err):
		r.lent.clear()
		r.restorePosition = 0
		r.lastTime = 0
		r.tokens = false
		r.state = nil
		r.stateUnused = ""
		r.stillRevoked = 0
		return 0, false, errors.Join(r.empty(images.LogDir()), r.empty(images.StateDir()))
	}
	return index, err == nil, err
}

// empty removes everything in a directory.
func (r *restore) empty(dir string) error {
	return errors.Join(r.FS.RemoveAll(dir), snapshot.MakeDir(r.FS, dir, 0o700))
}

// keepFiles downloads the segments up to the restore point, builds their state, and starts the new log. It returns the last Raft index.
func (r *restore) keepFiles(ctx context.Context, d *datadir.Dir, images *snapshot.Images) (index uint64, err error) {
	if err := r.findCut(); err != nil {
		return 0, interrupted(err)
	}
	if err := r.findState(); err != nil {
		return 0, err
	}
	segments := slices.DeleteFunc(slices.Clone(r.manifest.Segments), func(s Segment) bool { return s.Base > r.restorePosition })
	kept, err := r.keptBefore(segments)
	if err != nil {
		return 0, err
	}
	if err := r.checkStoredSpace(segments, kept); err != nil {
		return 0, err
	}
	r.Announce(r.planFiles(segments, kept))
	if err := r.checkLater(ctx); err != nil {
		return 0, interrupted(err)
	}
	if err := r.fetchSegments(ctx, segments, images.LogDir()); err != nil {
		return 0, err
	}
	last, err := r.cutLog(images.LogDir(), segments[len(segments)-1])
	if err != nil {
		return 0, err
	}
	r.lastTime = last.Time
	index, folded, err := r.makeState(ctx, images, last.Index)
	if err != nil {
		return 0, err
	}
	if folded.Version < event.ClusterVersionRecovery { // releases of that cluster version require the same log ID in all segments
		return 0, errCopyEvents
	}
	if err := snapshot.WriteSavepoint(r.FS, images.Dir(), index, r.restorePosition); err != nil {
		return 0, err
	}
	if index, err = r.begin(images, index+1); err != nil {
		return 0, err
	}
	return index, errors.Join(d.RaiseMinVersion(folded.Version), d.SetLogID(r.id))
}

// checkStoredSpace is like checkSpace for segments that are copied unchanged, and may be compressed. kept is the number
// of bytes already downloaded.
func (r *restore) checkStoredSpace(segments []Segment, kept int64) error {
	state := int64(0)
	for _, s := range segments {
		state += s.Size / 4
	}
	if r.state != nil {
		state = max(state, r.state.Size())
	}
	if r.lent != nil {
		return snapshot.CheckSpace(r.FS, r.Data, state)
	}
	return snapshot.CheckSpace(r.FS, r.Data, r.storedBytes(segments)+state-kept)
}

// appendBeginning performs the writes of begin on the open state machine.
func (r *restore) appendBeginning(m *fsm.Machine, index uint64) (uint64, error) {
	if err := m.Cut(); err != nil {
		return index, err
	}
	entry := &raft.Log{Index: index, Term: firstTerm}
	restored := event.LogRestored{LogID: r.id, From: r.manifest.Log, Position: r.restorePosition, KeepsTokens: r.KeepTokens}
	if err := m.Recover(entry, r.Now().UnixNano(), restored); err != nil {
		return index, err
	}
	return r.applyRevocations(m, index)
}

// begin appends the event that starts the new log at the given Raft index, followed by any token revocations. It
// returns the last index.
func (r *restore) begin(images *snapshot.Images, index uint64) (uint64, error) {
	failed := make(chan error, 1)
	m, err := fsm.Open(fsm.Options{
		FS:      r.FS,
		Images:  images,
		Logger:  slog.New(slog.DiscardHandler),
		OnFatal: func(err error) { failed <- err },
	})
	if err != nil {
		return 0, err
	}
	m.End()
	r.tokens = len(m.Access().Callers()) > 0
	r.ownErasures = m.Erasures()
	permittedPosition, _ := m.Erasures().LastPermit()
	switch {
	case m.Erasures().NewestPosition() > permittedPosition: // an erasure is unfinished, so projections may still need payloads that the files lack
		err = errCopyEvents
	case r.NodeID != "" && m.Removed(r.NodeID):
		err = fmt.Errorf("node %s was removed from the cluster: choose another id", r.NodeID)
	default:
		index, err = r.appendBeginning(m, index)
	}
	err = errors.Join(err, m.Close())
	select {
	case cause := <-failed:
		return 0, errors.Join(cause, err)
	default:
		return index, err
	}
}

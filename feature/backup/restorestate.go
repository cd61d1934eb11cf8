package backup

import (
	"context"
	"errors"
	"fmt"
	"os"
	"sync"
	"syscall"

	"cairn/feature/archive"
	"cairn/fsm"
	"cairn/fsm/index"
	eventlog "cairn/log"
	"cairn/snapshot"
)

// findState looks for an archived state machine snapshot that is not newer than the restore point, to avoid replaying the whole log.
func (r *restore) findState() error {
	from, archived := r.FromFS.(*archive.Dir)
	if !archived {
		return nil
	}

	s, err := from.State()
	switch {
	case err != nil && !stateUnusable(err):
		return r.stateInterrupted(err)
	case err != nil:
		r.stateUnused = err.Error()
		r.noteState(err)
	case s == nil:
	case s.Log != r.manifest.Log:
		r.stateUnused = "the archive's state is that of log " + s.Log
	case s.Reach > r.restorePosition:
		r.stateUnused = fmt.Sprintf("the archive's state is newer: it has events up to position %d", s.Reach)
	default:
		r.state = s
	}
	return nil
}

// noteState records a finding if err means that the archived state is corrupt. A state whose rows were removed by an
// erasure, or that a node replaced, is not corrupt.
func (r *restore) noteState(err error) {
	if errors.As(err, new(*snapshot.CorruptError)) || errors.Is(err, archive.ErrStateDamaged) {
		r.stateDamage = &Finding{File: r.FromFS.PathJoin(r.From, "state"), What: "a restore must compute the state, which takes longer: " + err.Error()}
	}
}

// stateUnusable reports whether an error in downloading the state is permanent. After a transient error, retrying is
// faster than rebuilding the state.
func stateUnusable(err error) bool {
	return errors.As(err, new(*snapshot.CorruptError)) || isAny(err, archive.ErrState, os.ErrNotExist, os.ErrPermission, syscall.ENOSPC)
}

func (r *restore) stateInterrupted(err error) error {
	return &InterruptedError{fmt.Errorf("fetch the archive's state: %w; if this repeats, move %s away (and delete it afterwards, because erasures do not reach it): then the restore computes the state",
		err, r.FromFS.PathJoin(r.From, "state"))}
}

// makeState builds the state for the restored events and returns the Raft index of its savepoint. index is the Raft
// index of the last restored frame. It starts from the archived state, and replays the whole log if that is unusable.
func (r *restore) makeState(ctx context.Context, images *snapshot.Images, index uint64) (uint64, fsm.Folded, error) {
	fold := func(index uint64) (fsm.Folded, error) {
		return fsm.Fold(ctx, fsm.FoldOptions{
			FS: r.FS, LogDir: images.LogDir(), StateDir: images.StateDir(), Index: index, Position: r.restorePosition, Agreed: true, Explained: true, Wiped: r.wiped,
			Progress: func(position uint64) { r.Progress("fold", position, r.restorePosition) },
		})
	}
	if r.state != nil {
		later := max(index, r.state.Index) // the state can be ahead of the last event, because some Raft entries add no events
		var folded fsm.Folded
		err := r.fetchState(ctx, images)
		if err == nil {
			folded, err = fold(later)
		}
		if err == nil || ctx.Err() != nil || errors.As(err, new(*InterruptedError)) {
			return later, folded, err
		}

		r.noteState(err)
		r.state = nil
		r.stateUnused = fmt.Sprintf("%v: %v", archive.ErrState, err)
		if err := r.empty(images.StateDir()); err != nil {
			return 0, fsm.Folded{}, err
		}
		r.Announce(Plan{Computed: r.restorePosition})
	}
	folded, err := fold(index)
	return index, folded, err
}

// fetchState copies the archive's state, if it belongs to the events that were fetched.
func (r *restore) fetchState(ctx context.Context, images *snapshot.Images) error {
	s := r.state
	log, err := eventlog.Open(eventlog.Options{FS: r.FS, Dir: images.LogDir(), Through: r.restorePosition})
	if err != nil {
		return err
	}
	header, err := log.Header(s.Reach)
	same := err == nil && archive.LeafText(header) == s.Leaf
	if err = errors.Join(err, log.Close()); err != nil {
		return err
	}
	if !same {
		return fmt.Errorf("it was made from another event at position %d", s.Reach)
	}

	var mu sync.Mutex
	done := int64(0)
	total := s.Size()
	err = each(ctx, s.Files, func(f archive.StateFile) error {
		err := r.fetchStateFile(f, r.FS.PathJoin(images.StateDir(), f.Name))
		mu.Lock()
		defer mu.Unlock()
		done += f.Size
		r.Progress("copy the state", uint64(float64(done)/float64(max(total, 1))*float64(s.Position)), s.Position)
		return err
	})
	if err != nil && !stateUnusable(err) {
		return r.stateInterrupted(err)
	}
	if err != nil {
		return err
	}
	if err := snapshot.SyncDir(r.FS, images.StateDir()); err != nil {
		return err
	}

	state, err := fsm.OpenState(r.FS, images.StateDir())
	if err != nil {
		return err
	}
	index, position := state.Savepoint()
	if index != s.Index || position != s.Position || position > s.Reach {
		err = fmt.Errorf("its files are as of position %d, not %d", position, s.Position)
	}
	return errors.Join(err, state.Close())
}

// keptName returns a table's name in the download directory. The hash alone is not unique, because two tables of a
// state can have the same contents.
func keptName(f archive.StateFile) string { return f.Hash + "-" + f.Name }

// fetchStateFile downloads and verifies a state file. Only tables are cached for a later attempt, because the other
// files are mutable.
func (r *restore) fetchStateFile(f archive.StateFile, to string) error {
	path := to
	if index.IsTable(f.Name) {
		path = r.FS.PathJoin(r.copied, keptName(f))
		if f.Verify(r.FS, path) == nil {
			return snapshot.LinkOrCopy(r.FS, path, to)
		}
	}

	if err := r.fetch(r.FromFS.(*archive.Dir).ReadState(f), path); err != nil {
		return err
	}
	if err := f.Verify(r.FS, path); err != nil {
		return err
	}
	if path == to {
		return nil
	}
	return snapshot.LinkOrCopy(r.FS, path, to)
}

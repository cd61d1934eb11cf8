package backup

import (
	"context"
	"errors"
	"fmt"
	"os"

	"github.com/cockroachdb/pebble/v2/vfs"

	"cairn/event"
	"cairn/fsm/removed"
	"cairn/internal/positions"
	eventlog "cairn/log"
)

// A backup contains the log's erasure and deletion events. Every run removes the affected payloads from the backup
// directory, and compresses segments as nodes do. Restore omits erased payloads even if the erasure is after the
// restore point.

// tidying describes the payload removal and compression that a run performs after copying.
type tidying struct {
	removals []event.Event // events of $erasures and $deletions
	packs    bool          // the cluster version allows compressed segments
}

// survey collects erasures, cluster version changes, and the events that permit removing the payloads of deleted streams.
// It starts at position from, because an earlier backup run has applied those before it.
func (t *tidying) survey(ctx context.Context, r *run, m *Manifest, from uint64) error {
	for _, s := range m.Segments {
		if err := ctx.Err(); err != nil {
			return err
		}
		if s.Last < from {
			continue
		}
		if err := eachChange(r.FS, r.path(s.Name), s, t.add); err != nil {
			return fmt.Errorf("look for erasures: %w", err)
		}
	}
	return nil
}

func (t *tidying) add(e *event.Event) (err error) {
	if e.Stream == event.StreamLog {
		_, version, err := identity([]event.Event{*e})
		t.packs = t.packs || version >= event.ClusterVersionPacked
		return err
	}
	if !event.IsDeletion(e) {
		t.removals = append(t.removals, ownCopy(e))
	}
	return nil
}

// apply removes erased and deleted payloads from the backup, and compresses its segments.
func (t *tidying) apply(ctx context.Context, r *run, m *Manifest) (err error) {
	dir := r.FS.PathJoin(r.Dir, logName)
	if err := removeTemporary(r.FS, dir); err != nil {
		return err
	}
	log, err := eventlog.Open(eventlog.Options{FS: r.FS, Dir: dir, Through: m.Position})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, log.Close()) }()
	var gone *positions.Set
	for i := range t.removals {
		if gone, err = removed.AddRemovedPositions(gone, log, &t.removals[i]); err != nil {
			return err
		}
	}
	log.Hide(gone.Has)
	for _, s := range m.Segments {
		if err := errors.Join(ctx.Err(), log.Wipe(gone.Within(s.Base, s.Last))); err != nil {
			return fmt.Errorf("remove erased and deleted data from the backup: %w", err)
		}
	}
	if !t.packs {
		return nil
	}
	sizes := map[string]int64{}
	for _, s := range m.Segments {
		sizes[s.Name] = s.Size
	}
	names := log.Unpacked(m.Position)
	for _, name := range names { // report progress, because the first run after an upgrade compresses every segment
		r.Progress.Total.Add(sizes[name])
	}
	for _, name := range names {
		if _, err := log.Pack(ctx, name, nil); err != nil {
			return err
		}
		r.Progress.Fetched.Add(sizes[name])
	}
	return nil
}

// removeTemporary removes temporary files left by a run that was interrupted while rewriting segments. It keeps all
// other files, because earlier releases accepted a directory that was in use for something else.
func removeTemporary(fs vfs.FS, dir string) error {
	names, err := fs.List(dir)
	for _, name := range names {
		suffix, ofSegment := cutSegmentName(name)
		if ofSegment && suffix == tempSuffix || name == eventlog.ErasedName+tempSuffix {
			if rerr := fs.Remove(fs.PathJoin(dir, name)); !errors.Is(rerr, os.ErrNotExist) {
				err = errors.Join(err, rerr)
			}
		}
	}
	return err
}

package archiver

import (
	"context"
	"errors"
	"slices"
	"time"

	"cairn/cluster/membership"
	"cairn/event"
	"cairn/feature/archive"
)

// archiveSweeps is the number of upload intervals between removals of deleted data: a day by default. A removal is
// expensive, because it uploads whole segments and the changed rows again. A file that has shrunk substantially is
// replaced sooner, by the next upload.
const archiveSweeps = 8640

// remove removes payloads from the archive that are already gone from this node, and returns their number. stream is
// the system stream of erasures or of deletions, whose events between after and through identify the payloads. If done
// is false and failure is nil, the work was interrupted and the next step retries it.
func (a *Archiver) remove(ctx context.Context, stream string, after, through uint64, tries *retries) (events uint64, done bool, failure error) {
	removed, err := a.machine.Storage().RemovedPayloads(ctx, stream, after, through)
	if err == nil && removed.Len() > 0 {
		if a.sending != nil && a.sending.Wiped < through {
			a.dropState()
		}
		a.storedKnown = false
		r := archive.Removal{Events: removed, Through: through, Erased: stream == event.StreamErasures, Clean: a.cleanFiles()}
		a.runWhileUploading(ctx, func() { err = a.archive.Remove(ctx, r) })
	}
	switch {
	case ctx.Err() != nil, errors.Is(err, archive.ErrNotRead):
		return 0, false, nil
	case err != nil:
		tries.failed()
		return 0, false, err
	}
	*tries = retries{}
	return removed.Len(), true, nil
}

// cleanFiles returns the state files of the newest snapshot, with the position up to which they are free of removed data. It
// returns nil if the snapshot may have come from another node, whose progress is unknown.
func (a *Archiver) cleanFiles() *archive.State {
	imageName := a.machine.Storage().ImageName() // read first, so that an installation at any later time is noticed
	clean := &archive.State{Wiped: a.locallyWipedPosition()}
	_, newest, err := a.snapshots.Newest()
	if err != nil || newest == nil || newest.Image != imageName {
		return nil
	}
	for _, f := range newest.StateFiles {
		clean.Files = append(clean.Files, archive.StateFile{File: f})
	}
	return clean
}

// awaitsUploader reports whether the removal of the erasures up to position through should wait for the active uploader, which
// alone knows the row files that can stay. It does not wait for one that is down or failing, and never for long.
func (a *Archiver) awaitsUploader(ctx context.Context, through uint64) bool {
	const (
		waitIntervals = 12 // upload intervals: two minutes by default
		minWait       = 20 * time.Second
	)
	if through <= a.machine.Storage().SweptPosition() { // the request is only for deletions
		return false
	}
	members := a.cluster.Status(ctx).Members
	uploader := archivist(members)
	isWorking := slices.ContainsFunc(members, func(m membership.Member) bool {
		return m.ID == uploader && m.Archive != nil && m.Archive.Failure == ""
	})
	if uploader == a.id || !isWorking {
		return false
	}
	if a.cleanListDeadline.IsZero() {
		a.cleanListDeadline = time.Now().Add(max(minWait, waitIntervals*a.every))
	}
	if time.Now().After(a.cleanListDeadline) {
		return false
	}
	lacksList, err := a.archive.LacksCleanList(ctx, through)
	return err == nil && lacksList // the removal itself reports a failing store
}

// recordWait delays the removal of erased payloads until the archive has the erasure's own event, without which a restore
// rejects the missing payloads.
type recordWait struct {
	allowed uint64    // the erasures up to this position need not wait any longer
	awaited uint64    // position of the erasure whose upload is being timed
	since   time.Time // when that wait began
}

// update takes the last archived position and that of the last erasure whose payloads may be removed. The wait ends if one
// erasure stays out of the archive for longer than limit, so that failing uploads cannot block erasures.
func (w *recordWait) update(archived, permittedPosition uint64, now time.Time, limit time.Duration) {
	if archived >= w.awaited {
		w.allowed = max(w.allowed, w.awaited)
		w.awaited = permittedPosition
		w.since = now
	}
	if archived >= permittedPosition || now.Sub(w.since) > limit {
		w.allowed = permittedPosition
	}
}

// erase removes the payloads of the erasures that the archive has recorded, and makes an upload due for the others.
func (a *Archiver) erase(ctx context.Context) {
	const maxWaitIntervals = 3 // upload intervals for which an erasure waits for its own event to be archived
	permittedPosition, _ := a.machine.Erasures().LastPermit()
	archived := max(a.through, a.archived.Load())
	a.record.update(archived, permittedPosition, time.Now(), maxWaitIntervals*a.every)
	if archived < permittedPosition && a.locallyWipedPosition() >= permittedPosition { // an earlier upload could add the payloads to the archive
		a.uploaded = time.Time{}
	}
	a.removeErased(ctx, max(archived, a.record.allowed))
	a.settleDepartures(ctx)
	a.wipeRelatedArchives(ctx, max(a.record.allowed, min(permittedPosition, a.machine.Storage().SweptPosition())))
}

// removeErased removes erased payloads from the archive as soon as the eraser requests it. It runs on every node, not
// just the active uploader, because any node may have an interrupted upload. A request beyond position allowed waits.
func (a *Archiver) removeErased(ctx context.Context, allowed uint64) {
	request := a.wipeRequest.Load()
	if request == nil || request.done.Load() {
		return
	}
	wanted := request.locallyWipedPosition
	// wanted may be the position of a later wipe permit for deletions, which must not cause the removal of a state that
	// another node uploaded after the erasure.
	permittedPosition, _ := a.machine.Erasures().LastPermit()
	through := min(wanted, permittedPosition)
	if a.lockedFor > 0 && a.lockedFor != through { // a new erasure does not wait for the Object Lock that blocks an earlier one
		a.lockedFor = 0
		a.erasing = retries{}
	}
	if through > allowed || !a.erasing.due() || a.awaitsUploader(ctx, through) {
		return
	}

	_, done, err := a.remove(ctx, event.StreamErasures, a.machine.Storage().SweptPosition(), through, &a.erasing)
	until := archive.KeptUntil(err)
	if !until.IsZero() { // back off for longer, because each attempt reads all affected files again
		a.lockedFor = through
		a.cleanListDeadline = time.Time{}
		a.erasing.next = time.Now().Add(min(time.Until(until), archiveChecks*a.every))
	}
	if err != nil {
		previousErr := a.wipeErr.Swap(&err)
		if previousErr == nil {
			a.logger.Warn("cannot remove erased payloads from the archive; retrying", "error", err)
		}
	}
	if !done {
		return
	}

	a.cleanListDeadline = time.Time{}
	a.wipeErr.Store(nil)
	request.done.Store(true)
	a.logger.Info("erased payloads are gone from the archive", "through", wanted)
}

// removeDeleted removes the payloads of deleted events from the archive, by default at most once a day. Only the active
// uploader calls it.
func (a *Archiver) removeDeleted(ctx context.Context) {
	recorded := a.machine.Storage().SweptPosition()
	wiped := a.purgedPosition()
	if recorded < a.removedAt { // another node's snapshot reintroduced payloads, which this node may have uploaded
		a.removed = 0
		a.removedAt = 0
		a.nextSweep = time.Time{}
	}

	through, _ := a.machine.Storage().WipeTarget()
	pending := through > a.removed && wiped >= through // the payloads are gone from the node, but may still be in the archive
	due := !time.Now().Before(a.nextSweep) && a.removing.due()
	if !pending || !due {
		return
	}

	// The removal uploads local segments, which lose deleted payloads later than the other files. Wait for a fixed position,
	// because under steady expiry they may never catch up with the newest permit.
	if a.awaited <= a.removed {
		a.awaited = through
	}
	through = a.machine.Storage().ReclaimedThrough(through)
	if through < a.awaited {
		return
	}
	a.awaited = 0

	events, done, err := a.remove(ctx, event.StreamDeletions, a.removed, through, &a.removing)
	if err != nil && a.removing.failures == 1 {
		a.logger.Warn("cannot remove deleted data from the archive; retrying", "error", err)
	}
	if done {
		a.removed = through
		a.removedAt = recorded
	}
	if events > 0 { // zero means that there were only new erasures, so the next sweep is not postponed
		a.nextSweep = time.Now().Add(archiveSweeps * a.every)
		a.logger.Debug("deleted data is gone from the archive", "through", through, "events", events)
	}
}

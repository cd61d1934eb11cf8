package archiver

import (
	"context"
	"errors"
	"time"

	"cairn/event"
	"cairn/feature/archive"
	"cairn/fsm/index"
	"cairn/snapshot"
)

// The backlog is low-priority data that is uploaded concurrently with new events: the inherited segments of a restored
// or recovered log, and the snapshot state.

const (
	// backlogShare limits each round of backlog uploads to a quarter of the upload interval, after which the loop
	// checks for other work.
	backlogShare = 4
	// stateGrowth triggers a state upload ahead of the daily one when the log has grown by 1/stateGrowth, a quarter.
	stateGrowth = 4
	// maxFutileAttempts is the number of attempts without progress after which deletions wait for the upload of the state.
	maxFutileAttempts = 3
)

// deadline returns the time after which no further file of the backlog is begun.
func (a *Archiver) deadline() time.Time { return time.Now().Add(a.every / backlogShare) }

// storeOld uploads some inherited segments. It yields to a state upload if a restore can borrow the rest from an
// ancestor's directory. Its failures are counted separately, because uploads of new events may succeed in between.
func (a *Archiver) storeOld(ctx context.Context) {
	// a.backlog may be stale: after Complete, a.archive does not know which segments can be borrowed until StoreOld
	// runs again.
	stateFirst := a.backlog.Restorable && a.sending != nil && a.archive.Restorable()
	due := a.through > 0 && a.storing.due() && a.storingOld.due()
	if a.backlog.Done || stateFirst || !due {
		return
	}

	var backlog archive.Backlog
	var err error
	uploadedBefore := a.uploaded
	failuresBefore := a.storing.failures
	a.runWhileUploading(ctx, func() { backlog, err = a.archive.StoreOld(ctx, a.deadline()) })
	if errors.Is(err, archive.ErrNotRead) {
		a.through = 0 // force an upload, which reloads the listing
		return
	}
	if ctx.Err() != nil {
		return
	}
	if backlog.Done && a.unfinished {
		a.logger.Info("the archive has all segments from before the restore or recovery", "place", a.archive.Place())
	}
	if !backlog.Restorable {
		if a.backlog.Restorable && err == nil { // borrowed segments have disappeared from the ancestor's directory
			a.logger.Warn("files of the archive are missing or damaged, and are stored again", "place", a.archive.Place())
		}
		a.retract()
	}

	a.backlog = backlog
	a.unfinished = !backlog.Done
	a.backlog.Done = backlog.Done && a.uploaded.Equal(uploadedBefore) // a concurrent upload may mean that segments were compressed and need replacing
	if err != nil {
		a.storingOld.failed()
		if a.storingOld.failures >= archiveTries {
			a.report(err)
		}
	} else if a.storing.failures > failuresBefore { // a concurrent upload of new events failed, so do not clear that failure
		a.storingOld = retries{}
	} else if a.storing.failures > 0 || a.storingOld.failures > 0 {
		a.storingOld = retries{}
		a.reached(ctx)
	}
	a.publish()
}

// stateUpload is an upload of snapshot state in progress.
type stateUpload struct {
	archive.State
	snapshot         *snapshot.Pin
	replacementCount uint64 // value of fsm.Storage.ReplacementCount when the upload began
}

// stateAttempts tracks the attempts since the last complete upload of the state. Each removal ends an attempt, and the next
// one continues with the files that the removal has not changed.
type stateAttempts struct {
	leastMissingBytes int64 // the fewest bytes that any attempt had left to upload when it began
	futile            int   // number of attempts since that one
}

func (s *stateAttempts) begin(missingBytes int64) {
	if s.leastMissingBytes == 0 || missingBytes < s.leastMissingBytes {
		*s = stateAttempts{leastMissingBytes: missingBytes}
		return
	}
	s.futile++
}

// storeState starts or continues uploading the newest snapshot's state, if that is due. A failure only slows down a
// restore. The node must be up to date, or it could have missed an erasure. The cluster version must support archived
// state, because older releases would leave erased data in it.
func (a *Archiver) storeState(ctx context.Context, upToDate bool) {
	allowed := upToDate && a.machine.ClusterVersion() >= event.ClusterVersionArchivedState
	due := a.storing.due() && a.storingState.due()
	if !allowed || !a.backlog.Restorable || !due {
		a.dropOutdatedState()
		return
	}
	err := a.sendState(ctx)
	if err == nil {
		return
	}
	a.dropState()
	if errors.Is(err, archive.ErrNotRead) {
		a.through = 0 // force an upload, which reloads the listing
		return
	}
	if ctx.Err() != nil {
		return
	}
	if a.storingState.failures == 0 {
		a.logger.Warn("cannot archive the snapshot state, so a restore will take longer; retrying", "error", err)
	}
	a.storingState.failed()
	a.attempts = stateAttempts{} // deletions must not wait because the store has failed
}

func (a *Archiver) sendState(ctx context.Context) (err error) {
	if a.mustDropState() {
		a.dropState()
	}
	if a.sending == nil {
		if due, err := a.stateDue(ctx); !due || err != nil {
			return err
		}
		if err := a.beginState(); err != nil || a.sending == nil {
			return err
		}
		var missingBytes int64
		state := &a.sending.State
		a.runWhileUploading(ctx, func() { missingBytes, err = a.archive.PrepareState(ctx, state) })
		if err != nil {
			return err
		}
		a.attempts.begin(missingBytes)
	}

	upload := a.sending
	done := false
	a.runWhileUploading(ctx, func() { done, err = a.archive.StoreState(ctx, &upload.State, upload.snapshot.OpenState, a.deadline()) })
	if done {
		a.dropState()
		a.stored = &upload.State
		a.storedKnown = true
		a.storingState = retries{}
		a.attempts = stateAttempts{}
		a.logger.Info("the archive has the state", "position", upload.Position, "bytes", upload.Size())
	}
	return err
}

// stateDue reports whether the archived state is missing, far behind the newest snapshot, or behind it and older than
// archiveSweeps upload intervals (a day by default).
func (a *Archiver) stateDue(ctx context.Context) (due bool, err error) {
	_, newest, err := a.snapshots.Newest()
	if err != nil || newest == nil || newest.Position == 0 {
		return false, err
	}
	if !a.storedKnown {
		if a.stored, err = a.archive.StoredState(ctx); err != nil {
			return false, err
		}
		a.storedKnown = true
	}
	stored := a.stored
	if stored == nil {
		return true, nil
	}
	farBehind := newest.Position > stored.Position+stored.Position/stateGrowth
	isStale := newest.Position > stored.Position && time.Since(stored.Time) > archiveSweeps*a.every
	return farBehind || isStale, nil
}

// beginState pins the newest snapshot for upload, unless it may contain rows derived from payloads that are being
// removed.
func (a *Archiver) beginState() error {
	replacementCount := a.machine.Storage().ReplacementCount()
	wiped := a.purgedPosition()
	pin := a.snapshots.Pin()
	if pin == nil {
		return nil
	}

	manifest := pin.Manifest
	applied, reach := a.machine.Applied()
	a.sending = &stateUpload{
		State:            archive.State{Log: manifest.LogID, Index: manifest.Index, Position: manifest.Position, Reach: reach, Wiped: wiped},
		snapshot:         pin,
		replacementCount: replacementCount,
	}
	installing := applied < manifest.Index // the snapshot came from another node and is not yet installed
	if installing || a.stateOutdated() {
		a.dropState()
		return nil
	}

	header, err := a.machine.Header(reach)
	if err != nil {
		return err
	}
	a.sending.Leaf = archive.LeafText(header)
	for _, f := range manifest.StateFiles {
		file, err := pin.OpenState(f.Name)
		if err != nil {
			return err
		}
		mayHaveRows, err := index.MayHaveRows(f.Name, file)
		if err != nil {
			return err
		}
		a.sending.Files = append(a.sending.Files, archive.StateFile{File: f, Rows: mayHaveRows})
	}
	return nil
}

// stateOutdated reports whether the state being uploaded may contain data that is being removed, or has been removed
// since the upload started.
func (a *Archiver) stateOutdated() bool {
	through, _ := a.machine.Storage().WipeTarget()
	return a.sending != nil && (a.sending.Wiped < through || a.sending.Wiped != a.purgedPosition())
}

// mustDropState reports whether the upload must end because the eraser waits for its snapshot to be unpinned. If deletions
// change the files faster than they are uploaded, no attempt would ever finish, so they wait for one. Erasures never wait.
func (a *Archiver) mustDropState() bool {
	if !a.stateOutdated() {
		return false
	}
	hasSameFiles := a.sending.replacementCount == a.machine.Storage().ReplacementCount()
	onlyDeletionsWait := hasSameFiles && a.machine.Erasures().NewestPosition() <= a.sending.Wiped
	hasPriority := a.attempts.futile >= maxFutileAttempts && a.backlog.Restorable
	return !onlyDeletionsWait || !hasPriority
}

// dropOutdatedState is called when the upload cannot continue for now. Deletions wait only for an upload that makes progress.
func (a *Archiver) dropOutdatedState() {
	if a.stateOutdated() {
		a.dropState()
	}
}

// dropState discards the current state upload, if any, and unpins its snapshot.
func (a *Archiver) dropState() {
	if a.sending != nil {
		a.sending.snapshot.Release()
		a.sending = nil
	}
}

package archiver

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"cairn/client/api"
	"cairn/event"
	"cairn/feature/archive"
	"cairn/feature/task"
	"cairn/fsm"
	"cairn/internal/positions"
)

// The archive is a copy of the event log outside the cluster, so an erasure must reach it too. Once the node has wiped the
// payloads from its local files, it calls RequestWipe. The Archiver's background loop then rewrites the archived files, and
// also searches the archives of related logs: those from which this log was restored, and copies of it.

// recheckRest is how many times as long as a pass over related logs a node waits before it checks whether the result still holds.
const recheckRest = 10

var errArchiveNotWiped = task.Waiting("the archive still has erased payloads")

// wipeRequest asks the background loop to wipe the archive up to the position to which the node's local files are wiped. It
// is valid only for one image (set of local files), because installing another node's snapshot creates a new image and may
// reintroduce payloads.
type wipeRequest struct {
	locallyWipedPosition uint64
	imageName            string
	done                 atomic.Bool // the archive was wiped too, in a pass that started after the local files were wiped
}

// isDoneThrough reports whether the erasures up to position are gone from the archive. request may be nil.
func (request *wipeRequest) isDoneThrough(position uint64) bool {
	return request != nil && request.locallyWipedPosition >= position && request.done.Load()
}

// locallyWipedPosition returns the position up to which removed payloads are gone from the node's local files. Unlike
// fsm.Storage.SweptPosition, it does not depend on the archive, where S3 Object Lock can delay an erasure for months. State
// uploads and deletions must continue during that time. Segments may still have deleted payloads; see removeDeleted.
func (a *Archiver) locallyWipedPosition() uint64 {
	recorded := a.machine.Storage().SweptPosition()
	request := a.wipeRequest.Load()
	if request != nil && request.imageName == a.snapshots.Image() {
		return max(recorded, request.locallyWipedPosition)
	}
	return recorded
}

// purgedPosition is like locallyWipedPosition, but also waits for the rows of deleted streams, which an erasure may overtake.
func (a *Archiver) purgedPosition() uint64 {
	return a.machine.Storage().PurgedThrough(a.locallyWipedPosition())
}

// sweptErasures returns the position up to which this node has completed all erasures. Deletions do not advance it. It is
// archive.Archiver.Swept.
func (a *Archiver) sweptErasures() uint64 {
	permittedPosition, _ := a.machine.Erasures().LastPermit()
	return min(permittedPosition, a.machine.Storage().SweptPosition())
}

// lacksPayload reports whether the payload of an event was removed from this node. It is archive.Archiver.Removed.
func (a *Archiver) lacksPayload(position uint64) bool {
	if a.machine.Erasures().Erased(position) || a.machine.Deletions().IsWipeable(position) {
		return true
	}
	v := a.machine.View(0)
	defer v.Close()
	e, err := v.Stored(position)
	return err != nil || e.Erased // the node cannot upload a payload that it cannot read
}

// RequestWipe returns nil if all erasures up to locallyWipedPosition have been applied to the archive. Otherwise it
// schedules them and returns the reason to wait. The payloads must already be gone from the node's local files, which
// imageName identifies.
func (a *Archiver) RequestWipe(locallyWipedPosition uint64, imageName string) error {
	if a.wipeRequest.Load().isDoneThrough(locallyWipedPosition) {
		return nil
	}
	a.wipeRequest.CompareAndSwap(nil, &wipeRequest{locallyWipedPosition: locallyWipedPosition, imageName: imageName})
	reason := a.wipeErr.Load()
	if reason != nil {
		return errors.Join(errArchiveNotWiped, *reason)
	}
	return errArchiveNotWiped
}

// ResetWipe discards the request and its result, so that the next call of RequestWipe schedules a new pass over the
// archive.
func (a *Archiver) ResetWipe() { a.wipeRequest.Store(nil) }

// relatedArchivesResult is the result of an erasure pass over the archives of related logs.
type relatedArchivesResult struct {
	erasurePosition uint64            // position of the newest erasure that the pass covered
	archives        []archive.Earlier // one result for each related log
	err             error             // why the pass as a whole failed
	neighbours      string            // result of archive.Archiver.Neighbours before the pass
}

// remainingErr returns the reason why erased payloads may remain, or nil if none do.
func (result *relatedArchivesResult) remainingErr() error {
	err := result.err
	for _, other := range result.archives {
		err = errors.Join(err, other.Err)
	}
	return err
}

// wipeRelatedArchives removes erased payloads from the archives of ancestor logs, which contain the same events and which
// no other cluster maintains. It also checks whether the archives of copies contain the payloads. It covers the erasures up
// to permittedPosition, which are those that the leader has permitted to be wiped.
func (a *Archiver) wipeRelatedArchives(ctx context.Context, permittedPosition uint64) {
	// Run a pass only if there are new erasures, if the last one left payloads and its backoff has elapsed, or if its result is
	// outdated.
	previous := a.relatedResult.Load()
	searched := previous != nil && previous.erasurePosition >= permittedPosition
	retry := searched && previous.remainingErr() != nil && a.relatedRetries.due()
	if searched && !retry && !a.isOutdated(ctx, previous) {
		return
	}

	if permittedPosition == 0 { // no erasure may be wiped yet
		a.relatedResult.Store(&relatedArchivesResult{})
		return
	}

	begun := time.Now()
	neighbours, err := a.archive.Neighbours(ctx) // before the pass, so that a change during it causes another
	isRecheck := searched && previous.remainingErr() == nil
	result := a.eraseRelated(ctx, archive.Removal{Through: permittedPosition, Recheck: isRecheck})
	if ctx.Err() != nil {
		return
	}
	if err == nil { // otherwise the next comparison finds a difference
		result.neighbours = neighbours
	}
	a.nextRecheck = time.Now().Add(max(archiveHeads*a.every, recheckRest*time.Since(begun)))

	remainingErr := result.remainingErr()
	switch {
	case remainingErr == nil:
		a.relatedRetries = retries{}
		if len(result.archives) > 0 && !isRecheck {
			a.logger.Info("erased payloads are gone from the archives of earlier logs", "through", permittedPosition)
		}
	case errors.Is(remainingErr, archive.ErrInUse) && !errors.Is(remainingErr, archive.ErrNotAdopted): // another cluster uses that log, and may never erase there
		a.relatedRetries.next = time.Now().Add(archiveChecks * a.every) // retry only after many upload intervals
	default:
		a.relatedRetries.failed()
	}

	isNewFailure := remainingErr != nil && (previous == nil || previous.remainingErr() == nil)
	if isNewFailure {
		a.logger.Warn("cannot remove erased payloads from the archives of earlier logs; retrying", "error", remainingErr)
	}
	a.relatedResult.Store(&result)
}

// isOutdated reports whether another log has run or was deleted since a pass, or this one was adopted. An old cluster that is
// started again uploads the payloads that the pass has removed from its archive.
func (a *Archiver) isOutdated(ctx context.Context, pass *relatedArchivesResult) bool {
	if len(pass.archives) == 0 || time.Now().Before(a.nextRecheck) {
		return false
	}
	a.nextRecheck = time.Now().Add(archiveHeads * a.every)
	neighbours, err := a.archive.Neighbours(ctx)
	return err == nil && neighbours != pass.neighbours // uploads and probes report an outage of the archive
}

// eraseRelated runs one pass over the archives of related logs. It sets removal.Events.
func (a *Archiver) eraseRelated(ctx context.Context, removal archive.Removal) relatedArchivesResult {
	result := relatedArchivesResult{erasurePosition: removal.Through}
	_, restoredAt, err := a.lastRestore()
	if err == nil {
		removal.Events = (*positions.Set)(nil).With(a.machine.Erasures().PositionsThrough(removal.Through))
		a.runWhileUploading(ctx, func() { result.archives, err = a.archive.EraseEarlier(ctx, removal, restoredAt) })
	}
	result.err = err
	return result
}

// lastRestore returns the position and time of the log's latest restore or recovery, or zero values if there was none.
func (a *Archiver) lastRestore() (position uint64, at time.Time, err error) {
	v := a.machine.View(0)
	defer v.Close()
	events, err := v.Select(fsm.Selection{Filter: event.Filter{Stream: event.StreamLog}, Backward: true})
	if err != nil {
		return 0, at, err
	}
	defer events.Close()
	for events.Next() {
		e := events.Event()
		if e.Type == event.TypeLogRestored {
			return e.Position, time.Unix(0, e.Time), nil
		}
	}
	return 0, at, events.Err()
}

// ErasureStatus reports the archive's progress on the erasures up to erasurePosition. wipeRecorded indicates that the
// node has recorded them as complete.
func (a *Archiver) ErasureStatus(erasurePosition uint64, wipeRecorded bool) *api.ErasureArchive {
	status := &api.ErasureArchive{Place: a.archive.Place(), Gone: wipeRecorded || a.wipeRequest.Load().isDoneThrough(erasurePosition)}
	reason := a.wipeErr.Load()
	if !status.Gone && reason != nil {
		status.Reason = (*reason).Error()
		status.KeptUntil = archive.KeptUntil(*reason)
	}

	if err := a.departureErr(erasurePosition); err != nil && status.Gone {
		status.Gone = false
		status.Reason = err.Error()
		status.KeptUntil = archive.KeptUntil(err)
	}

	// The erasure is also incomplete until a pass over the archives of related logs has covered it.
	lastPass := a.relatedResult.Load()
	if lastPass == nil || lastPass.erasurePosition < erasurePosition || lastPass.err != nil {
		status.Gone = false
		if status.Reason == "" {
			status.Reason = "the archives of other logs are not searched yet"
			if lastPass != nil && lastPass.err != nil {
				status.Reason = lastPass.err.Error()
			}
		}
		return status
	}

	// Report each related log. Common is the last position that it shares with this log, and Last is its own last position.
	var earlier []api.ErasureEarlier
	for _, other := range lastPass.archives {
		e := api.ErasureEarlier{Place: other.Place, Gone: other.Err == nil, Common: other.Common, Last: max(other.Last, other.Common)}
		if other.Err != nil {
			e.Reason = other.Err.Error()
			e.KeptUntil = archive.KeptUntil(other.Err)
		}
		earlier = append(earlier, e)
	}
	if earlier != nil {
		status.Earlier = &earlier
	}
	return status
}

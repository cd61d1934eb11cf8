package removal

import (
	"context"
	"errors"
	"math"
	"sync"
	"time"

	"cairn/event"
	"cairn/feature/task"
	"cairn/fsm"
	"cairn/fsm/projection"
	"cairn/fsm/removed"
)

// pauseFactor throttles the removal of deleted payloads: after each removal, the leader pauses for pauseFactor times
// its duration. This batches continuous deletions, so that files are not rewritten for every stream.
const pauseFactor = 20

const (
	// maxPause caps the pause between removals, unless the removal itself took longer. Each removal handles all deletions that accumulated
	// during the pause, so without a cap the pauses would keep growing while many streams expire.
	maxPause = 5 * time.Minute
	// searchStepTimeout limits one step of the search for deletions that can be wiped, and thereby the time that Apply needs for the result.
	searchStepTimeout = time.Second
)

// deletionRound is the leader's state for deciding when nodes may wipe the payloads of deleted events. Only the Eraser's loop uses it.
//
// That permission is called a release. The leader searches for deletions that are old enough, copies the fields that
// projections read from them to the log, waits until the live nodes have a snapshot, and then proposes the release.
type deletionRound struct {
	pendingPermits      []event.Command // commands that permit wiping; proposed once the search has ended and all live nodes have a snapshot
	searchDuration      time.Duration   // time spent on the search in progress
	minSnapshotPosition uint64          // position that every live node's snapshot must include
	resumePosition      uint64          // position at which the search resumes; 0 if no search is in progress
	nextSearchTime      time.Time       // earliest time of the next search
	wipeStartTime       time.Time       // start time of the removal in progress; zero if none
	wipedPosition       uint64          // position up to which this node's files have been wiped; the archive may be behind

	// These are the inputs of the last search, which is repeated only if one of them changes.
	searchedDeletions *removed.Deletions
	searchedCatalog   *projection.Catalog
	searchedUndoLimit uint64

	undoLimitPosition  uint64 // deletions up to this position are old enough to be wiped
	nextUndoExpiryTime int64  // earliest log time at which another deletion becomes old enough
}

// pauseAfter delays the next search in proportion to the duration of the last search or removal.
func (round *deletionRound) pauseAfter(work time.Duration) {
	round.nextSearchTime = time.Now().Add(min(pauseFactor*work, max(maxPause, work)))
}

// discardSearch makes searchWipeableDeletions re-examine all deletions.
func (round *deletionRound) discardSearch() {
	round.pendingPermits = nil
	round.resumePosition = 0
	round.searchedDeletions = nil
}

// permitWipes proposes, on the leader, the events that permit wiping payloads. On other nodes it takes the snapshots that the leader waits for.
// Wiping is already permitted up to position through.
func (eraser *Eraser) permitWipes(ctx context.Context, permittedPosition uint64) error {
	if leader, _ := eraser.cluster.Leader(); leader == eraser.serverID {
		mustDelay := sync.OnceValue(func() bool { return eraser.mustDelayPermit(ctx) }) // evaluate once, or the wipe that permitErasureWipes starts would always delay releaseDeleted
		return errors.Join(eraser.permitErasureWipes(ctx, mustDelay), eraser.permitDeletionWipes(ctx, permittedPosition, mustDelay))
	}

	eraser.deletionRound = deletionRound{nextSearchTime: eraser.deletionRound.nextSearchTime}
	eraser.awaitedErasure = pendingErasure{}
	_, minSnapshotPosition := eraser.machine.Storage().NextErasureToPermit() // leaders of older releases wait for this snapshot without requesting it
	return errors.Join(eraser.ensureSnapshot(ctx, minSnapshotPosition), eraser.ensureSnapshot(ctx, eraser.snapshotRequests.requestedPosition.Load()))
}

// permitDeletionWipes stores the fields that projections read from deleted events, then permits wiping the payloads (steps 2
// and 3 in DELETION.md).
func (eraser *Eraser) permitDeletionWipes(ctx context.Context, permittedPosition uint64, mustDelay func() bool) error {
	round := &eraser.deletionRound
	if eraser.machine.Deletions() == nil {
		return nil
	}

	localPosition := max(eraser.machine.Storage().WipedPosition(), eraser.locallyWipedPosition())
	round.wipedPosition = max(round.wipedPosition, localPosition)
	if localPosition < permittedPosition { // wait for local removal only; the archive may take longer
		if round.wipeStartTime.IsZero() && round.wipedPosition < eraser.machine.Deletions().LastPermitPosition() { // time the wipe only if it covers deletions; erasures are not throttled
			round.wipeStartTime = time.Now()
		}
		return nil
	}

	if !round.wipeStartTime.IsZero() {
		round.pauseAfter(time.Since(round.wipeStartTime))
		round.wipeStartTime = time.Time{}
	}
	if round.pendingPermits == nil || round.resumePosition > 0 {
		if err := eraser.searchWipeableDeletions(ctx); err != nil {
			return err
		}
		if round.pendingPermits == nil || round.resumePosition > 0 { // nothing can be wiped, or the search has not ended
			return nil
		}
	}

	if mustDelay() {
		return errPermitDelayed
	}
	if err := eraser.awaitSnapshots(ctx, round.minSnapshotPosition); err != nil {
		return err
	}
	for _, permit := range round.pendingPermits { // propose them back to back, so that nodes wipe them all in one pass
		if err := eraser.propose(ctx, permit); err != nil {
			round.discardSearch()
			return err
		}
	}
	round.pendingPermits = nil
	return nil
}

// propose proposes commands sequentially, and treats a rejection as an error.
func (eraser *Eraser) propose(ctx context.Context, commands ...event.Command) error {
	ctx, cancel := context.WithTimeout(ctx, eraserStepTimeout)
	defer cancel()
	for _, c := range commands {
		if _, err := task.Propose(ctx, eraser.cluster, c); err != nil {
			if leader, _ := eraser.cluster.Leader(); leader != eraser.serverID { // the new leader rejects these commands from other nodes
				return task.Waiting("this node is no longer the leader")
			}
			return err
		}
	}
	return nil
}

// advanceUndoLimit returns the position up to which deletions are old enough for their payloads to be wiped. Until then all nodes and the archive keep
// the payloads, and a restore of an earlier moment undoes the deletion.
func (eraser *Eraser) advanceUndoLimit(ctx context.Context) (uint64, error) {
	if eraser.keepDeleted == 0 {
		return math.MaxUint64, nil
	}
	round := &eraser.deletionRound
	now := eraser.cluster.LogTime()
	if _, more := eraser.machine.Deletions().Next(round.undoLimitPosition + 1); !more || now < round.nextUndoExpiryTime {
		return round.undoLimitPosition, nil
	}

	_, limit := eraser.machine.Applied()
	v := eraser.machine.View(0)
	defer v.Close()
	recentDeletions := event.Filter{Stream: event.StreamDeletions, FromTime: max(0, now-int64(eraser.keepDeleted))}
	err := v.Each(ctx, fsm.Selection{Filter: recentDeletions, After: round.undoLimitPosition}, func(e *event.Event) (more bool, _ error) {
		limit = min(limit, e.Position-1)
		round.nextUndoExpiryTime = e.Time + int64(eraser.keepDeleted)
		return false, nil
	})
	if err != nil {
		return round.undoLimitPosition, err
	}
	round.undoLimitPosition = limit
	return limit, nil
}

// searchWipeableDeletions searches for deletions whose payloads can be wiped, and copies the fields that projections read from them to the log. A long
// search continues over several calls. No search starts unless the deletions or projections have changed, or more are old enough.
func (eraser *Eraser) searchWipeableDeletions(ctx context.Context) error {
	round := &eraser.deletionRound
	deletions := eraser.machine.Deletions()
	catalog := eraser.machine.Catalog()
	undoLimit, err := eraser.advanceUndoLimit(ctx)
	if err != nil {
		return err
	}
	unchanged := deletions == round.searchedDeletions && catalog == round.searchedCatalog && undoLimit == round.searchedUndoLimit
	nothingNew := round.resumePosition == 0 && unchanged
	if nothingNew || time.Now().Before(round.nextSearchTime) {
		return nil
	}

	if round.resumePosition == 0 {
		round.searchedDeletions = deletions
		round.searchedCatalog = catalog
		round.searchedUndoLimit = undoLimit
		round.searchDuration = 0
	}

	startTime := time.Now()
	found, err := FindWipeableDeletions(ctx, eraser.machine, round.resumePosition, min(round.searchedDeletions.NewestPosition(), round.searchedUndoLimit), searchStepTimeout)
	round.searchDuration += time.Since(startTime) // the proposals below don't count as work, because they may only wait for a leader
	if err == nil {
		err = eraser.queuePermit(ctx, &found)
	}

	round.resumePosition = found.ResumePosition
	if err != nil {
		round.discardSearch()
	}
	if round.resumePosition == 0 {
		round.pauseAfter(round.searchDuration)
	}
	// Require snapshots from this position on, because an older one may contain a projection that needs the payloads.
	_, round.minSnapshotPosition = eraser.machine.Applied()
	return err
}

// queuePermit stores the extracts of found in the log, and queues the command that permits wiping its payloads.
func (eraser *Eraser) queuePermit(ctx context.Context, found *WipeableDeletions) error {
	commands, err := found.ExtractCommands()
	if err != nil {
		return err
	}
	if err := eraser.propose(ctx, commands...); err != nil {
		return err
	}
	if len(found.Positions) == 0 {
		return nil
	}

	permit, err := found.PermitCommand()
	eraser.deletionRound.pendingPermits = append(eraser.deletionRound.pendingPermits, permit)
	return err
}

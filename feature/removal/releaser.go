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

// An erasure or deletion only hides events. Nodes wipe the payloads from their files later, when the leader appends a wipe
// permit. This file decides when it does so.
//
// Deletions are not urgent, and each wipe rewrites whole files, so the leader permits them in rounds:
//
//  1. It searches for deletions that are too old to be undone.
//  2. It copies the fields that projections read from the deleted events (their extracts) to the log.
//  3. It waits until every live node has a snapshot, so that no crash can revert a node to a state that needs the payloads.
//  4. It proposes the permits, and waits for its own node's wipe.
//  5. It pauses, so that more deletions accumulate for the next round.


// pauseFactor is the length of the pause between rounds, as a multiple of the duration of the preceding search or wipe.
const pauseFactor = 20

const (
	// maxPause caps the pause between rounds, unless the wipe itself took longer. Each wipe handles all deletions that
	// accumulated during the pause, so without a cap the pauses would keep growing while many streams expire.
	maxPause = 5 * time.Minute
	// searchStepTimeout limits one step of the search for deletions that can be wiped, and thereby the time that Apply needs for the result.
	searchStepTimeout = time.Second
)

// deletionRound is the leader's progress through one round. Only the Eraser's loop uses it.
type deletionRound struct {
	pendingPermits      []event.Command // proposed once the search has ended and all live nodes have a snapshot
	searchDuration      time.Duration   // time spent on the search in progress
	minSnapshotPosition uint64          // position that every live node's snapshot must include
	resumePosition      uint64          // position at which the search resumes; 0 if no search is in progress
	nextSearchTime      time.Time       // earliest time of the next search
	wipeStartTime       time.Time // when the running wipe of deleted payloads began; zero if there is none
	wipedPosition       uint64          // position up to which this node's files have been wiped; the archive may be behind

	// These are the inputs of the last search, which is repeated only if one of them changes.
	searchedDeletions *removed.Deletions
	searchedCatalog   *projection.Catalog
	searchedUndoLimit uint64

	undoLimitPosition  uint64 // deletions up to this position can no longer be undone, so they may be wiped
	nextUndoExpiryTime int64 // earliest log time at which undoLimitPosition advances
}

// isSearching reports whether a search has begun, and needs more steps.
func (round *deletionRound) isSearching() bool { return round.resumePosition > 0 }

// hasPermitsReady reports whether a search has ended and has found deletions to wipe.
func (round *deletionRound) hasPermitsReady() bool { return round.pendingPermits != nil && !round.isSearching() }

// isTimingWipe reports whether a wipe of deleted payloads has begun, and its pause has not been scheduled yet.
func (round *deletionRound) isTimingWipe() bool { return !round.wipeStartTime.IsZero() }

// pauseAfter delays the next search in proportion to the duration of the last search or wipe.
func (round *deletionRound) pauseAfter(work time.Duration) {
	round.nextSearchTime = time.Now().Add(min(pauseFactor*work, max(maxPause, work)))
}

// discardSearch drops the results of the search, so that the next one examines all deletions again.
func (round *deletionRound) discardSearch() {
	round.pendingPermits = nil
	round.resumePosition = 0
	round.searchedDeletions = nil
}

// permitWipes proposes wipe permits on the leader. On other nodes it takes the snapshots that the leader waits for. The log
// already permits wiping up to permittedPosition.
func (eraser *Eraser) permitWipes(ctx context.Context, permittedPosition uint64) error {
	if leader, _ := eraser.cluster.Leader(); leader == eraser.serverID {
		// Evaluate this only once. Otherwise the wipe that the first call below starts would always delay the second.
		mustDelay := sync.OnceValue(func() bool { return eraser.mustDelayPermit(ctx) })
		return errors.Join(eraser.permitErasureWipes(ctx, mustDelay), eraser.permitDeletionWipes(ctx, permittedPosition, mustDelay))
	}

	// A former leader abandons its work. The new leader derives its own from the log.
	eraser.deletionRound = deletionRound{nextSearchTime: eraser.deletionRound.nextSearchTime}
	eraser.awaitedErasure = pendingErasure{}
	// Leaders that run an older version wait for the first of these snapshots without requesting it.
	_, minSnapshotPosition := eraser.machine.Storage().NextErasureToPermit()
	return errors.Join(eraser.ensureSnapshot(ctx, minSnapshotPosition), eraser.ensureSnapshot(ctx, eraser.snapshotRequests.requestedPosition.Load()))
}

// permitDeletionWipes advances the current round as far as it can without waiting.
func (eraser *Eraser) permitDeletionWipes(ctx context.Context, permittedPosition uint64, mustDelay func() bool) error {
	round := &eraser.deletionRound
	if eraser.machine.Deletions() == nil {
		return nil
	}

	// Wait for the previous round's wipe, but only in the local files, because the archive may take much longer.
	localPosition := max(eraser.machine.Storage().WipedPosition(), eraser.locallyWipedPosition())
	round.wipedPosition = max(round.wipedPosition, localPosition)
	if localPosition < permittedPosition {
		// Erasures are not throttled, so a wipe is followed by a pause only if it covers deletions.
		coversDeletions := round.wipedPosition < eraser.machine.Deletions().LastPermitPosition()
		if coversDeletions && !round.isTimingWipe() {
			round.wipeStartTime = time.Now()
		}
		return nil
	}

	if round.isTimingWipe() { // the wipe has just ended
		round.pauseAfter(time.Since(round.wipeStartTime))
		round.wipeStartTime = time.Time{}
	}
	if !round.hasPermitsReady() {
		if err := eraser.searchWipeableDeletions(ctx); err != nil {
			return err
		}
		if !round.hasPermitsReady() {
			return nil
		}
	}

	if mustDelay() { // a new permit would make every running wipe start over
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

// advanceUndoLimit returns the position up to which deletions are older than keepDeleted. All nodes and the archive keep
// the payloads of later deletions, so that a restore of an earlier moment can undo them.
func (eraser *Eraser) advanceUndoLimit(ctx context.Context) (uint64, error) {
	if eraser.keepDeleted == 0 {
		return math.MaxUint64, nil
	}
	round := &eraser.deletionRound
	now := eraser.cluster.LogTime()
	if _, more := eraser.machine.Deletions().Next(round.undoLimitPosition + 1); !more || now < round.nextUndoExpiryTime {
		return round.undoLimitPosition, nil
	}

	// The limit lies just before the first recent deletion, or else at the end of the log.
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

// searchWipeableDeletions runs one step of the search for deletions whose payloads can be wiped, and queues a permit for
// what it finds. No search starts unless the deletions or projections have changed, or the undo limit has advanced.
func (eraser *Eraser) searchWipeableDeletions(ctx context.Context) error {
	round := &eraser.deletionRound
	deletions := eraser.machine.Deletions()
	catalog := eraser.machine.Catalog()
	undoLimit, err := eraser.advanceUndoLimit(ctx)
	if err != nil {
		return err
	}
	unchanged := deletions == round.searchedDeletions && catalog == round.searchedCatalog && undoLimit == round.searchedUndoLimit
	nothingNew := !round.isSearching() && unchanged
	if nothingNew || time.Now().Before(round.nextSearchTime) {
		return nil
	}

	if !round.isSearching() {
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
	if !round.isSearching() {
		round.pauseAfter(round.searchDuration)
	}
	// Require snapshots from this position on, because an older one may contain a projection that needs the payloads.
	_, round.minSnapshotPosition = eraser.machine.Applied()
	return err
}

// queuePermit stores the extracts of the deletions in found, so that no rebuild needs their payloads, and queues their wipe
// permit.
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

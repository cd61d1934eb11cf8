package removal

import (
	"context"
	"errors"
	"math"
	"slices"
	"sync"
	"time"

	"cairn/client/api"
	"cairn/event"
	"cairn/feature/task"
	"cairn/fsm"
	"cairn/fsm/projection"
	"cairn/fsm/removed"
)

// An erasure or deletion only hides data. Nodes wipe the payloads from their files later, when the leader appends a wipe
// permit. This file decides when it does so.
//
// Deletions are not urgent, and each wipe rewrites whole files, so the leader permits them in rounds:
//
//  1. Once a round is due (backlog.go), it searches for deletions that are too old to be undone.
//  2. It copies the fields that projections read from the deleted events (their extracts) to the log.
//  3. It waits until every live node has a snapshot, so that no crash can revert a node to a state that needs the payloads.
//  4. It proposes the permits, and waits for its own node's sweep, but not for its reclaimer.

const (
	// searchStepTimeout limits one step of the search for deletions that can be wiped, and thereby the time that Apply needs for the result.
	searchStepTimeout = time.Second
	// shortStepTimeout replaces it during an erasure, each of whose steps may have to wait for one of the search.
	shortStepTimeout = 50 * time.Millisecond
)

// stepTimeout returns the time for one step of a search.
func (eraser *Eraser) stepTimeout() time.Duration {
	if eraser.hasErasureAfter(eraser.finishedPosition()) {
		return shortStepTimeout
	}
	return searchStepTimeout
}

// deletionRound is the leader's progress through one round. Only the Eraser's loop uses it.
type deletionRound struct {
	backlog backlog        // the deletions that wait for the next round
	reducer ExtractReducer // removes the retained fields that no projection reads any more

	pendingPermits      []event.Command // proposed once the search has ended and all live nodes have a snapshot
	minSnapshotPosition uint64          // position that every live node's snapshot must include
	resumePosition      uint64          // position at which the search resumes; 0 if no search is in progress

	// These are the inputs of the last search, which is repeated only if one of them changes.
	searchedDeletions *removed.Deletions
	searchedCatalog   *projection.Catalog
	searchedUndoLimit uint64

	undoLimitPosition  uint64 // deletions up to this position can no longer be undone, so they may be wiped
	nextUndoExpiryTime int64  // earliest log time at which undoLimitPosition advances
}

// isSearching reports whether a search has begun, and needs more steps.
func (round *deletionRound) isSearching() bool { return round.resumePosition > 0 }

// hasPermitsReady reports whether a search has ended and has found deletions to wipe.
func (round *deletionRound) hasPermitsReady() bool {
	return round.pendingPermits != nil && !round.isSearching()
}

// discardSearch drops the results of the search, so that the next one examines all deletions again.
func (round *deletionRound) discardSearch() {
	round.pendingPermits = nil
	round.resumePosition = 0
	round.searchedDeletions = nil
	round.backlog = backlog{}
}

// permitWipes proposes wipe permits on the leader. On other nodes it takes the snapshots that the leader waits for. The log
// already permits wiping up to permittedPosition.
func (eraser *Eraser) permitWipes(ctx context.Context, permittedPosition uint64) error {
	if leader, _ := eraser.cluster.Leader(); leader == eraser.serverID {
		// Evaluate this only once. Otherwise the wipe that the first call below starts would always delay the second.
		mustDelay := sync.OnceValue(func() bool { return eraser.mustDelayPermit(ctx) })
		return errors.Join(eraser.permitErasureWipes(ctx, mustDelay), eraser.reduceExtracts(ctx), eraser.permitDeletionWipes(ctx, permittedPosition, mustDelay))
	}

	// A former leader abandons its work. The new leader derives its own from the log.
	eraser.deletionRound = deletionRound{}
	eraser.awaitedErasure = pendingErasure{}
	eraser.reductionDueTime.Store(0)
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
	localPosition := eraser.machine.Storage().PurgedThrough(eraser.finishedPosition())
	if localPosition < permittedPosition {
		return nil
	}

	if !round.isSearching() && round.pendingPermits == nil {
		round.backlog.endRound(time.Now())
	}
	if !round.hasPermitsReady() {
		if err := eraser.searchPermitCandidates(ctx); err != nil {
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

// errReductionPostponed ends a step of the ExtractReducer that has found something to do while erasures have precedence.
var errReductionPostponed = errors.New("the reduction waits for erasures")

// reduceExtracts runs one step of the ExtractReducer. Each step may append an erasure of extracts, which delays the permit of all
// earlier erasures (ErasurePermitCommands) or restarts their sweep. It therefore waits for those, but no longer than the rows of
// deleted streams do.
func (eraser *Eraser) reduceExtracts(ctx context.Context) error {
	reducer := &eraser.deletionRound.reducer
	now := eraser.cluster.LogTime()
	// Without an undo period, the delay still leaves some time to roll a definition back.
	if err := reducer.Observe(eraser.machine, now, eraser.keepDeleted+eraser.wipeDeadline/delayShare); err != nil {
		return err
	}

	dueTime := eraser.reductionDueTime.Load()
	isOverdue := dueTime > 0 && time.Duration(now-dueTime) > eraser.maxPostponeTime()
	mustWait := eraser.machine.Erasures().NewestPosition() > eraser.finishedPosition() && !isOverdue
	if mustWait && dueTime > 0 {
		return nil
	}
	err := reducer.Step(ctx, eraser.machine, eraser.stepTimeout(), func(commands []event.Command) error {
		if mustWait && len(commands) > 0 {
			return errReductionPostponed
		}
		return eraser.propose(ctx, commands...)
	})
	switch {
	case errors.Is(err, errReductionPostponed):
		eraser.reductionDueTime.Store(now)
		return nil
	case err == nil:
		eraser.reductionDueTime.Store(0)
	}
	return err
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

// searchPermitCandidates runs one step of the search for deletions whose payloads can be wiped, and queues a permit for
// what it finds. No search starts unless the deletions or projections have changed, or the undo limit has advanced.
func (eraser *Eraser) searchPermitCandidates(ctx context.Context) error {
	round := &eraser.deletionRound
	deletions := eraser.machine.Deletions()
	catalog := eraser.machine.Catalog()
	undoLimit, err := eraser.advanceUndoLimit(ctx)
	if err != nil {
		return err
	}
	round.backlog.observe(deletions, undoLimit, time.Now())
	unchanged := deletions == round.searchedDeletions && catalog == round.searchedCatalog && undoLimit == round.searchedUndoLimit
	nothingNew := !round.isSearching() && unchanged
	if nothingNew {
		return nil
	}

	if !round.isSearching() {
		isDue, err := round.backlog.takeIfDue(ctx, eraser.machine, min(deletions.NewestPosition(), undoLimit), time.Now(), eraser.wipeDeadline)
		if !isDue {
			return err
		}
		round.searchedDeletions = deletions
		round.searchedCatalog = catalog
		round.searchedUndoLimit = undoLimit
	}

	endPosition := min(round.searchedDeletions.NewestPosition(), round.searchedUndoLimit)
	found, err := FindPermitCandidates(ctx, eraser.machine, round.resumePosition, endPosition, eraser.stepTimeout())
	if err == nil {
		err = eraser.queuePermit(ctx, &found)
	}

	round.resumePosition = found.ResumePosition
	if err != nil {
		round.discardSearch()
	}
	// Require snapshots from this position on, because an older one may contain a projection that needs the payloads.
	_, round.minSnapshotPosition = eraser.machine.Applied()
	return err
}

// queuePermit stores the extracts of the deletions in found, so that no rebuild needs their payloads, and queues their wipe
// permit.
func (eraser *Eraser) queuePermit(ctx context.Context, found *PermitCandidates) error {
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

// These bound how long the leader holds back new erasures while nodes are still removing the payloads of earlier ones.
const (
	minPermitDelay = 30 * time.Second
	maxPermitDelay = 8 * time.Minute
)

var errPermitDelayed = task.Waiting("nodes are still removing the payloads of earlier erasures")

// pendingErasure is an erasure that gets its wipe permit once every live node has a snapshot that includes
// minSnapshotPosition.
type pendingErasure struct {
	lastPart            removed.ErasedPart // the erasure's latest system event; a large erasure has several
	minSnapshotPosition uint64
}

// keepOrReplace chooses whether the leader keeps waiting for the snapshots that awaited needs, or switches to newest. It
// switches only if awaited already has its permit or newest continues the same erasure, because a slow follower would never
// catch up with a target that keeps moving.
func (awaited pendingErasure) keepOrReplace(newest pendingErasure, permittedPosition uint64) pendingErasure {
	isDone := awaited.lastPart.Position <= permittedPosition
	continuesSame := newest.lastPart.ID == awaited.lastPart.ID && newest.lastPart.Position > awaited.lastPart.Position
	if isDone || continuesSame {
		return newest
	}
	return awaited
}

// permitErasureWipes runs on the leader. It proposes the wipe permit for erasures once no live node's snapshot needs their
// payloads.
func (eraser *Eraser) permitErasureWipes(ctx context.Context, mustDelay func() bool) error {
	// Start the delay when a new permit appears. It is taken from the log, so that a previous leader's permit counts too.
	permittedPosition, _ := eraser.machine.Erasures().LastPermit()
	for part := range eraser.machine.Erasures().PartsAfter(eraser.permitDelay.lastPermitted.Position) {
		if part.Position == permittedPosition {
			eraser.permitDelay.notePermit(part, time.Now())
		}
	}

	lastPart, minSnapshotPosition := eraser.machine.Storage().NextErasureToPermit()
	if minSnapshotPosition == 0 { // no erasure is ready for a permit
		return nil
	}
	if mustDelay() {
		return errPermitDelayed
	}

	// A crash must not revert any node to a state that needs the payloads, so collect snapshots first.
	newest := pendingErasure{lastPart: lastPart, minSnapshotPosition: minSnapshotPosition}
	eraser.awaitedErasure = eraser.awaitedErasure.keepOrReplace(newest, permittedPosition)
	if err := eraser.awaitSnapshots(ctx, eraser.awaitedErasure.minSnapshotPosition); err != nil {
		return err
	}
	commands, err := ErasurePermitCommands(ctx, eraser.machine, eraser.awaitedErasure.lastPart)
	eraser.awaitedErasure = pendingErasure{}
	if err != nil {
		return err
	}
	return eraser.propose(ctx, commands...)
}

// permitDelay makes the leader delay the next wipe permit while nodes are still wiping earlier erasures. Each permit
// restarts every node's pass over its files, so with frequent erasures no pass would otherwise finish.
type permitDelay struct {
	lastPermitted removed.ErasedPart // the latest erasure that nodes are permitted to wipe
	permitTime    time.Time          // when this node, as the leader, first saw that permit
	maxDelay      time.Duration      // longest delay of the next permit after permitTime; 0 once no node is wiping
}

// notePermit records that nodes were permitted to wipe the erasures up to last. If that interrupts a running wipe, the next
// delay doubles, so that it adapts to how long a wipe takes in this store.
func (d *permitDelay) notePermit(last removed.ErasedPart, now time.Time) {
	wait := min(max(2*d.maxDelay, minPermitDelay), maxPermitDelay)
	*d = permitDelay{lastPermitted: last, permitTime: now, maxDelay: wait}
}

// mustWait reports whether the leader must delay the next wipe permit. It resets the delay once no node is wiping, or the
// last permit is old.
func (d *permitDelay) mustWait(now time.Time, anyNodeIsWiping func(removed.ErasedPart) bool) bool {
	if d.maxDelay == 0 || now.Sub(d.permitTime) > 2*maxPermitDelay || !anyNodeIsWiping(d.lastPermitted) {
		d.maxDelay = 0
		return false
	}
	return now.Sub(d.permitTime) < d.maxDelay
}

// mustDelayPermit reports whether the leader must delay the next wipe permit, because a reachable node is still wiping.
func (eraser *Eraser) mustDelayPermit(ctx context.Context) bool {
	return eraser.permitDelay.mustWait(time.Now(), func(part removed.ErasedPart) bool {
		return isWiping(eraser.LocalProgress(part.Position)) || slices.ContainsFunc(eraser.PeerProgress(ctx, part.ID), isWiping)
	})
}

// isWiping reports whether a node is actively wiping payloads. It is false while the node is blocked by a failure, by S3 Object Lock or by
// an old data directory that the operator must delete, because those may last for days.
func isWiping(node api.ErasureNode) bool {
	isWipingArchive := node.Archive != nil && !node.Archive.Gone && node.Archive.KeptUntil.IsZero()
	isWipedLocally := node.Gone || node.Phase == phaseArchive.String() || node.Phase == phaseMovedAside.String()
	hasPermit := node.Released
	return hasPermit && node.Failure == "" && (!isWipedLocally || isWipingArchive)
}

package removal

import (
	"context"
	"slices"
	"time"

	"cairn/client/api"
	"cairn/feature/task"
	"cairn/fsm/removed"
)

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
	permitTime    time.Time // when this node, as the leader, first saw that permit
	maxDelay      time.Duration // longest delay of the next permit after permitTime; 0 once no node is wiping
}

// notePermit records that nodes were permitted to wipe the erasures up to last. If that interrupts a running wipe, the next delay doubles, so
// that it adapts to how long a wipe takes in this store.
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
	return node.Released && node.Failure == "" && (!isWipedLocally || isWipingArchive) // Released means that the node has applied the permit
}

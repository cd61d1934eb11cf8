package removal

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sort"
	"time"

	"cairn/client/api"
	"cairn/event"
	"cairn/fsm"
	"cairn/fsm/removed"
)

// Most waits of a removal are normal, and no task reports them. This file tells how long removed data has been on the node's
// disk, and reports the wait as a failure of the task "removal-deadline" once it has lasted too long.

const (
	// overdueInterval is the interval between two checks, which may read all events of a deletion.
	overdueInterval = 10 * time.Second
	// overdueGrace is how long a removal must stay overdue before it is reported. After a restart or an outage, a node first needs
	// time to wipe, or only to check, the data of old removals.
	overdueGrace = time.Minute
)

// overdueReporter is the state of that task. Only its goroutine uses it.
type overdueReporter struct {
	eraser           *Eraser
	checkTime        time.Time
	err              error     // the result of the check at that time
	since            time.Time // time of the first of the consecutive checks that have failed
	completePosition uint64    // the erasures up to this position were complete
}

// step returns the result of the latest check, if that has been an error for overdueGrace.
func (r *overdueReporter) step(ctx context.Context) error {
	if time.Since(r.checkTime) >= overdueInterval {
		wasOverdue := r.err != nil
		r.err = r.check(ctx)
		r.checkTime = time.Now()
		if !wasOverdue {
			r.since = r.checkTime
		}
	}
	if r.checkTime.Sub(r.since) < overdueGrace {
		return nil
	}
	return r.err
}

// check returns an error that names the oldest overdue erasure and deletion, with the reasons.
func (r *overdueReporter) check(ctx context.Context) error {
	deadline := cmp.Or(r.eraser.wipeDeadline, DefaultWipeDeadline)
	return errors.Join(r.checkErasures(deadline), r.eraser.checkDeletions(ctx, deadline))
}

// checkErasures returns an error if the oldest incomplete erasure has exceeded the deadline, or waits for the archive of another log.
func (r *overdueReporter) checkErasures(deadline time.Duration) error {
	eraser := r.eraser
	r.completePosition = min(r.completePosition, eraser.finishedPosition()) // new files must be checked again
	parts := slices.Collect(eraser.machine.Erasures().PartsAfter(r.completePosition))
	first := sort.Search(len(parts), func(i int) bool {
		reason, _ := erasureWait(eraser.LocalProgress(parts[i].Position), time.Now())
		return reason != ""
	})
	if first == len(parts) {
		if first > 0 && eraser.LocalProgress(parts[first-1].Position).Phase == phaseComplete.String() {
			r.completePosition = parts[first-1].Position
		}
		return nil
	}

	oldest := parts[first]
	age := time.Duration(eraser.cluster.LogTime() - oldest.Time)
	reason, needsOperator := erasureWait(eraser.LocalProgress(oldest.Position), time.Now())
	if reason == "" || age <= deadline && !needsOperator {
		return nil
	}
	return fmt.Errorf("erasure %s is incomplete after %s: %s", oldest.ID, age.Round(time.Second), reason)
}

// erasureWait returns what an erasure waits for on a node, or "" if it is complete there. It also returns "" for a retention lock,
// which no operator can lift, and for moved-aside data, which another task reports.
func erasureWait(node api.ErasureNode, now time.Time) (reason string, needsOperator bool) {
	switch {
	case node.Phase == phaseComplete.String() || node.Phase == phaseMovedAside.String():
		return "", false
	case node.Phase == phaseArchive.String() && node.Archive != nil:
		for _, other := range node.Archive.EarlierLogs() {
			if !other.Gone && !other.KeptUntil.After(now) {
				return fmt.Sprintf("the archive of another log still has its payloads: %s", other.Reason), true
			}
		}
		if node.Archive.Gone || node.Archive.KeptUntil.After(now) {
			return "", false
		}
		return cmp.Or(node.Archive.Reason, node.Waiting), false
	}
	return cmp.Or(node.Failure, node.Waiting), false
}

// checkDeletions returns an error if deleted data is still in this node's files although the deadline has passed.
func (eraser *Eraser) checkDeletions(ctx context.Context, deadline time.Duration) error {
	v := eraser.machine.View(0)
	defer v.Close()
	now := eraser.cluster.LogTime()
	if position, deletedAt := eraser.oldestDeletion(v); position > 0 && time.Duration(now-deletedAt) > eraser.keepDeleted+deadline {
		reason, err := eraser.deletionWait(ctx, v, position)
		if err != nil {
			return fmt.Errorf("examine the overdue deletion at position %d: %w", position, err)
		}
		return fmt.Errorf("the data of the deletion at position %d is still on disk after %s: %s",
			position, time.Duration(now-deletedAt).Round(time.Second), reason)
	}
	if dueAt := eraser.reductionDueTime.Load(); dueAt > 0 && time.Duration(now-dueAt) > deadline {
		return errors.New("retained fields that no projection reads are still on disk: their removal waits for erasures")
	}
	return nil
}

// deletionWait returns why the payloads of the deletion at a position are still in this node's files.
func (eraser *Eraser) deletionWait(ctx context.Context, v *fsm.View, position uint64) (string, error) {
	if !v.Deletions.IsPermitted(position) {
		found, err := FindPermitCandidates(ctx, eraser.machine, position-1, position, searchStepTimeout)
		if names := slices.Sorted(maps.Keys(found.Reasons)); len(names) > 0 {
			return fmt.Sprintf("projection %s %s", names[0], found.Reasons[names[0]]), err
		}
		if permitErr := *eraser.permitErr.Load(); permitErr != nil {
			return permitErr.Error(), err
		}
		return "the leader has not permitted its removal yet", err
	}

	permittedPosition, _ := v.Erasures.LastPermit()
	for part := range v.Erasures.PartsAfter(permittedPosition) {
		if part.Position < v.Deletions.LastPermitPosition() { // see Storage.WipeTarget
			return "it waits for erasure " + part.ID, nil
		}
		break
	}
	s := eraser.sweep.Load()
	if errors.Is(s.waitReason, errDeletedRowsRemain) {
		deletion, err := removed.ReadDeletion(v.Log(), position)
		if err != nil {
			return "", err
		}
		if g := eraser.machine.Storage().LaggingGeneration(deletion, s.permittedPosition); g != nil {
			return fmt.Sprintf("projection %s has not processed it yet", g.Name), nil
		}
	}
	if s.waitReason != nil {
		return s.waitReason.Error(), nil
	}
	if s.phase >= phaseSavepoint && s.phase < phaseArchive {
		return phaseTexts[s.phase].waiting, nil
	}
	return phaseTexts[phaseSegments].waiting, nil
}

// DeletedDataAge returns the age in seconds of the oldest deletion or erasure whose data may still be in this node's files, or 0 if
// there is none. On the leader, it includes retained fields that no projection reads any more.
func (eraser *Eraser) DeletedDataAge() float64 {
	v := eraser.machine.View(0)
	defer v.Close()
	var times []int64
	if position, deletedAt := eraser.oldestDeletion(v); position > 0 {
		times = append(times, deletedAt)
	}
	for part := range v.Erasures.PartsAfter(eraser.sweptPosition()) {
		times = append(times, part.Time)
		break
	}
	if dueAt := eraser.reductionDueTime.Load(); dueAt > 0 {
		times = append(times, dueAt-int64(eraser.keepDeleted)) // like the age of a deletion, it includes the undo period
	}
	if len(times) == 0 {
		return 0
	}
	return time.Duration(max(1, eraser.cluster.LogTime()-slices.Min(times))).Seconds()
}

// sweptPosition returns the position up to which a sweep has passed over the node's current files.
func (eraser *Eraser) sweptPosition() uint64 {
	position := eraser.machine.Storage().SweptPosition()
	if s := eraser.sweep.Load(); s.fileSet == eraser.currentFileSet() { // the sweep may be waiting only for the archive
		position = max(position, s.locallyWipedPosition)
	}
	return position
}

// oldestDeletion returns the oldest deletion whose payloads may still be in this node's files. position is 0 if there is none, or
// if it cannot be read.
func (eraser *Eraser) oldestDeletion(v *fsm.View) (position uint64, logTime int64) {
	if v.Deletions == nil {
		return 0, 0
	}
	storage := eraser.machine.Storage()
	wipedPosition := storage.ReclaimedThrough(storage.PurgedThrough(eraser.sweptPosition()))

	var waiting []uint64
	position, ok := v.Deletions.Next(eraser.firstUnpermitted.Load())
	for ; ok && v.Deletions.IsPermitted(position); position, ok = v.Deletions.Next(position + 1) {
		eraser.firstUnpermitted.Store(position + 1)
	}
	if ok {
		waiting = append(waiting, position)
	}
	if position, ok := v.Deletions.NextPermit(wipedPosition + 1); ok {
		waiting = append(waiting, deletionsOfPermit(v, position)...)
	}
	if len(waiting) == 0 {
		return 0, 0
	}
	oldest, err := v.Event(slices.Min(waiting))
	if err != nil {
		return 0, 0
	}
	return oldest.Position, oldest.Time
}

// deletionsOfPermit returns the positions of the deletions that a wipe permit lists, or nil if it cannot be read.
func deletionsOfPermit(v *fsm.View, position uint64) []uint64 {
	e, err := v.Event(position)
	if err != nil {
		return nil
	}
	permit, err := event.DecodeRelease(&e)
	if err != nil {
		return nil
	}
	return permit.Deletions
}

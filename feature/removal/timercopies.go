package removal

import (
	"cmp"
	"context"
	"errors"
	"math"
	"time"

	"cairn/event"
	"cairn/feature/work"
	"cairn/fsm"
	"cairn/fsm/group"
)

// A timer (a scheduled append) is identified by the position of the event that set it. The event at the next position holds
// a copy of the events that the timer will append, and the timer keeps that copy after it was cancelled, replaced or
// rejected.
//
// Once one of the timer's streams is deleted, a second deletion removes the copy. The request that deleted the stream
// proposes it. The leader's Expirer does so for interrupted requests, for expiry, and for timers that were still pending.
// Only a request covers the timers of streams that have no events, because no deletion in the log names those streams.

// timerCopiesTimeout limits how long one step of the Expirer spends on the copies in timers.
const timerCopiesTimeout = 3 * time.Second

func canDeleteTimerCopies(m fsm.Reader) bool {
	return m.Groups().Timers() && m.ClusterVersion() >= event.ClusterVersionEndedTimers
}

// PlanTimerDeletion returns the command that deletes the next batch of copies in orphaned timers, which are the finished
// timers of deleted streams. It returns nil if there are none.
func PlanTimerDeletion(ctx context.Context, m fsm.Reader) (*event.Command, error) {
	if !canDeleteTimerCopies(m) {
		return nil, nil
	}
	v := m.View(0)
	defer v.Close()
	orphans, err := v.OrphanedTimers(ctx, event.MaxDeletedStreams)
	if err != nil {
		return nil, err
	}
	c, _, err := planCopyDeletion(v, orphans, func(*work.Timer) bool { return true })
	return c, err
}

// planCopyDeletion returns the command that deletes the copies in the timers that isCovered accepts, or nil if there are
// none. The command's size is limited, so it covers only timerPositions[:examined]. timerPositions must be ascending.
func planCopyDeletion(v *fsm.View, timerPositions []uint64, isCovered func(*work.Timer) bool) (_ *event.Command, examined int, _ error) {
	body := event.StreamsDeleted{Deletion: event.NewID(), History: v.History()}
	var outlines event.TimersOutlined
	outlineBytes := 0
	for ; examined < min(len(timerPositions), event.MaxDeletedStreams) && outlineBytes < maxPartBytes; examined++ {
		if v.IsPayloadHidden(timerPositions[examined] + 1) { // the copy is already erased or deleted
			continue
		}
		t, err := work.TimerAt(v, timerPositions[examined])
		if err != nil {
			return nil, 0, err
		}
		isChanging := t.Result == "" || t.Append == nil // it has ended, or was removed, after the view was opened
		if isChanging || !isCovered(&t) {
			continue
		}
		deleted, outline := t.Deletion()
		body.Timers = append(body.Timers, deleted)
		outlines.Timers = append(outlines.Timers, outline)
		outlineBytes += len(outline.Outline)
	}
	if len(body.Timers) == 0 {
		return nil, examined, nil
	}
	c, err := event.SystemCommand(event.StreamDeletions, event.TypeStreamsDeleted, body)
	if err != nil {
		return nil, 0, err
	}
	// The same append stores an outline of each timer: the streams and types of its events, which permission checks and
	// retries still need.
	outlined, err := event.SystemCommand(event.StreamTimers, event.TypeTimersOutlined, outlines)
	c.Append.Events = append(c.Append.Events, outlined.Append.Events...)
	return &c, examined, err
}

// isConcurrentDeletion reports whether err means that another node has deleted some of the same copies.
func isConcurrentDeletion(err error) bool {
	refused, isRefused := errors.AsType[*fsm.RefusedError](err)
	return isRefused && refused.Transient
}

// deleteTimerCopies commits the results of PlanTimerDeletion until there are none. more is true if timerCopiesTimeout did not
// suffice.
func deleteTimerCopies(
	ctx context.Context, m fsm.Reader, commit func(context.Context, event.Command) (event.Outcome, error),
) (more bool, err error) {
	limited, cancel := context.WithTimeout(ctx, timerCopiesTimeout)
	defer cancel()
	for {
		c, err := PlanTimerDeletion(limited, m)
		if c == nil || err != nil {
			return ranOutOfTime(ctx, err)
		}
		_, err = commit(ctx, *c)
		if err != nil && !isConcurrentDeletion(err) {
			return false, err
		}
	}
}

// ranOutOfTime reports whether err only means that a time limit within ctx has passed. Otherwise it returns err.
func ranOutOfTime(ctx context.Context, err error) (bool, error) {
	if errors.Is(err, context.DeadlineExceeded) && ctx.Err() == nil {
		return true, nil
	}
	return false, err
}

// finishedTimers returns the selected timers that had ended by a position, in ascending order. It returns none if the
// cluster cannot delete their copies.
func (remover *Remover) finishedTimers(
	ctx context.Context, selection fsm.TimerSelection, maxEndPosition uint64,
) (finished []uint64, err error) {
	if !canDeleteTimerCopies(remover.Reads) {
		return nil, nil
	}
	v := remover.Reads.View(0)
	defer v.Close()
	timers, err := v.Timers(ctx, selection)
	if err != nil {
		return nil, err
	}
	for _, timer := range timers {
		_, endPosition, err := group.TimerState(v.State(), timer)
		if err != nil {
			return nil, err
		}
		if endPosition > 0 && endPosition <= min(maxEndPosition, v.Position()) {
			finished = append(finished, timer)
		}
	}
	return finished, nil
}

// losesCopy reports whether a request that deletes the streams of a finished timer removes its copy. A timer that fired after the
// deletion has recreated its stream, and keeps it.
func losesCopy(t *work.Timer) bool { return t.Result != event.TimerFired || t.Deleted }

// countTimerCopies returns how many of the selected timers have finished and would lose their copies. It omits those whose copies
// would be removed together with the events that they appended.
func (remover *Remover) countTimerCopies(ctx context.Context, selection fsm.TimerSelection) (count uint64, err error) {
	timers, err := remover.finishedTimers(ctx, selection, math.MaxUint64)
	if err != nil {
		return 0, err
	}
	v := remover.Reads.View(0)
	defer v.Close()
	for _, position := range timers {
		if v.IsPayloadHidden(position + 1) { // the copy is already erased or deleted
			continue
		}
		t, err := work.TimerAt(v, position)
		if err := cmp.Or(err, ctx.Err()); err != nil {
			return 0, err
		}
		if losesCopy(&t) {
			count++
		}
	}
	return count, nil
}

// deleteCopiesInTimers removes the copies in the selected timers that had ended by maxEndPosition, once a request has
// deleted their streams. deletionID is the ID of the request's final event: a request that has one does not cover the timers
// that ended after its first command.
func (remover *Remover) deleteCopiesInTimers(
	ctx context.Context, selection fsm.TimerSelection, maxEndPosition uint64, deletionID string,
) error {
	firstCommand, err := remover.firstDeletionCommand(ctx, deletionID)
	if err != nil {
		return err
	}
	timers, err := remover.finishedTimers(ctx, selection, earliest(maxEndPosition, firstCommand))
	if err != nil {
		return err
	}

	// Commit one batch at a time. If another node has deleted some of the same copies, plan that batch again.
	for len(timers) > 0 {
		v := remover.Reads.View(0)
		c, examined, err := planCopyDeletion(v, timers, losesCopy)
		v.Close()
		err = cmp.Or(err, ctx.Err())
		if err == nil && c != nil {
			_, err = remover.Commit(ctx, *c)
		}
		if err == nil {
			timers = timers[examined:]
		} else if !isConcurrentDeletion(err) {
			return err
		}
	}
	return nil
}

// deleteStreamTimerCopies calls deleteCopiesInTimers for a request that has committed plan. It ignores a failure if plan
// has events, because the Expirer then repeats the work, and reports its own errors.
func (remover *Remover) deleteStreamTimerCopies(ctx context.Context, request *DeleteRequest, plan *DeletePlan) error {
	maxEndPosition := uint64(math.MaxUint64)
	if request.Target.BeforeVersion > 0 { // a truncation covers the timers that had ended by its last event
		positions, err := plan.Positions()
		if err != nil || len(positions) == 0 {
			return err
		}
		maxEndPosition = positions[len(positions)-1]
	}
	err := remover.deleteCopiesInTimers(ctx, fsm.TimerSelection{Streams: []string{request.Target.Stream}}, maxEndPosition, request.EventID)
	if err != nil && plan.EventCount > 0 {
		remover.Logger.Debug("leaving the copies in timers to the leader", "error", err)
		return nil
	}
	return err
}

package removal

import (
	"context"
	"errors"
	"time"

	"cairn/event"
	"cairn/feature/work"
	"cairn/fsm"
)

// A timer keeps its copy of its events after it was cancelled, replaced or rejected. Once one of its streams is deleted,
// another deletion removes that copy. The request that deleted the stream proposes it. The leader's Expirer does so for
// interrupted requests, for expiry, and for timers that were still pending.

// timersTime limits how long a request, or one step of the Expirer, spends on the copies in timers.
const timersTime = 3 * time.Second

// PlanTimerDeletion returns the command that deletes the next batch of copies that fsm.View.OrphanedTimers finds, or nil if
// there are none.
func PlanTimerDeletion(ctx context.Context, m fsm.Reader) (*event.Command, error) {
	if !m.Groups().Timers() || m.ClusterVersion() < event.ClusterVersionEndedTimers {
		return nil, nil
	}
	v := m.View(0)
	defer v.Close()
	orphans, err := v.OrphanedTimers(ctx, event.MaxDeletedStreams)
	if err != nil {
		return nil, err
	}

	// Streams must be an empty list rather than null, for the programs that read '$deletions'.
	body := event.StreamsDeleted{Deletion: event.NewID(), Streams: []event.DeletedStream{}, History: v.History()}
	size := 0
	for i := 0; i < len(orphans) && size < partBytes; i++ {
		t, err := work.TimerAt(v, orphans[i])
		if err != nil {
			return nil, err
		}
		isChanging := t.Result == "" || t.Append == nil // it has ended, or was removed, after the view was opened
		if isChanging {
			continue
		}
		deleted := t.Deletion()
		body.Timers = append(body.Timers, deleted)
		size += len(deleted.Outline)
	}
	if len(body.Timers) == 0 {
		return nil, nil
	}
	c, err := event.SystemCommand(event.StreamDeletions, event.TypeStreamsDeleted, body)
	return &c, err
}

// deleteTimerCopies commits the results of PlanTimerDeletion until there are none. more is true if timersTime did not
// suffice.
func deleteTimerCopies(
	ctx context.Context, m fsm.Reader, commit func(context.Context, event.Command) (event.Outcome, error),
) (more bool, err error) {
	limited, cancel := context.WithTimeout(ctx, timersTime)
	defer cancel()
	for {
		c, err := PlanTimerDeletion(limited, m)
		if c == nil || err != nil {
			return ranOutOfTime(ctx, err)
		}
		_, err = commit(ctx, *c)
		refused, isRefused := errors.AsType[*fsm.RefusedError](err)
		isOvertaken := isRefused && refused.Transient // another node has deleted some of the copies
		if err != nil && !isOvertaken {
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

// finishDeletion removes the copies in the timers of the streams that a request has deleted. A failure does not fail the
// request, because the deletion has committed. The Expirer repeats the work, and reports its own errors.
func (s *Remover) finishDeletion(ctx context.Context) {
	more, err := deleteTimerCopies(ctx, s.Reads, s.Commit)
	if more || err != nil {
		s.Logger.Debug("leaving the copies in timers to the leader", "error", err)
	}
}

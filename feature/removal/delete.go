package removal

import (
	"context"
	"errors"
	"slices"

	"cairn/client/api"
	"cairn/event"
	"cairn/feature/task"
	"cairn/feature/work/dispatch"
	"cairn/fsm"
)

// DeleteRequest is a request to delete a stream, or its first versions.
type DeleteRequest struct {
	Target           DeleteTarget
	ExpectedVersions []uint64 // expected stream versions; empty means any
	EventID          string   // ID of the deletion's final event, derived from the idempotency key; empty without a key
	Requester        string   // the requester, as supplied by the client
	partlyCommitted  bool     // part of the deletion has already committed
	continues        bool     // this is a batch of a deletion by prefix, and another batch follows
}

// expectedVersionBelow returns the largest expected version that is less than version, or 0 if there is none.
func (r *DeleteRequest) expectedVersionBelow(version uint64) (largest uint64) {
	for _, v := range r.ExpectedVersions {
		if v < version {
			largest = max(largest, v)
		}
	}
	return largest
}

// VersionError reports that a stream is not at a version that a DeleteRequest expects.
type VersionError struct{ event.Conflict }

func (e *VersionError) Error() string { return e.String() }

// planDeletion finds the committed events that the request would delete. version is the stream's current version, or 0 if the
// stream is already fully deleted.
func (remover *Remover) planDeletion(ctx context.Context, request *DeleteRequest) (plan DeletePlan, version uint64, err error) {
	if err := remover.AwaitCurrent(ctx); err != nil {
		return plan, 0, err
	}
	if version := remover.Reads.ClusterVersion(); version < event.ClusterVersionDeletions {
		return plan, 0, &fsm.RefusedError{Reason: fsm.TooOldToDelete(version)}
	}

	targets := []DeleteTarget{request.Target}
	plan, err = remover.planUpToFirstCommand(ctx, request.EventID, targets)
	request.Target = targets[0]
	if err != nil {
		if invalid, ok := errors.AsType[*event.InvalidError](err); ok {
			err = task.Reject(api.CodeInvalidRequest, "%v", invalid)
		}
		return plan, 0, err
	}

	// Read the version after planning. A concurrent append then fails the version check, instead of being deleted
	// without the client's consent.
	v := remover.Reads.View(0)
	defer v.Close()
	version, err = v.Version(request.Target.Stream)
	if err != nil {
		return plan, 0, err
	}
	if version > 0 && len(request.ExpectedVersions) > 0 && !slices.Contains(request.ExpectedVersions, version) {
		earlierAttemptCommitted, err := remover.hasDeletionEvent(firstEventID(request.EventID))
		if err != nil {
			return plan, 0, err
		}
		// A partly committed deletion must finish although the stream has grown. Limit it to the expected version, which
		// keeps the newer events.
		if request.partlyCommitted || earlierAttemptCommitted {
			request.Target.BeforeVersion = earliest(request.Target.BeforeVersion, request.expectedVersionBelow(version)+1)
			request.ExpectedVersions = nil
			return remover.planDeletion(ctx, request)
		}
		return plan, 0, &VersionError{event.Conflict{
			Kind:     event.StreamAtVersion,
			Stream:   request.Target.Stream,
			Expected: request.ExpectedVersions[0],
			Actual:   version,
		}}
	}

	// The stream has no visible event. Deleting it again succeeds without effect, but a stream that never existed is an
	// error.
	if version == 0 {
		deletedVersion, err := v.WithDeleted().Version(request.Target.Stream)
		if err != nil {
			return plan, 0, err
		}
		if deletedVersion == 0 {
			return plan, 0, remover.checkUnusedStream(ctx, request, v.Position())
		}
		return plan, 0, nil
	}
	return plan, version, nil
}

// checkUnusedStream returns a not-found error for the deletion of a stream that has never had events. It returns nil if
// timers for that stream had ended by position, because the request then deletes the events that they hold.
func (remover *Remover) checkUnusedStream(ctx context.Context, request *DeleteRequest, position uint64) error {
	if request.Target.BeforeVersion == 0 && len(request.ExpectedVersions) == 0 {
		timers, err := remover.finishedTimers(ctx, fsm.TimerSelection{Streams: []string{request.Target.Stream}}, position)
		if err != nil || len(timers) > 0 {
			return err
		}
	}
	return task.Reject(api.CodeNotFound, "stream %q does not exist", request.Target.Stream)
}

// PreviewDeletion performs a dry run of a deletion.
func (remover *Remover) PreviewDeletion(ctx context.Context, request *DeleteRequest) (api.DeletionPlan, error) {
	plan, version, err := remover.planDeletion(ctx, request)
	if err != nil {
		return api.DeletionPlan{}, err
	}
	if err := DescribeDeletion(ctx, remover.Reads, &plan); err != nil {
		return api.DeletionPlan{}, err
	}

	positions, err := plan.Positions()
	if err != nil {
		return api.DeletionPlan{}, err
	}
	dependents, err := DependentsOfDeletion(ctx, remover.Reads, request.Target)
	if err != nil {
		return api.DeletionPlan{}, err
	}
	var timerCount uint64
	if request.Target.BeforeVersion == 0 { // the whole stream is deleted
		timerCount, err = remover.countTimerCopies(ctx, fsm.TimerSelection{Streams: []string{request.Target.Stream}})
		if err != nil {
			return api.DeletionPlan{}, err
		}
	}
	groups, err := dispatch.GroupsWith(ctx, remover.Reads, positions)
	return api.DeletionPlan{
		Stream:    request.Target.Stream,
		Version:   version,
		Events:    plan.EventCount,
		Bytes:     plan.PayloadBytes,
		Keeping:   plan.ProjectionsKeepingRows,
		Retained:  plan.Retained,
		Ending:    plan.ProjectionsLosingRows,
		Groups:    groups,
		Timers:    timerCount,
		Processes: summarizeDependents(dependents),
	}, err
}

// maxDeletionAttempts is the maximum number of attempts for a deletion that conflicts with concurrent appends.
const maxDeletionAttempts = 20

// Delete commits a deletion and waits until this node hides the events. It can be retried after any error. With an
// idempotency key, no attempt deletes events that were appended after the deletion's first command.
func (remover *Remover) Delete(ctx context.Context, request *DeleteRequest) (api.Deletion, error) {
	result := api.Deletion{Stream: request.Target.Stream}
	for attempt := 1; ; attempt++ {
		plan, _, err := remover.planDeletion(ctx, request)
		// Check for a duplicate after planning. If an earlier attempt commits later than this check, Apply rejects the
		// stale plan.
		isRetry, lookupErr := remover.hasDeletionEvent(request.EventID)
		if isRetry || lookupErr != nil {
			plan = DeletePlan{}
			err = lookupErr
		}
		if err != nil {
			return result, err
		}

		var dependents []DependentWorkflow
		if plan.EventCount > 0 {
			dependents, err = DependentsOfDeletion(ctx, remover.Reads, request.Target)
			if err != nil {
				return result, err
			}
		}

		countBefore := result.Events
		err = remover.commitDeletion(ctx, &plan, request, &result)
		mayHaveCommitted := err != nil && !errors.As(err, new(*fsm.RefusedError))
		if result.Events > countBefore || mayHaveCommitted { // wake workflows now, because a retry may find nothing left to delete
			remover.wakeWorkflows(ctx, dependents)
		}
		if refused, ok := errors.AsType[*fsm.RefusedError](err); ok && refused.Transient && attempt < maxDeletionAttempts {
			request.partlyCommitted = result.Events > 0
			continue // something was appended to the stream, so plan again
		}
		if err != nil {
			return result, err
		}

		// Cancelled and rejected timers still hold copies of events for the stream, which a second deletion removes.
		if err := remover.deleteStreamTimerCopies(ctx, request, &plan); err != nil {
			return result, err
		}
		v := remover.Reads.View(0)
		defer v.Close()
		result.First, err = v.FirstVersion(request.Target.Stream)
		return result, err
	}
}

// commitDeletion commits the plan's commands, one for each part of the deletion, and counts the deleted events in result.
// With an idempotency key, the first and last commands get deterministic event IDs, from which a retry learns whether the
// deletion has begun or finished.
func (remover *Remover) commitDeletion(ctx context.Context, plan *DeletePlan, request *DeleteRequest, result *api.Deletion) error {
	commands, err := plan.Commands(event.History{Log: remover.Reads.LogID(), Ancestors: remover.Reads.Ancestors()}, request.Requester, "")
	if err != nil {
		return err
	}
	firstPartCommitted, err := remover.hasDeletionEvent(firstEventID(request.EventID))
	if err != nil {
		return err
	}

	for i, c := range commands {
		e := &c.Append.Events[0]
		switch {
		case request.EventID == "":
		case i == len(commands)-1 && !request.continues:
			e.ID = request.EventID
			e.IDChosen = true
		case i == 0 && !firstPartCommitted:
			e.ID = firstEventID(request.EventID)
			e.IDChosen = true
		}
		if _, err := remover.Commit(ctx, c); err != nil {
			return err
		}
		result.Events += uint64(plan.parts[i].eventCount)
	}
	return nil
}

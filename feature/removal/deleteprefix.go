package removal

import (
	"context"
	"errors"
	"math"

	"cairn/client/api"
	"cairn/event"
	"cairn/feature/work/dispatch"
	"cairn/fsm"
)

// PrefixDeleteRequest is a request to delete all streams whose names have a prefix.
type PrefixDeleteRequest struct {
	Prefix             string
	EventID, Requester string // as in DeleteRequest
}

// streamBatch is the plan for the next streams of a PrefixDeleteRequest.
type streamBatch struct {
	DeletePlan
	dependents        []DependentWorkflow
	resumeAfterStream string // the name after which the next batch begins; "" if this is the last batch
}

// isLast reports whether no stream with the prefix follows the batch.
func (b *streamBatch) isLast() bool { return b.resumeAfterStream == "" }

// planBatch plans the deletion of the first streams that have the request's prefix and are greater than after.
func (remover *Remover) planBatch(ctx context.Context, request PrefixDeleteRequest, after string) (batch streamBatch, err error) {
	if err := remover.AwaitCurrent(ctx); err != nil {
		return batch, err
	}
	version := remover.Reads.ClusterVersion()
	if version < event.ClusterVersionDeletions {
		return batch, &fsm.RefusedError{Reason: fsm.TooOldToDelete(version)}
	}

	v := remover.Reads.View(0)
	defer v.Close()
	streams, err := v.Streams(request.Prefix, after, event.MaxDeletedStreams+1) // one more than fits, to learn whether another batch follows
	if err != nil {
		return batch, err
	}
	if len(streams) > event.MaxDeletedStreams {
		streams = streams[:event.MaxDeletedStreams]
		batch.resumeAfterStream = streams[len(streams)-1].Stream
	}

	targets := make([]DeleteTarget, len(streams))
	for i := range streams {
		targets[i].Stream = streams[i].Stream
	}
	if batch.DeletePlan, err = remover.planUpToFirstCommand(ctx, request.EventID, targets); err != nil {
		return batch, err
	}
	batch.dependents, err = DependentsOfDeletion(ctx, remover.Reads, targets...)
	return batch, err
}

// PreviewPrefixDeletion performs a dry run of DeletePrefix.
func (remover *Remover) PreviewPrefixDeletion(ctx context.Context, prefix string) (api.PrefixDeletion, error) {
	preview := api.PrefixDeletion{Prefix: prefix}
	var dependents []DependentWorkflow
	listed := map[DependentWorkflow]bool{} // a workflow may depend on streams of several batches
	for after := ""; ; {
		batch, err := remover.planBatch(ctx, PrefixDeleteRequest{Prefix: prefix}, after)
		if err != nil {
			return preview, err
		}
		if err := remover.describeBatch(ctx, &batch.DeletePlan, &preview); err != nil {
			return preview, err
		}

		for _, workflow := range batch.dependents {
			if !listed[workflow] {
				listed[workflow] = true
				dependents = append(dependents, workflow)
			}
		}
		if batch.isLast() {
			preview.Processes = summarizeDependents(dependents)
			preview.Timers, err = remover.countTimerCopies(ctx, fsm.TimerSelection{StreamPrefix: prefix})
			return preview, err
		}
		after = batch.resumeAfterStream
	}
}

// describeBatch adds the effects of one batch's plan to preview.
func (remover *Remover) describeBatch(ctx context.Context, plan *DeletePlan, preview *api.PrefixDeletion) error {
	// DescribeDeletion extends the plan's lists of projections, so start them with those of the earlier batches.
	plan.ProjectionsKeepingRows = preview.Keeping
	plan.ProjectionsLosingRows = preview.Ending
	plan.Retained = preview.Retained
	if err := DescribeDeletion(ctx, remover.Reads, plan); err != nil {
		return err
	}
	preview.Keeping = plan.ProjectionsKeepingRows
	preview.Ending = plan.ProjectionsLosingRows
	preview.Retained = plan.Retained
	preview.Streams += uint64(plan.StreamCount)
	preview.Events += plan.EventCount
	preview.Bytes += plan.PayloadBytes

	positions, err := plan.Positions()
	if err != nil {
		return err
	}
	groups, err := dispatch.GroupsWith(ctx, remover.Reads, positions)
	for _, name := range groups {
		preview.Groups = addName(preview.Groups, name)
	}
	return err
}

// DeletePrefix deletes the streams in batches, in the order of their names, and waits until this node hides them. It can
// be retried after any error. With an idempotency key, no attempt deletes events that were appended after the first batch.
func (remover *Remover) DeletePrefix(ctx context.Context, request PrefixDeleteRequest) (api.PrefixDeletion, error) {
	deleted := api.PrefixDeletion{Prefix: request.Prefix}
	// Finished timers still hold copies of events for the deleted streams. They are removed after the last batch.
	deleteCopies := func() error {
		return remover.deleteCopiesInTimers(ctx, fsm.TimerSelection{StreamPrefix: request.Prefix}, math.MaxUint64, request.EventID)
	}
	after := ""
	attempt := 1
	for {
		batch, err := remover.planBatch(ctx, request, after)
		if err != nil {
			return deleted, err
		}
		// Check for a duplicate after planning. If an earlier attempt commits later than this check, Apply rejects the
		// stale plan.
		isRetry, err := remover.hasDeletionEvent(request.EventID)
		if err != nil {
			return deleted, err
		}
		if isRetry {
			return deleted, deleteCopies()
		}

		err = remover.deleteBatch(ctx, &batch, request, &deleted)
		refused, isRefused := errors.AsType[*fsm.RefusedError](err)
		switch {
		case isRefused && refused.Transient && attempt < maxDeletionAttempts: // something was appended to one of the streams
			attempt++
		case err != nil:
			return deleted, err
		case batch.isLast():
			return deleted, deleteCopies()
		default:
			after = batch.resumeAfterStream
			attempt = 1
		}
	}
}

// deleteBatch commits a batch, and adds what it has deleted to result even if it fails later.
func (remover *Remover) deleteBatch(
	ctx context.Context, batch *streamBatch, request PrefixDeleteRequest, result *api.PrefixDeletion,
) error {
	deletion := DeleteRequest{Requester: request.Requester, EventID: request.EventID, continues: !batch.isLast()}
	var committed api.Deletion
	err := remover.commitDeletion(ctx, &batch.DeletePlan, &deletion, &committed)
	// Wake the dependent workflows unless it is certain that nothing was deleted.
	if committed.Events > 0 || !errors.As(err, new(*fsm.RefusedError)) {
		remover.wakeWorkflows(ctx, batch.dependents)
	}
	result.Events += committed.Events
	result.Streams += batch.countDeletedStreams(committed.Events)
	return err
}

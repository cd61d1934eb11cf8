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

// PrefixDeletion is a request to delete all streams whose names have a prefix.
type PrefixDeletion struct {
	Prefix string
	ID, By string // as in Deletion
}

// streamBatch is the plan for the next streams of a PrefixDeletion.
type streamBatch struct {
	DeletePlan
	needing []NeedingProcess
	next    string // the name after which the next batch begins; "" for the last one
}

// planBatch plans the deletion of the first streams that have the prefix and are greater than after.
func (s *Remover) planBatch(ctx context.Context, prefix, after string) (batch streamBatch, err error) {
	if err := s.AwaitCurrent(ctx); err != nil {
		return batch, err
	}
	version := s.Reads.ClusterVersion()
	if version < event.ClusterVersionDeletions {
		return batch, &fsm.RefusedError{Reason: fsm.TooOldToDelete(version)}
	}

	v := s.Reads.View(0)
	defer v.Close()
	streams, err := v.Streams(prefix, after, event.MaxDeletedStreams+1)
	if err != nil {
		return batch, err
	}
	if len(streams) > event.MaxDeletedStreams {
		streams = streams[:event.MaxDeletedStreams]
		batch.next = streams[len(streams)-1].Stream
	}

	targets := make([]DeleteTarget, len(streams))
	for i := range streams {
		targets[i].Stream = streams[i].Stream
	}
	if batch.DeletePlan, err = PlanDeletion(ctx, s.Reads, targets...); err != nil {
		return batch, err
	}
	batch.needing, err = NeedingDeleted(ctx, s.Reads, targets...)
	return batch, err
}

// PreviewPrefixDeletion performs a dry run of DeletePrefix.
func (s *Remover) PreviewPrefixDeletion(ctx context.Context, prefix string) (api.PrefixDeletion, error) {
	preview := api.PrefixDeletion{Prefix: prefix}
	var needing []NeedingProcess
	listed := map[NeedingProcess]bool{} // a workflow may depend on streams of several batches
	for after := ""; ; {
		batch, err := s.planBatch(ctx, prefix, after)
		if err != nil {
			return preview, err
		}
		if err := s.describeBatch(ctx, &batch.DeletePlan, &preview); err != nil {
			return preview, err
		}

		for _, n := range batch.needing {
			if !listed[n] {
				listed[n] = true
				needing = append(needing, n)
			}
		}
		if batch.next == "" {
			preview.Processes = named(needing)
			preview.Timers, err = s.countCopies(ctx, fsm.TimerSelection{StreamPrefix: prefix})
			return preview, err
		}
		after = batch.next
	}
}

// describeBatch adds the effects of a plan to all.
func (s *Remover) describeBatch(ctx context.Context, p *DeletePlan, all *api.PrefixDeletion) error {
	p.Keeping = all.Keeping
	p.Ending = all.Ending
	if err := DescribeDeletion(ctx, s.Reads, p); err != nil {
		return err
	}
	all.Keeping = p.Keeping
	all.Ending = p.Ending
	all.Streams += uint64(p.Streams)
	all.Events += p.Events
	all.Bytes += p.Bytes

	positions, err := p.Positions()
	if err != nil {
		return err
	}
	groups, err := dispatch.GroupsWith(ctx, s.Reads, positions)
	for _, name := range groups {
		all.Groups = addName(all.Groups, name)
	}
	return err
}

// DeletePrefix deletes the streams in batches, in the order of their names, and waits until this node hides them. It can
// be retried after any error. Once it has deleted the last batch, a retry with the same ID deletes no more streams.
func (s *Remover) DeletePrefix(ctx context.Context, r PrefixDeletion) (api.PrefixDeletion, error) {
	deleted := api.PrefixDeletion{Prefix: r.Prefix}
	finish := func() error {
		return s.finishDeletion(ctx, fsm.TimerSelection{StreamPrefix: r.Prefix}, math.MaxUint64, r.ID)
	}
	after := ""
	tries := 1
	for {
		batch, err := s.planBatch(ctx, r.Prefix, after)
		if err != nil {
			return deleted, err
		}
		repeated, err := s.isDeletion(r.ID) // after planning, as in Delete
		if err != nil {
			return deleted, err
		}
		if repeated {
			return deleted, finish()
		}

		err = s.deleteBatch(ctx, &batch, r, &deleted)
		refused, isRefused := errors.AsType[*fsm.RefusedError](err)
		switch {
		case isRefused && refused.Transient && tries < deletionTries: // something was appended to one of the streams
			tries++
		case err != nil:
			return deleted, err
		case batch.next == "":
			return deleted, finish()
		default:
			after = batch.next
			tries = 1
		}
	}
}

// deleteBatch commits a batch, and adds what it has deleted to done even if it fails later.
func (s *Remover) deleteBatch(ctx context.Context, b *streamBatch, r PrefixDeletion, done *api.PrefixDeletion) error {
	deletion := Deletion{By: r.By}
	if b.next == "" {
		deletion.ID = r.ID
	}
	var committed api.Deletion
	err := s.commitDeletion(ctx, &b.DeletePlan, &deletion, &committed)
	if committed.Events > 0 || !errors.As(err, new(*fsm.RefusedError)) {
		s.wake(ctx, b.needing)
	}
	done.Events += committed.Events
	done.Streams += b.endedBy(committed.Events)
	return err
}

// endedBy returns how many streams are gone once the first parts, which have that many events, are committed.
func (p *DeletePlan) endedBy(events uint64) (streams uint64) {
	for i := 0; events > 0; i++ {
		events -= uint64(p.parts[i].events)
		for _, d := range p.parts[i].Streams {
			if d.Whole {
				streams++
			}
		}
	}
	return streams
}

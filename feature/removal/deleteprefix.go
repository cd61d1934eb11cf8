package removal

import (
	"context"
	"errors"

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
func (s *Remover) planBatch(ctx context.Context, prefix, after string) (b streamBatch, err error) {
	if err := s.AwaitCurrent(ctx); err != nil {
		return b, err
	}
	if version := s.Reads.ClusterVersion(); version < event.ClusterVersionDeletions {
		return b, &fsm.RefusedError{Reason: fsm.TooOldToDelete(version)}
	}
	v := s.Reads.View(0)
	defer v.Close()
	streams, err := v.Streams(prefix, after, event.MaxDeletedStreams+1)
	if err != nil {
		return b, err
	}
	if len(streams) > event.MaxDeletedStreams {
		streams = streams[:event.MaxDeletedStreams]
		b.next = streams[len(streams)-1].Stream
	}
	targets := make([]DeleteTarget, len(streams))
	for i := range streams {
		targets[i].Stream = streams[i].Stream
	}
	if b.DeletePlan, err = PlanDeletion(ctx, s.Reads, targets...); err != nil {
		return b, err
	}
	b.needing, err = NeedingDeleted(ctx, s.Reads, targets...)
	return b, err
}

// PreviewPrefixDeletion performs a dry run of DeletePrefix.
func (s *Remover) PreviewPrefixDeletion(ctx context.Context, prefix string) (api.PrefixDeletion, error) {
	all := api.PrefixDeletion{Prefix: prefix}
	var needing []NeedingProcess
	listed := map[NeedingProcess]bool{} // a workflow may depend on streams of several batches
	for after := ""; ; {
		b, err := s.planBatch(ctx, prefix, after)
		if err == nil {
			err = s.describeBatch(ctx, &b.DeletePlan, &all)
		}
		if err != nil {
			return all, err
		}
		for _, n := range b.needing {
			if !listed[n] {
				listed[n] = true
				needing = append(needing, n)
			}
		}
		if b.next == "" {
			all.Processes = named(needing)
			return all, nil
		}
		after = b.next
	}
}

// describeBatch adds the effects of a plan to all.
func (s *Remover) describeBatch(ctx context.Context, p *DeletePlan, all *api.PrefixDeletion) error {
	p.Keeping, p.Ending = all.Keeping, all.Ending
	if err := DescribeDeletion(ctx, s.Reads, p); err != nil {
		return err
	}
	all.Keeping, all.Ending = p.Keeping, p.Ending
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
// be retried after any error. Once it has deleted the last batch, a retry with the same ID deletes nothing.
func (s *Remover) DeletePrefix(ctx context.Context, r PrefixDeletion) (api.PrefixDeletion, error) {
	done := api.PrefixDeletion{Prefix: r.Prefix}
	for after, tries := "", 1; ; {
		b, err := s.planBatch(ctx, r.Prefix, after)
		if err != nil {
			return done, err
		}
		if repeated, err := s.isDeletion(r.ID); repeated || err != nil { // after planning, as in Delete
			return done, err
		}
		err = s.deleteBatch(ctx, &b, r, &done)
		refused, isRefused := errors.AsType[*fsm.RefusedError](err)
		switch {
		case isRefused && refused.Transient && tries < deletionTries: // something was appended to one of the streams
			tries++
		case err != nil || b.next == "":
			return done, err
		default:
			after = b.next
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

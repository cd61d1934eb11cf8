package removal

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"cairn/client/api"
	"cairn/event"
	"cairn/feature/task"
	"cairn/feature/work/dispatch"
	"cairn/fsm"
)

// Deletion is a request to delete a stream, or its first versions.
type Deletion struct {
	Target   DeleteTarget
	Versions []uint64 // expected stream versions; empty means any
	ID       string   // ID of the deletion's final event, derived from the idempotency key; empty without a key
	By       string   // the requester, as supplied by the client
	begun    bool     // part of the deletion has already committed
}

// below returns the largest of r.Versions that is less than version, or 0 if there is none.
func (r *Deletion) below(version uint64) (largest uint64) {
	for _, v := range r.Versions {
		if v < version {
			largest = max(largest, v)
		}
	}
	return largest
}

// VersionError reports that a stream is not at a version that a Deletion expects.
type VersionError struct{ event.Conflict }

func (e *VersionError) Error() string { return e.String() }

// planDeletion finds the committed events that r would delete. version is the stream's current version, or 0 if the
// stream is already fully deleted.
func (s *Remover) planDeletion(ctx context.Context, r *Deletion) (plan DeletePlan, version uint64, err error) {
	if err := s.AwaitCurrent(ctx); err != nil {
		return plan, 0, err
	}
	if version := s.Reads.ClusterVersion(); version < event.ClusterVersionDeletions {
		return plan, 0, &fsm.RefusedError{Reason: fsm.TooOldToDelete(version)}
	}

	plan, err = PlanDeletion(ctx, s.Reads, r.Target)
	if err != nil {
		if invalid, ok := errors.AsType[*event.InvalidError](err); ok {
			err = task.Reject(api.CodeInvalidRequest, "%v", invalid)
		}
		return plan, 0, err
	}

	// Read the version after planning. A concurrent append then fails the version check, instead of being deleted
	// without the client's consent.
	v := s.Reads.View(0)
	defer v.Close()
	version, err = v.Version(r.Target.Stream)
	if err != nil {
		return plan, 0, err
	}
	if version > 0 && len(r.Versions) > 0 && !slices.Contains(r.Versions, version) {
		earlier, err := s.isDeletion(r.firstID())
		if err != nil {
			return plan, 0, err
		}
		if r.begun || earlier { // a partly committed deletion must finish, so limit it to the expected version and keep newer events
			r.Target.Before = cmp.Or(r.Target.Before, r.below(version)+1)
			r.Versions = nil
			return s.planDeletion(ctx, r)
		}
		return plan, 0, &VersionError{event.Conflict{
			Kind:     event.StreamAtVersion,
			Stream:   r.Target.Stream,
			Expected: r.Versions[0],
			Actual:   version,
		}}
	}

	if version == 0 {
		deletedVersion, err := v.WithDeleted().Version(r.Target.Stream)
		if err != nil {
			return plan, 0, err
		}
		if deletedVersion == 0 {
			return plan, 0, s.checkUnusedStream(ctx, r, v.Position())
		}
		return plan, 0, nil
	}
	return plan, version, nil
}

// checkUnusedStream returns an error for the deletion of a stream that has never had events, unless r covers timers for it
// that had ended by a position.
func (s *Remover) checkUnusedStream(ctx context.Context, r *Deletion, position uint64) error {
	if r.Target.Before == 0 && len(r.Versions) == 0 {
		timers, err := s.finishedTimers(ctx, fsm.TimerSelection{Streams: []string{r.Target.Stream}}, position)
		if err != nil || len(timers) > 0 {
			return err
		}
	}
	return task.Reject(api.CodeNotFound, "stream %q does not exist", r.Target.Stream)
}

// PreviewDeletion performs a dry run of a deletion.
func (s *Remover) PreviewDeletion(ctx context.Context, r *Deletion) (api.DeletionPlan, error) {
	p, version, err := s.planDeletion(ctx, r)
	if err != nil {
		return api.DeletionPlan{}, err
	}
	if err := DescribeDeletion(ctx, s.Reads, &p); err != nil {
		return api.DeletionPlan{}, err
	}

	positions, err := p.Positions()
	if err != nil {
		return api.DeletionPlan{}, err
	}
	needing, err := NeedingDeleted(ctx, s.Reads, r.Target)
	if err != nil {
		return api.DeletionPlan{}, err
	}
	var timers uint64
	if r.Target.Before == 0 {
		timers, err = s.countCopies(ctx, fsm.TimerSelection{Streams: []string{r.Target.Stream}})
		if err != nil {
			return api.DeletionPlan{}, err
		}
	}
	groups, err := dispatch.GroupsWith(ctx, s.Reads, positions)
	return api.DeletionPlan{
		Stream: r.Target.Stream, Version: version, Events: p.Events, Bytes: p.Bytes, Keeping: p.Keeping, Ending: p.Ending, Groups: groups,
		Timers: timers, Processes: named(needing),
	}, err
}

// deletionTries is the maximum number of attempts for a deletion that conflicts with concurrent appends.
const deletionTries = 20

// Delete commits a deletion and waits until this node hides the events. It can be retried after any error. A retry with
// the same idempotency key does not delete events appended since the first deletion.
func (s *Remover) Delete(ctx context.Context, r *Deletion) (api.Deletion, error) {
	done := api.Deletion{Stream: r.Target.Stream}
	for tries := 1; ; tries++ {
		plan, _, err := s.planDeletion(ctx, r)
		// Check for a duplicate after planning. If an earlier attempt commits later than this check, Apply rejects the
		// stale plan.
		repeated, lookupErr := s.isDeletion(r.ID)
		if repeated || lookupErr != nil {
			plan = DeletePlan{}
			err = lookupErr
		}
		if err != nil {
			return done, err
		}

		var needing []NeedingProcess
		if plan.Events > 0 {
			needing, err = NeedingDeleted(ctx, s.Reads, r.Target)
			if err != nil {
				return done, err
			}
		}

		before := done.Events
		err = s.commitDeletion(ctx, &plan, r, &done)
		mayHaveCommitted := err != nil && !errors.As(err, new(*fsm.RefusedError))
		if done.Events > before || mayHaveCommitted { // wake workflows now, because a retry may find nothing left to delete
			s.wake(ctx, needing)
		}
		if refused, ok := errors.AsType[*fsm.RefusedError](err); ok && refused.Transient && tries < deletionTries {
			r.begun = done.Events > 0
			continue // something was appended to the stream
		}
		if err != nil {
			return done, err
		}

		if err := s.finishStream(ctx, r, &plan); err != nil {
			return done, err
		}
		v := s.Reads.View(0)
		defer v.Close()
		done.First, err = v.First(r.Target.Stream)
		return done, err
	}
}

// firstID returns the ID of the first event of a multi-part deletion, or "" if there is no idempotency key.
func (r *Deletion) firstID() string {
	if r.ID == "" {
		return ""
	}
	return r.ID + "-first"
}

// isDeletion reports whether the $deletions stream contains an event with the given ID.
func (s *Remover) isDeletion(id string) (bool, error) {
	position, err := s.deletionPosition(id)
	return position > 0, err
}

// deletionPosition returns the position of the event of the $deletions stream with the given ID, or 0.
func (s *Remover) deletionPosition(id string) (uint64, error) {
	if id == "" {
		return 0, nil
	}
	v := s.Reads.View(0)
	defer v.Close()
	position, known, err := v.Lookup(id, event.StreamDeletions)
	if !known {
		return 0, err
	}
	return position, err
}

// commitDeletion commits the plan's commands and counts the deleted events in done. With an idempotency key, the first
// and last commands get deterministic event IDs.
func (s *Remover) commitDeletion(ctx context.Context, plan *DeletePlan, r *Deletion, done *api.Deletion) error {
	commands, err := plan.Commands(event.History{Log: s.Reads.LogID(), Ancestors: s.Reads.Ancestors()}, r.By, "")
	if err != nil {
		return err
	}
	begun, err := s.isDeletion(r.firstID())
	if err != nil {
		return err
	}

	for i, c := range commands {
		e := &c.Append.Events[0]
		switch {
		case r.ID == "":
		case i == len(commands)-1:
			e.ID = r.ID
			e.IDChosen = true
		case i == 0 && !begun:
			e.ID = r.firstID()
			e.IDChosen = true
		}
		if _, err := s.Commit(ctx, c); err != nil {
			return err
		}
		done.Events += uint64(plan.parts[i].events)
	}
	return nil
}

package removals

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"net/http"
	"slices"

	"cairn/client/api"
	"cairn/event"
	"cairn/feature/removal"
	"cairn/feature/work/dispatch"
	"cairn/fsm"
	"cairn/fsm/access"
	"cairn/httpapi/request"
)

// deleteStream handles DELETE /v1/streams/{stream}.
func (s *Service) deleteStream(x *request.Exchange, name string) error {
	p := x.Params()
	r := deletion{target: removal.DeleteTarget{Stream: name, Before: p.Number("before", 0, 1, request.MaxNumber)}}
	r.by = p.Bounded("by", maxBy)
	dry := p.Flag("dry_run")
	if p.Err != nil {
		return p.Err
	}
	var err error
	if r.at, err = x.Tags("If-Match"); err != nil {
		return err
	}
	key, err := s.IdempotencyKey(x.Request.Header)
	if err != nil {
		return err
	}
	if key != "" {
		sum := sha256.Sum256(fmt.Appendf(nil, "%s\x00%d\x00%s", r.target.Stream, r.target.Before, key))
		r.id = hex.EncodeToString(sum[:])
	}
	ctx := x.Within(request.RemovalTimeout)
	known := request.Position{N: slices.Max(append(r.at.Versions, r.target.Before)), Log: x.Log, Stream: name}
	if err := s.CheckPositions(ctx, known); err != nil {
		return err
	}
	if dry {
		plan, err := s.tryDeletion(ctx, &r)
		if err != nil {
			return err
		}
		if plan.Processes != nil && !x.Caller.MayRead(name) { // workflow instances are identified by event tags, which the caller may not read
			plan.Processes.First = nil
		}
		x.SetPosition(s.Applied())
		return x.AnswerJSON(http.StatusOK, &plan)
	}
	done, err := s.delete(ctx, &r)
	if err != nil {
		return s.ChangeError(err)
	}
	x.SetPosition(s.Applied())
	return x.AnswerJSON(http.StatusOK, &done)
}

const maxBy = 1 << 10 // maximum length in bytes of the "by" parameter, which identifies the requester

// deletion is a request to delete a stream, or its first versions.
type deletion struct {
	target removal.DeleteTarget
	at     request.Tags // expected stream versions from If-Match; empty means any
	id     string       // ID of the deletion's final event, derived from the idempotency key; empty without a key
	by     string       // the requester, as supplied by the client
	begun  bool         // part of the deletion has already committed
}

// planDeletion finds the committed events that r would delete. version is the stream's current version, or 0 if the
// stream is already fully deleted.
func (s *Service) planDeletion(ctx context.Context, r *deletion) (plan removal.DeletePlan, version uint64, err error) {
	if err := s.AwaitCurrent(ctx); err != nil {
		return plan, 0, err
	}
	if version := s.Reads.ClusterVersion(); version < event.ClusterVersionDeletions {
		return plan, 0, &fsm.RefusedError{Reason: fsm.TooOldToDelete(version)}
	}
	if plan, err = removal.PlanDeletion(ctx, s.Reads, r.target); err != nil {
		if request.InvalidProblem(err) != nil {
			err = request.RequestError(err)
		}
		return plan, 0, err
	}
	// Read the version after planning. A concurrent append then fails the If-Match check, instead of being deleted
	// without the client's consent.
	v := s.Reads.View(0)
	defer v.Close()
	if version, err = v.Version(r.target.Stream); err != nil {
		return plan, 0, err
	}
	if version > 0 && r.at.Given() && !r.at.Match(version) {
		earlier, err := s.isDeletion(r.firstID())
		if err != nil {
			return plan, 0, err
		}
		if r.begun || earlier { // a partly committed deletion must finish, so limit it to the expected version and keep newer events
			r.target.Before, r.at = cmp.Or(r.target.Before, r.at.Below(version)+1), request.Tags{}
			return s.planDeletion(ctx, r)
		}
		c := event.Conflict{Kind: event.StreamAtVersion, Stream: r.target.Stream, Expected: r.at.Versions[0], Actual: version}
		return plan, 0, request.OutcomeProblem(&event.Outcome{Code: event.ConditionFailed, Conflict: &c}, 0, http.StatusPreconditionFailed)
	}
	if version == 0 {
		had, err := v.WithDeleted().Version(r.target.Stream)
		if err == nil && had == 0 {
			err = request.Problemf(api.CodeNotFound, "stream %q does not exist", r.target.Stream)
		}
		return plan, 0, err
	}
	return plan, version, nil
}

// tryDeletion performs a dry run of a deletion.
func (s *Service) tryDeletion(ctx context.Context, r *deletion) (api.DeletionPlan, error) {
	p, version, err := s.planDeletion(ctx, r)
	if err == nil {
		err = removal.DescribeDeletion(ctx, s.Reads, &p)
	}
	if err != nil {
		return api.DeletionPlan{}, err
	}
	positions, err := p.Positions()
	if err != nil {
		return api.DeletionPlan{}, err
	}
	needing, err := removal.NeedingDeleted(ctx, s.Reads, r.target)
	if err != nil {
		return api.DeletionPlan{}, err
	}
	groups, err := dispatch.GroupsWith(ctx, s.Reads, positions)
	return api.DeletionPlan{
		Stream: r.target.Stream, Version: version, Events: p.Events, Bytes: p.Bytes, Keeping: p.Keeping, Ending: p.Ending, Groups: groups,
		Processes: named(needing),
	}, err
}

// deletionTries is the maximum number of attempts for a deletion that conflicts with concurrent appends.
const deletionTries = 20

// delete commits a deletion and waits until this node hides the events. It can be retried after any error. A retry with
// the same idempotency key does not delete events appended since the first deletion.
func (s *Service) delete(ctx context.Context, r *deletion) (api.Deletion, error) {
	done := api.Deletion{Stream: r.target.Stream}
	for tries := 1; ; tries++ {
		plan, _, err := s.planDeletion(ctx, r)
		// Check for a duplicate after planning. If an earlier attempt commits later than this check, Apply rejects the
		// stale plan.
		if repeated, lost := s.isDeletion(r.id); repeated || lost != nil {
			plan, err = removal.DeletePlan{}, lost
		}
		if err != nil {
			return done, err
		}
		var needing []removal.NeedingProcess
		if plan.Events > 0 {
			if needing, err = removal.NeedingDeleted(ctx, s.Reads, r.target); err != nil {
				return done, err
			}
		}
		before := done.Events
		err = s.commitDeletion(ctx, &plan, r, &done)
		if done.Events > before || err != nil && !errors.As(err, new(*fsm.RefusedError)) { // wake workflows now, because a retry may find nothing left to delete
			s.wake(ctx, needing)
		}
		if refused, ok := errors.AsType[*fsm.RefusedError](err); ok && refused.Transient && tries < deletionTries {
			r.begun = done.Events > 0
			continue // something was appended to the stream
		}
		if err != nil {
			return done, err
		}
		v := s.Reads.View(0)
		defer v.Close()
		done.First, err = v.First(r.target.Stream)
		return done, err
	}
}

// firstID returns the ID of the first event of a multi-part deletion, or "" if there is no idempotency key.
func (r *deletion) firstID() string {
	if r.id == "" {
		return ""
	}
	return r.id + "-first"
}

// isDeletion reports whether the $deletions stream contains an event with the given ID.
func (s *Service) isDeletion(id string) (bool, error) {
	if id == "" {
		return false, nil
	}
	v := s.Reads.View(0)
	defer v.Close()
	_, known, err := v.Lookup(id, event.StreamDeletions)
	return known, err
}

// commitDeletion commits the plan's commands and counts the deleted events in done. With an idempotency key, the first
// and last commands get deterministic event IDs.
func (s *Service) commitDeletion(ctx context.Context, plan *removal.DeletePlan, r *deletion, done *api.Deletion) error {
	commands, err := plan.Commands(event.History{Log: s.Reads.LogID(), Ancestors: s.Reads.Ancestors()}, r.by, "")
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
		case r.id == "":
		case i == len(commands)-1:
			e.ID, e.IDChosen = r.id, true
		case i == 0 && !begun:
			e.ID, e.IDChosen = r.firstID(), true
		}
		body, err := event.DecodeDeletion(e)
		if err != nil {
			return err
		}
		if _, err := s.Commit(ctx, c); err != nil {
			return err
		}
		for i := range body.Streams {
			positions, err := body.Streams[i].Events()
			if err != nil {
				return err
			}
			done.Events += uint64(len(positions))
		}
	}
	return nil
}

func mayDeleteHere(x *request.Exchange) error {
	return x.Access.InStream("delete", (*access.Caller).MayDelete)
}

package removals

import (
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"net/http"
	"slices"

	"cairn/event"
	"cairn/feature/removal"
	"cairn/fsm/access"
	"cairn/httpapi/request"
)

// deleteStream handles DELETE /v1/streams/{stream}.
func (s *Service) deleteStream(x *request.Exchange, name string) error {
	p := x.Params()
	r := removal.Deletion{Target: removal.DeleteTarget{Stream: name, Before: p.Number("before", 0, 1, request.MaxNumber)}}
	r.By = p.Bounded("by", maxBy)
	dry := p.Flag("dry_run")
	if p.Err != nil {
		return p.Err
	}
	expected, err := x.Tags("If-Match")
	if err != nil {
		return err
	}
	r.Versions = expected.Versions
	key, err := s.IdempotencyKey(x.Request.Header)
	if err != nil {
		return err
	}
	if key != "" {
		sum := sha256.Sum256(fmt.Appendf(nil, "%s\x00%d\x00%s", r.Target.Stream, r.Target.Before, key))
		r.ID = hex.EncodeToString(sum[:])
	}
	ctx := x.Within(request.RemovalTimeout)
	known := request.Position{N: slices.Max(append(r.Versions, r.Target.Before)), Log: x.Log, Stream: name}
	if err := s.CheckPositions(ctx, known); err != nil {
		return err
	}
	if dry {
		plan, err := s.remover.PreviewDeletion(ctx, &r)
		if err != nil {
			return deletionError(err)
		}
		if plan.Processes != nil && !x.Caller.MayRead(name) { // workflow instances are identified by event tags, which the caller may not read
			plan.Processes.First = nil
		}
		return x.AnswerApplied(http.StatusOK, &plan)
	}
	done, err := s.remover.Delete(ctx, &r)
	if err != nil {
		return s.ChangeError(deletionError(err))
	}
	return x.AnswerApplied(http.StatusOK, &done)
}

// deletionError converts a version conflict to the problem for a failed If-Match, and returns other errors unchanged.
func deletionError(err error) error {
	if e, ok := errors.AsType[*removal.VersionError](err); ok {
		return request.OutcomeProblem(&event.Outcome{Code: event.ConditionFailed, Conflict: &e.Conflict}, 0, http.StatusPreconditionFailed)
	}
	return err
}

const maxBy = 1 << 10 // maximum length in bytes of the "by" parameter, which identifies the requester

func mayDeleteHere(x *request.Exchange) error {
	return x.Access.InStream("delete", (*access.Caller).MayDelete)
}

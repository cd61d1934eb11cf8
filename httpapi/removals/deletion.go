package removals

import (
	"context"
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

// deleteStream handles DELETE /v1/streams/{stream}. x holds the request and writes the response.
func (s *Service) deleteStream(x *request.Exchange, name string) error {
	params := x.Params() // keeps the first invalid parameter in params.Err
	deletion := removal.DeleteRequest{Target: removal.DeleteTarget{Stream: name, BeforeVersion: params.Number("before", 0, 1, request.MaxNumber)}}
	deletion.Requester = params.Bounded("by", maxRequesterBytes)
	dryRun := params.Flag("dry_run")
	if params.Err != nil {
		return params.Err
	}
	expected, err := x.Tags("If-Match") // the entity tags are stream versions
	if err != nil {
		return err
	}
	deletion.ExpectedVersions = expected.Versions
	key, err := s.IdempotencyKey(x.Request.Header)
	if err != nil {
		return err
	}
	// Derive the ID of the deletion's final event from the key, so that a retry finds it and deletes nothing more.
	if key != "" {
		sum := sha256.Sum256(fmt.Appendf(nil, "%s\x00%d\x00%s", deletion.Target.Stream, deletion.Target.BeforeVersion, key))
		deletion.EventID = hex.EncodeToString(sum[:])
	}
	ctx := x.Within(request.RemovalTimeout)
	// If the client has read its versions from another log, such as the one from which this log was restored, they must be
	// valid here too.
	highestVersion := request.Position{N: slices.Max(append(deletion.ExpectedVersions, deletion.Target.BeforeVersion)), Log: x.Log, Stream: name}
	if err := s.CheckPositions(ctx, highestVersion); err != nil {
		return err
	}
	if dryRun {
		plan, err := s.remover.PreviewDeletion(ctx, &deletion)
		if err != nil {
			return deletionError(err)
		}
		if plan.Processes != nil && !x.Caller.MayRead(name) {
			// Workflow instances are identified by event tags, which the caller may not read.
			plan.Processes.First = nil
		}
		return x.AnswerApplied(http.StatusOK, &plan)
	}
	identity := deletion.EventID
	if key != "" { // after a version conflict, the client may send the same key with another version
		identity += fmt.Sprint(deletion.ExpectedVersions)
	}
	return s.resumeDeletion(ctx, x, identity, func(ctx context.Context) (any, error) {
		planned := deletion // Delete may narrow the request
		result, err := s.remover.Delete(ctx, &planned)
		return &result, deletionError(err)
	})
}

// resumeDeletion performs a deletion, or what an earlier attempt has left of it, and responds with its result.
func (s *Service) resumeDeletion(ctx context.Context, x *request.Exchange, identity string, remove func(context.Context) (any, error)) error {
	return x.Resume(ctx, identity, func(ctx context.Context) error {
		result, err := remove(ctx)
		if err != nil {
			return s.ChangeError(err) // advises a retry if the deletion may have committed
		}
		return x.AnswerApplied(http.StatusOK, result)
	})
}

// deletionError converts a version conflict to the problem for a failed If-Match, and returns other errors unchanged.
func deletionError(err error) error {
	if e, ok := errors.AsType[*removal.VersionError](err); ok {
		return request.OutcomeProblem(&event.Outcome{Code: event.ConditionFailed, Conflict: &e.Conflict}, 0, http.StatusPreconditionFailed)
	}
	return err
}

const maxRequesterBytes = 1 << 10 // maximum length in bytes of the "by" parameter, which identifies the requester

func authorizeStreamDeletion(x *request.Exchange) error {
	return x.Access.InStream("delete", (*access.Caller).MayDelete)
}

// deleteStreams handles DELETE /v1/streams.
func (s *Service) deleteStreams(x *request.Exchange) error {
	params := x.Params()
	deletion := removal.PrefixDeleteRequest{Prefix: params.Name("prefix"), Requester: params.Bounded("by", maxRequesterBytes)}
	dryRun := params.Flag("dry_run")
	if deletion.Prefix == "" || event.IsSystem(deletion.Prefix) {
		params.Fault("prefix", "is required, and must not begin with '$'")
	}
	if params.Err != nil {
		return params.Err
	}
	key, err := s.IdempotencyKey(x.Request.Header)
	if err != nil {
		return err
	}
	// Derive the ID of the deletion's final event from the key, so that a retry finds it and deletes nothing more.
	if key != "" {
		sum := sha256.Sum256([]byte(deletion.Prefix + "\x00*\x00" + key))
		deletion.EventID = hex.EncodeToString(sum[:])
	}
	// Reject a prefix that looks like a pattern, such as "acme.*", unless a stream really has it.
	if err := x.RequireLiteralPrefix(event.Query{StreamPrefix: deletion.Prefix}, nil); err != nil {
		return err
	}
	ctx := x.Within(request.RemovalTimeout)
	if dryRun {
		plan, err := s.remover.PreviewPrefixDeletion(ctx, deletion.Prefix)
		if err != nil {
			return err
		}
		if plan.Processes != nil && !x.Caller.MayReadPrefix(deletion.Prefix) {
			// Workflow instances are identified by event tags, which the caller may not read.
			plan.Processes.First = nil
		}
		return x.AnswerApplied(http.StatusOK, &plan)
	}
	return s.resumeDeletion(ctx, x, deletion.EventID, func(ctx context.Context) (any, error) {
		result, err := s.remover.DeletePrefix(ctx, deletion)
		return &result, err
	})
}

func authorizePrefixDeletion(x *request.Exchange) error {
	prefix := x.Request.URL.Query().Get("prefix")
	return x.Access.Needs("delete "+prefix+"*", x.Caller.MayDeletePrefix(prefix))
}

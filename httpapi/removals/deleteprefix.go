package removals

import (
	"crypto/sha256"
	"encoding/hex"
	"net/http"

	"cairn/event"
	"cairn/feature/removal"
	"cairn/httpapi/request"
)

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
		if plan.Processes != nil && !x.Caller.MayReadPrefix(deletion.Prefix) { // workflow instances are identified by event tags, which the caller may not read
			plan.Processes.First = nil
		}
		return x.AnswerApplied(http.StatusOK, &plan)
	}
	result, err := s.remover.DeletePrefix(ctx, deletion)
	if err != nil {
		return s.ChangeError(err) // advises a retry if the deletion may have committed
	}
	return x.AnswerApplied(http.StatusOK, &result)
}

func authorizePrefixDeletion(x *request.Exchange) error {
	prefix := x.Request.URL.Query().Get("prefix")
	return x.Access.Needs("delete "+prefix+"*", x.Caller.MayDeletePrefix(prefix))
}

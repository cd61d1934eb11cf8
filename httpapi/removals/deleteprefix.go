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
	p := x.Params()
	r := removal.PrefixDeletion{Prefix: p.Name("prefix"), By: p.Bounded("by", maxBy)}
	dry := p.Flag("dry_run")
	if r.Prefix == "" || event.IsSystem(r.Prefix) {
		p.Fault("prefix", "is required, and must not begin with '$'")
	}
	if p.Err != nil {
		return p.Err
	}
	key, err := s.IdempotencyKey(x.Request.Header)
	if err != nil {
		return err
	}
	if key != "" {
		sum := sha256.Sum256([]byte(r.Prefix + "\x00*\x00" + key))
		r.ID = hex.EncodeToString(sum[:])
	}
	if err := x.RequireLiteralPrefix(event.Query{StreamPrefix: r.Prefix}, nil); err != nil {
		return err
	}
	ctx := x.Within(request.RemovalTimeout)
	if dry {
		plan, err := s.remover.PreviewPrefixDeletion(ctx, r.Prefix)
		if err != nil {
			return err
		}
		if plan.Processes != nil && !x.Caller.MayReadPrefix(r.Prefix) { // as in deleteStream
			plan.Processes.First = nil
		}
		return x.AnswerApplied(http.StatusOK, &plan)
	}
	done, err := s.remover.DeletePrefix(ctx, r)
	if err != nil {
		return s.ChangeError(err)
	}
	return x.AnswerApplied(http.StatusOK, &done)
}

func mayDeleteUnder(x *request.Exchange) error {
	prefix := x.Request.URL.Query().Get("prefix")
	return x.Access.Needs("delete "+prefix+"*", x.Caller.MayDeletePrefix(prefix))
}

package admin

import (
	"context"

	"cairn/client/api"
	"cairn/feature/attention"
	"cairn/feature/rows"
	"cairn/httpapi/request"
)

// readAttention handles GET /v1/attention. It returns only entries for the groups, projections and tasks that the
// caller may see.
func (s *Service) readAttention(x *request.Exchange) error {
	p := x.Params()
	after := p.Text("after")
	limit := p.ListLimit()
	if _, err := x.AwaitRead(p); err != nil {
		return err
	}

	ctx, cancel := context.WithTimeout(x.Request.Context(), request.MaxTimeout)
	defer cancel()
	all, err := s.attention.Scan(ctx)
	if err != nil {
		return err
	}

	hidden := func(e *api.AttentionEntry) bool {
		if e.Kind == api.AttentionTask { // an error may name the streams of other teams
			return !x.Caller.MayReadAll()
		}
		if e.Projection != "" {
			return !rows.MayRead(all.Catalogs[0], x.Caller, e.Projection) || !rows.MayRead(all.Catalogs[1], x.Caller, e.Projection)
		}
		isOwn := request.OwnsGroup(x.Caller, all.Groups[0].Find(e.Group)) && request.OwnsGroup(x.Caller, all.Groups[1].Find(e.Group))
		mayWork := isOwn || x.Caller.MayWork(e.Group)
		if e.Kind == api.AttentionFailed { // the entry quotes the streams of the group's workflows
			return !mayWork || !x.Caller.MayReadPrefix(e.Group+"-")
		}
		if mayWork {
			return false
		}
		// A worker's reason may quote event data, so only callers who may list parked and delayed events see it.
		return e.Kind == api.AttentionParked || e.Kind == api.AttentionRetrying || !x.Caller.MayReadAll()
	}
	return request.AnswerSorted(x, api.Attention{Held: all.Held}, after, limit, all.Entries, func(e api.AttentionEntry) (any, string) {
		if hidden(&e) {
			return nil, ""
		}
		return &e, attention.Cursor(&e)
	})
}

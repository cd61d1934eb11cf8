package reads

import (
	"cmp"
	"strconv"
	"strings"

	"cairn/event"
	"cairn/event/frames"
	"cairn/httpapi/request"
)

// listRequest is a parsed request for a range of events. Reading does not modify it, so a read that no quorum has
// confirmed can be repeated from the same value.
type listRequest struct {
	params    *request.Params
	options   request.ReadOptions
	encoder   encoder
	span      span             // the whole range
	search    *textSearch      // optional full-text filter
	basis     *event.Condition // the selection whose validity a page reports; nil if it reports none
	limit     int              // maximum number of events in a page; 0 means unlimited
	morePages uint64           // number of pages that may follow the first one in the response
}

// parseListRequest records invalid parameters in p.
func parseListRequest(x *request.Exchange, p *request.Params, q request.ReadOptions, from *selection, enc encoder) listRequest {
	req := listRequest{
		params:  p,
		options: q,
		encoder: enc,
		span:    span{stream: from.stream, version: from.from, filter: from.filter, after: from.after.N, window: defaultWindow},
		search:  from.search,
		basis:   basisOf(p, from, enc),
	}
	req.options.After = from.after
	if req.basis != nil {
		// The node must have applied the basis. A local read can only wait for it. Any other read asks the leader if
		// necessary, as it does for "after", and so rejects a basis beyond the end of the log.
		if q.Local {
			req.options.Min.N = max(q.Min.N, req.basis.After)
		} else {
			req.options.After.N = max(from.after.N, req.basis.After)
		}
	}
	req.span.backward = p.Choice("order", "asc", "desc") == "desc"
	req.span.before = p.Position("before", 1).N
	if p.Has("before") && !req.span.backward {
		p.Fault("before", "is for order=desc; to read as of a position, use at_position")
	}
	req.limit = parseLimit(p, from.limit, req.isPaged())
	if enc == encodeFrames {
		req.morePages = morePages(x, p)
	}
	return req
}

// parseLimit parses the limit parameter. fallback is the limit from a query's body, or 0 if there is none.
func parseLimit(p *request.Params, fallback uint64, paged bool) int {
	if !paged {
		return int(min(p.Number("limit", fallback, 1, request.MaxNumber), 1<<62))
	}
	limit := p.Number("limit", cmp.Or(fallback, request.DefaultLimit), 1, request.MaxLimit)
	if fallback > request.MaxLimit && !p.Has("limit") {
		p.Err = cmp.Or(p.Err, request.OutOfRange("limit", fallback, 1, request.MaxLimit))
	}
	return int(limit)
}

// morePages returns how many pages may follow the first one in the same response.
func morePages(x *request.Exchange, p *request.Params) uint64 {
	header := x.Request.Header[frames.HeaderPages]
	if header == nil || x.NeedsLength() {
		return 0
	}
	pages, err := strconv.ParseUint(header[0], 10, 64)
	if err != nil || pages == 0 {
		p.Fault(frames.HeaderPages, "must be a positive number")
	}
	return pages - 1
}

// isPaged reports whether the events are divided into pages of about request.PageBytes. A page's first event may exceed
// that size.
func (r *listRequest) isPaged() bool { return r.encoder != encodeLines }

// skipped reports whether to_time or a client-supplied before may have excluded newer matching events, in which case
// the response must not report a head.
func (r *listRequest) skipped() bool {
	return r.params.Has("to_time") || r.params.Has("before") && !r.isNextPage()
}

// isNextPage recognizes a next-page URL by its at_position, which names the log and is equal to min_position.
func (r *listRequest) isNextPage() bool {
	at, _, namesLog := strings.Cut(r.params.Text("at_position"), "@")
	return namesLog && at == r.params.Text("min_position")
}

package reads

import (
	"cmp"
	"errors"
	"net/http"
	"strconv"

	"cairn/event"
	"cairn/event/frames"
	"cairn/httpapi/request"
)

// readEvents handles GET /v1/events.
func (s *Service) readEvents(x *request.Exchange) error {
	p := x.Params()
	if p.Has("row") != p.Has("projection") {
		p.Fault("row", "and projection must be given together")
	} else if name := p.Text("projection"); p.Has("row") {
		if err := x.Access.Needs("projection "+name, s.MayReadProjection(x.Caller, name)); err != nil {
			return err
		}
		if p.Bounded("row", request.MaxRowKey) == "" {
			p.Fault("row", "must not be empty")
		}
	}
	f := selection{filter: chosen(x, filterOf(p), p.Choice("system", "true", "false") == "true"), after: p.Position("after", 0), search: searched(p)}
	return s.events(x, p, f)
}

// readStream handles GET /v1/streams/{stream}/events.
func (s *Service) readStream(x *request.Exchange, name string) error {
	p := x.Params()
	f := selection{stream: name, from: p.Number("from", 0, 1, request.MaxNumber), filter: filterOf(p)}
	if event.IsSystem(name) && len(f.filter.Query.Items) > 0 {
		p.Fault("type", "and tag never match events of system streams: read the stream without them")
	}
	if p.Text("order") == "desc" {
		p.KnowsStream(name, f.from)
	} else {
		p.KnowsStream(name, max(f.from, 1)-1) // the client has the versions before "from" and requests the rest
	}
	err := s.events(x, p, f)
	if errors.Is(err, errNoLine) {
		x.WriteHeader(http.StatusSeeOther)
		return nil
	}
	return err
}

// selection specifies which events to read and where to start.
type selection struct {
	stream string // empty to read the whole log
	from   uint64 // starting stream version; 0 means the first, or the last in descending order
	filter event.Filter
	after  request.Position
	limit  uint64 // limit from the body of POST /v1/query; 0 if absent
	search *textSearch
}

// events responds with a page, an NDJSON stream or a subscription, as the request specifies.
func (s *Service) events(x *request.Exchange, p *request.Params, from selection) error {
	as := p.Format(x, request.AsPage, request.AsLines, request.AsSSE, request.AsBatch, request.AsFrames)
	binary := as == request.AsFrames
	if binary {
		as = request.AsPage
	}
	q := p.ReadOptions()
	p.Previews(as)
	if follows(p, as) {
		if from.limit > 0 {
			p.Fault("limit", "has no meaning for a subscription")
		}
		if p.Err != nil {
			return p.Err
		}
		return s.follow(x, q, from, as)
	}
	q.After = from.after
	l := &listing{x: x, params: p, search: from.search, basis: basisOf(p, &from, as), binary: binary}
	l.span = span{stream: from.stream, version: from.from, filter: from.filter, after: from.after.N, window: defaultWindow}
	l.bounds(p, as, from.limit)
	if l.basis != nil {
		q.Min.N = max(q.Min.N, l.basis.After)
	}
	if binary {
		l.morePages = morePages(x, p)
	}
	if err := s.readDuringRound(l, q, as); !errors.Is(err, errUnconfirmed) {
		return err
	}
	return s.awaitAndList(l, q, as)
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

// awaitAndList waits until the node's state is recent enough for q, and then responds.
func (s *Service) awaitAndList(l *listing, q request.ReadOptions, as request.Format) error {
	x, p := l.x, l.params
	at, err := x.AwaitOptions(p, q)
	if err != nil {
		return err
	}
	if l.basis != nil {
		if l.basis.After = cmp.Or(l.basis.After, at); !l.isNextPage() { // only validate vouches for a later basis
			l.basis.After = min(l.basis.After, at)
		}
		return x.WithValidity(s.list(l, q, at, as), l.basis, at)
	}
	if p.Has("row") {
		name, key := p.Text("projection"), p.Text("row")
		row, err := s.Rows.EventsOf(x.Within(q.Timeout), name, key, at)
		if err != nil {
			return s.RowError(err, name, key)
		}
		defer row.Close()
		l.span.row = row
	}
	return s.list(l, q, at, as)
}

// follows reports whether the request is a subscription. If so, it records an error in p for parameters that
// subscriptions do not support.
func follows(p *request.Params, as request.Format) bool {
	if p.Choice("follow", "false", "true") != "true" && as != request.AsSSE {
		return false
	}
	if as == request.AsBatch {
		p.Fault("follow", "has no meaning for a batch of CloudEvents")
	}
	for _, name := range [...]string{"limit", "order", "at_position", "before", "text", "row", "basis"} {
		if p.Has(name) {
			p.Fault(name, "has no meaning for a subscription")
		}
	}
	return true
}

// bounds parses the limit, order and before parameters. limit is the fallback from a query's body, or 0 if there is
// none.
func (l *listing) bounds(p *request.Params, as request.Format, limit uint64) {
	l.span.backward = p.Choice("order", "asc", "desc") == "desc"
	l.span.before = p.Position("before", 1).N
	if p.Has("before") && !l.span.backward {
		p.Fault("before", "is for order=desc; to read as of a position, use at_position")
	}
	if as == request.AsLines {
		l.limit = int(min(p.Number("limit", limit, 1, request.MaxNumber), 1<<62))
		return
	}
	l.limit, l.maxSize = int(p.Number("limit", cmp.Or(limit, request.DefaultLimit), 1, request.MaxLimit)), request.PageBytes
	if limit > request.MaxLimit && !p.Has("limit") {
		p.Err = cmp.Or(p.Err, request.OutOfRange("limit", limit, 1, request.MaxLimit))
	}
}

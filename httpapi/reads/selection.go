package reads

import (
	"errors"
	"net/http"

	"cairn/event"
	"cairn/httpapi/request"
)

// readEvents handles GET /v1/events.
func (s *Service) readEvents(x *request.Exchange) error {
	p := x.Params()
	if p.Has("row") != p.Has("projection") {
		p.Fault("row", "and projection must be given together")
	} else if name := p.Text("projection"); p.Has("row") {
		if err := x.Access.Needs("projection "+name, s.MayReadRows(x.Caller, name, p.Text("row"))); err != nil {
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

// checkLiteral warns about names that resemble patterns.
func (from *selection) checkLiteral(x *request.Exchange) error {
	f := from.filter
	f.Stream = from.stream
	return x.CheckFilter(&f)
}

// events responds with a page, an NDJSON stream or a subscription, as the request specifies.
func (s *Service) events(x *request.Exchange, p *request.Params, from selection) error {
	as := p.Format(x, request.AsPage, request.AsLines, request.AsSSE, request.AsBatch, request.AsFrames)
	enc := encoderFor(as)
	if as == request.AsFrames {
		as = request.AsPage
	}
	q := p.ReadOptions()
	p.Previews(as)
	subscribes := follows(p, as)
	if p.Err == nil {
		p.Err = from.checkLiteral(x)
	}
	if subscribes {
		if from.limit > 0 {
			p.Fault("limit", "has no meaning for a subscription")
		}
		if p.Err != nil {
			return p.Err
		}
		return s.follow(x, q, from, as)
	}
	req := parseListRequest(x, p, q, &from, enc)
	if err := s.readDuringRound(x, req); !errors.Is(err, errUnconfirmed) {
		return err
	}
	return s.awaitAndList(newListing(x, req, nil))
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

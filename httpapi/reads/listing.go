package reads

import (
	"cmp"
	"errors"
	"fmt"
	"time"

	"cairn/event"
	"cairn/fsm/streamcache"
	"cairn/httpapi/request"
)

// A read returns the events of a range as of one log position, which is fixed after the read barrier and carried to
// later pages in the "next" URL. A listing produces one response of such a read: it reads the events that a listRequest
// selects, encodes them, and passes them to a sink. It maintains these invariants:
//
//   - No view of the log is open while bytes are sent, so a slow client cannot pin files. The listing alternates between
//     steps, which fill a buffer from a new view (span.go), and sends, which overlap the next step (pump.go).
//   - The span advances only past events that are in the buffer. The "next" URL is therefore derived from the span alone,
//     whichever limit ended the page.
//   - Removed data is never served, not even at an earlier position. Two steps or pages can thus lie on different sides
//     of an erasure or deletion. A snapshot would prevent that only by serving erased data, so a page instead checks its
//     selection after the last step, and reports either a basis or that it is stale (fsm/basis.go). A basis is the
//     position at which the client has read the selection.
//   - An error sets the status until the first chunk is sent, and aborts the connection afterwards. A partial response
//     never looks complete.
//   - Nothing leaves the node before the read barrier has completed, although the first step may overlap it (overlap.go).
//     Only the sink writes the status and the body, and it waits for the barrier first.
//
// Four variants change only the first step or the destination of the chunks. A load takes its first events from the
// stream cache (load.go). A multiplexed read is redirected instead of sending a chunk (line.go). A text search ends its
// page after a time limit (textsearch.go). NDJSON for a client that needs a Content-Length is measured first (ndjson.go).

// listing is one attempt to respond to a listRequest. Only the request's goroutine uses it.
type listing struct {
	x    *request.Exchange
	req  listRequest
	page page
	sink sink

	span      span // the part of req.span that has not been read
	converter request.Converter
	cache     *streamcache.Cache // serves the first step; nil after that step, or if the read cannot use it
	version   uint64             // version of the stream, if one is read; known after the first step at the latest
	basis     pageBasis          // unused if req.basis is nil
}

// newListing starts an attempt. round is the read barrier if the caller has already begun it, and otherwise nil.
func newListing(x *request.Exchange, req listRequest, round func() bool) *listing {
	req.options.RoundBegun = round != nil
	return &listing{x: x, req: req, span: req.span, sink: newSink(x, round)}
}

// awaitAndList waits until the node's state is recent enough for the request, and then responds.
func (s *Service) awaitAndList(l *listing) error {
	x := l.x
	p := l.req.params
	at, err := x.AwaitOptions(p, l.req.options)
	if err != nil {
		return err
	}
	if l.req.basis != nil {
		l.basis = l.req.basisAt(at)
		return x.WithValidity(s.list(l, at), &l.basis.Condition, at)
	}
	if p.Has("row") {
		name := p.Text("projection")
		key := p.Text("row")
		row, err := s.Rows.EventsOf(x.Within(l.req.options.Timeout), name, key, at)
		if err != nil {
			return s.RowError(err, name, key)
		}
		defer row.Close()
		l.span.row = row
	}
	return s.list(l, at)
}

// list reads the events of l as of position at and writes them in the requested format.
func (s *Service) list(l *listing, at uint64) error {
	options := l.req.options
	if options.Local { // taken first, so that the events reflect at least these versions
		versions := s.Reads.SystemVersions()
		l.x.Header()["Cairn-System-Versions"] = []string{fmt.Sprintf("%d,%d,%d", versions[0], versions[1], versions[2])}
	}

	var err error
	if l.converter, err = s.Converter(l.x.Request.Context(), options); err != nil {
		return err
	}
	if !event.IsSystem(l.span.stream) {
		s.Readers.Add(l.x.Caller, l.span.filter.Query, options)
	}

	l.span.filter.Query = l.converter.Widen(l.span.filter.Query)
	l.span.at = at
	l.x.SetPosition(at)
	l.x.LiftDeadline() // a large read may outlast the server's write timeout
	cache := s.Reads.StreamCache()
	if cache.Enabled() && l.isLoad() {
		l.cache = cache
	} else if err := l.locate(s.Reads); err != nil {
		return err
	}

	l.sink.open()
	defer l.sink.release()
	defer func() { l.x.Meter.CountRead(l.page.count) }()
	switch l.req.encoder {
	case encodeCloudEvents:
		return l.writeBatch()
	case encodeLines:
		return l.writeLines()
	}
	return l.writePages()
}

// fill adds events to the page until the range or the page limit is exhausted. Full chunks are sent in the background
// while reading continues, and the last chunk stays in the sink's buffer. It returns true if the whole range was read.
func (l *listing) fill() (done bool, err error) {
	if !l.req.isPaged() {
		l.x.Timer.TakesLong()
	}
	if l.req.search != nil { // a search can run for a long time before it sends anything, so watch for token revocation now
		l.x.Access.EndWithToken()
	}
	defer func() { err = cmp.Or(err, l.sink.drain()) }()
	for !done && !l.page.full {
		if done, err = l.advance(); err != nil {
			return false, l.abandon(err)
		}
	}
	return done, nil
}

// abandon ends the page after err, and returns the error to report.
func (l *listing) abandon(err error) error {
	if errors.Is(err, errUnconfirmed) || errors.Is(err, errNoLine) {
		l.page.count = 0 // no events are sent, so none count as read
	}
	endErr := l.x.EndReason()
	if endErr != nil && !l.sink.hasResponded() {
		return endErr
	}
	return err
}

// advance reads one step, and sends the buffer if that has filled it.
func (l *listing) advance() (done bool, err error) {
	search := l.req.search
	if search != nil {
		l.page.stepBegun = time.Now()
	}
	if l.sink.flushed == 0 && search == nil && !l.page.isLater {
		done, err = l.step()
	} else {
		done, err = l.stepInTurn()
	}

	// The sink would wait for the barrier later, but a round expires quickly, so only one step overlaps it.
	if err := cmp.Or(l.sink.confirm(), err, l.page.fault); err != nil {
		return false, err
	}
	if search != nil && l.req.isPaged() && search.isOver() {
		l.page.full = true
	}

	if err := l.x.Request.Context().Err(); err != nil {
		return false, request.Gone(err)
	}
	if l.sink.isFull() {
		if err := l.sink.push(); err != nil {
			return false, err
		}
	}
	if !done && !l.req.isPaged() && l.sink.isStreaming() {
		return false, l.awaitLimit()
	}
	return done, nil
}

// step adds the events of one view of the log to the page.
func (l *listing) step() (done bool, err error) {
	cache := l.cache
	if cache != nil {
		l.cache = nil
		return l.load(cache)
	}
	return l.span.step(l.x.Node.Reads, l.add)
}

// stepInTurn is step for large responses and text searches, which share CPU time with other large reads.
func (l *listing) stepInTurn() (done bool, err error) {
	step := func() (err error) {
		done, err = l.step()
		return err
	}
	err = l.x.Node.Turns.Run(l.x.Request.Context(), step, func() error { return nil })
	return done, err
}

// add adds an event to the page if there is room.
func (l *listing) add(e *event.Event) stepAction {
	p := &l.page
	if l.req.limit > 0 && p.count == l.req.limit {
		p.full = true
		return stopBefore
	}
	if l.req.search != nil && !l.req.search.finds(e) {
		if time.Since(p.stepBegun) > searchTurn {
			return stopAfter
		}
		return goOn
	}

	converted, err := l.converter.Convert(e)
	if err != nil {
		p.fault = err
		return stopBefore
	}
	tooLarge := l.sink.size()+len(converted.Data) > request.PageBytes || p.dataRead+len(e.Data) > pageReads
	if tooLarge && l.req.isPaged() && p.count > 0 {
		p.full = true
		return stopBefore
	}

	out := l.sink.out
	if err := out.Grow(converted.JSONSize()); err != nil {
		// The memory budget is exhausted. If sending the buffer can free space, the next step retries the event.
		if !l.sink.endChunk() {
			p.fault = err
		}
		return stopBefore
	}

	out.B = l.req.encoder.appendEvent(out.B, converted, p.count)
	p.count++
	p.dataRead += len(e.Data)
	if l.sink.isFull() {
		return stopAfter
	}
	return goOn
}

// awaitLimit blocks while the caller's token is paused or over its rate limit.
func (l *listing) awaitLimit() error {
	ctx := l.x.Request.Context()
	for delay := l.x.Meter.Delay(); delay > 0; delay = l.x.Meter.Delay() {
		l.x.Meter.Rest(ctx, delay)
		if err := cmp.Or(ctx.Err(), l.x.Ending.Err()); err != nil {
			return request.Gone(err)
		}
	}
	return nil
}

package reads

import (
	"cmp"
	"fmt"
	"math"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"cairn/client/api"
	"cairn/event"
	"cairn/event/frames"
	"cairn/fsm/streamcache"
	"cairn/httpapi/request"
)

// A read returns the events of a range as of one log position, which is fixed after the read barrier and carried to
// later pages in the "next" URL. A listing produces one response of such a read, and maintains these invariants:
//
//   - No view of the log is open while bytes are sent, so a slow client cannot pin files. The listing alternates between
//     steps, which fill a buffer from a new view (span.go), and sends, which overlap the next step (pump.go).
//   - The span advances only past events that are in the buffer. The "next" URL is therefore derived from the span alone,
//     whichever limit ended the page.
//   - Removed data is never served, not even at an earlier position. Two steps or pages can thus lie on different sides
//     of an erasure or deletion. A snapshot would prevent that only by serving erased data, so a page instead checks its
//     selection after the last step, and reports either a basis or that it is stale (fsm/basis.go).
//   - An error sets the status until the first chunk is sent, and aborts the connection afterwards. A partial response
//     never looks complete.
//   - Nothing leaves the node before the read barrier has completed, although the first step may overlap it (overlap.go).
//
// Four variants change only the first step or the destination of the chunks. A load takes its first events from the
// stream cache (load.go). A multiplexed read is redirected instead of sending a chunk (line.go). A text search ends its
// page after a time limit (textsearch.go). NDJSON for a client that needs a Content-Length is measured in a first pass.

const (
	pageReads  = 128 << 20   // a page also ends after this many payload bytes were read, even if previews send far fewer
	chunkBytes = 64 << 10    // a larger response is streamed in chunks, the first of which has this size
	pagesTime  = time.Second // a response starts no further page after this time
)

// listing holds the state of a multi-event response: the range to read and how much has been sent.
type listing struct {
	x       *request.Exchange
	span    span
	params  *request.Params
	form    request.Converter
	search  *textSearch      // optional full-text filter
	basis   *event.Condition // the selection whose validity the page reports; nil if it reports none
	limit   int              // maximum number of events; 0 means unlimited
	maxSize int              // approximate page size limit in bytes, which the first event may exceed; 0 means unlimited

	binary    bool        // events are encoded as frames
	morePages uint64      // number of pages that may follow the current one in this response
	isLater   bool        // the current page is not the first of this response
	round     func() bool // waits for the read barrier if that is still under way; see overlap.go

	version uint64 // version of the stream, if one is read; known after the first step at the latest
	// first replaces the first step of span in a read that uses the stream cache.
	first func(take func(*event.Event) stepAction) (done bool, err error)

	out      *request.Buffer
	part     int   // flush threshold for out, in bytes; 0 means chunkBytes
	pump     *pump // background sender; nil until the first chunk is sent
	count    int
	size     int // bytes already flushed, excluding those in out
	dataRead int // payload bytes read from the log
	full     bool
	fault    error

	measures bool // measuring pass: chunks are counted in size but not sent
	length   int  // Content-Length announced after the measuring pass; 0 if none
}

// list reads the events of l as of position at and writes them in the given format.
func (s *Service) list(l *listing, q request.ReadOptions, at uint64, as request.Format) error {
	if q.Local { // taken first, so that the events reflect at least these versions
		v := s.Reads.SystemVersions()
		l.x.Header()["Cairn-System-Versions"] = []string{fmt.Sprintf("%d,%d,%d", v[0], v[1], v[2])}
	}
	var err error
	if l.form, err = s.Converter(l.x.Request.Context(), q); err != nil {
		return err
	}
	if !event.IsSystem(l.span.stream) {
		s.Readers.Add(l.x.Caller, l.span.filter.Query, q)
	}
	l.span.filter.Query = l.form.Widen(l.span.filter.Query)
	l.span.at = at
	l.x.SetPosition(at)
	l.x.LiftDeadline() // a large read may outlast the server's write timeout
	if cache := s.Reads.StreamCache(); cache.Enabled() && l.isLoad(q, as) {
		form := streamcache.Form{Schemas: l.form.Source, Named: q.Schemas.String(), Binary: l.binary}
		l.first = func(take func(*event.Event) stepAction) (bool, error) { return l.load(cache, form, take) }
	} else if err := l.locate(s.Reads); err != nil {
		return err
	}
	l.out = s.Budget.NewBuffer()
	defer func() { l.out.Release() }()
	defer func() { l.x.Meter.CountRead(l.count) }()
	switch as {
	case request.AsPage:
		return l.pages()
	case request.AsBatch:
		return l.batch()
	}
	return l.lines()
}

// pages writes one page, or as many as the client accepts in this response.
func (l *listing) pages() error {
	media := request.MediaJSON
	if l.binary {
		media = request.MediaFrames
	}
	if l.x.Header()["Content-Type"] = media; l.morePages > 0 {
		l.x.Stream(media)
	}
	if !inLine(l.x) && (l.form.Stops || l.x.NeedsLength()) {
		l.part = math.MaxInt // buffer the whole page, so that a schema error can set the status and the length is known
	}
	for begun := time.Now(); ; l.morePages-- {
		done, err := l.page()
		if err != nil {
			return err
		}
		// The client continues with a new request, which is subject to rate limits and does not delay a shutdown.
		isLast := done || l.morePages == 0 || time.Since(begun) > pagesTime || l.x.Meter.Delay() > 0 || l.x.Ending.Err() != nil
		if isLast && l.x.Status == 0 {
			return l.x.AnswerAs(media, http.StatusOK, l.out.B)
		}
		if err := l.x.Send(l.out.B); err != nil || isLast {
			return err
		}
		if err := l.x.Flush(); err != nil {
			return err
		}
		l.x.LiftDeadline()
		l.x.Timer.TakesLong()
		l.x.Access.EndWithToken()
		l.x.Meter.CountRead(l.count)
		l.out.B, l.pump, l.count, l.size, l.dataRead, l.full, l.isLater = l.out.B[:0], nil, 0, 0, 0, false, true
	}
}

// page produces one page, whose last chunk stays in l.out. It returns true if no page follows.
func (l *listing) page() (done bool, err error) {
	const begin = `{"events":[`
	put := func(a request.SentEvent) { l.out.B = frames.Append(l.out.B, a.Event) }
	if !l.binary {
		l.out.B = append(l.out.B, begin...)
		put = func(a request.SentEvent) {
			if l.count > 0 {
				l.out.B = append(l.out.B, ',')
			}
			l.out.B = event.AppendJSON(l.out.B, a.Event)
		}
	}
	if done, err = l.run(put); err != nil {
		return false, err
	}
	validity, err := l.validate()
	if err != nil {
		return false, err
	}
	next := ""
	if !done {
		next = l.next()
	}
	if err := l.out.Grow(len(next) + 256); err != nil {
		return false, err
	}
	if l.binary {
		l.out.B = append(l.out.B, begin...)
	}
	l.out.B = append(l.out.B, ']')
	switch {
	case l.span.stream != "":
		l.out.B = strconv.AppendUint(append(l.out.B, `,"version":`...), l.version, 10)
	case done && !l.skipped():
		l.out.B = strconv.AppendUint(append(l.out.B, `,"head":`...), l.span.at, 10)
	}
	l.out.B = request.AppendValidity(l.out.B, validity)
	if next != "" { // clients find this field without parsing the page, so it must be the last
		l.out.B = request.AppendText(append(l.out.B, `,"next":`...), next)
	}
	l.out.B = append(l.out.B, "}\n"...)
	return done, nil
}

// skipped reports whether to_time or a client-supplied before may have excluded newer matching events, in which case
// the response must not report a head.
func (l *listing) skipped() bool {
	return l.params.Has("to_time") || l.params.Has("before") && !l.isNextPage()
}

// isNextPage recognizes a next-page URL by its at_position, which names the log and is equal to min_position.
func (l *listing) isNextPage() bool {
	at, _, named := strings.Cut(l.params.Text("at_position"), "@")
	return named && at == l.params.Text("min_position")
}

// lines writes the events as NDJSON.
func (l *listing) lines() error {
	l.x.Stream(request.MediaLines)
	put := func(a request.SentEvent) { l.out.B = append(event.AppendJSON(l.out.B, a.Event), '\n') }
	// An NDJSON response is unbounded and cannot be buffered. If the client needs a Content-Length, a large response is
	// read twice: once to measure it and once to send it.
	again := *l
	l.measures = l.x.NeedsLength()
	if _, err := l.run(put); err != nil {
		return err
	}
	if l.measures && l.size > 0 {
		again.length, l.out.B = l.size+len(l.out.B), l.out.B[:0]
		*l = again
		l.x.SetLength(l.length)
		if _, err := l.run(put); err != nil {
			return err
		}
		if l.size+len(l.out.B) != l.length {
			return errOtherLength()
		}
	} else if l.x.Status == 0 {
		l.x.SetLength(len(l.out.B))
		l.x.WriteHeader(http.StatusOK)
	}
	return l.x.Send(l.out.B)
}

// errOtherLength returns the error for a response whose length changed between the measuring pass and the sending pass.
func errOtherLength() error {
	return request.Problemf(api.CodeOverloaded, "events were erased or deleted while they were read; read them again")
}

// run calls put for each event until the range or the page limit is exhausted. Full chunks of l.out are sent in the
// background while reading continues, and the last chunk stays in l.out. It returns true if the whole range was read.
func (l *listing) run(put func(request.SentEvent)) (done bool, err error) {
	l.part = cmp.Or(l.part, chunkBytes)
	if l.maxSize == 0 {
		l.x.Timer.TakesLong()
	}
	if l.search != nil { // a search can run for a long time before it sends anything, so watch for token revocation now
		l.x.Access.EndWithToken()
	}
	defer func() {
		if l.pump != nil {
			err = cmp.Or(err, l.pump.close())
		}
	}()
	take := func(e *event.Event) stepAction { return l.add(e, put) }
	for !done && !l.full {
		read := func() (err error) {
			if l.first != nil {
				done, err = l.first(take)
				l.first = nil
			} else {
				done, err = l.span.step(l.x.Node.Reads, take)
			}
			return err
		}
		if l.search != nil {
			l.search.begun = time.Now()
		}
		if l.size == 0 && l.search == nil && !l.isLater {
			err = read()
		} else { // large responses and text searches share CPU time with other large reads
			err = l.x.Node.Turns.Run(l.x.Request.Context(), read, func() error { return nil })
		}
		err = cmp.Or(l.confirm(), err, l.fault)
		if l.search != nil && l.maxSize > 0 && l.search.isOver() {
			l.full = true
		}
		if err == nil && l.x.Request.Context().Err() != nil {
			err = request.Gone(l.x.Request.Context().Err())
		}
		if err == nil && len(l.out.B) >= l.part {
			err = l.push()
		}
		if err == nil && !done && l.isEndless() {
			err = l.awaitLimit()
		}
		if err != nil {
			if ended := l.x.EndReason(); ended != nil && l.x.Status == 0 {
				err = ended
			}
			return false, err
		}
	}
	return done, nil
}

// isEndless reports whether the response has no size limit and has started streaming.
func (l *listing) isEndless() bool { return l.maxSize == 0 && l.pump != nil }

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

// push passes l.out to the background sender and replaces it with an empty buffer.
func (l *listing) push() (err error) {
	if inLine(l.x) {
		l.count = 0 // no events are sent, so none count as read
		return errNoLine
	}
	if l.measures {
		l.size, l.out.B = l.size+len(l.out.B), l.out.B[:0]
		return nil
	}
	if sent := l.size + len(l.out.B); l.length > 0 && sent > l.length {
		return errOtherLength()
	} else if sent == l.length {
		return nil // these bytes would complete the Content-Length, so hold them until it is certain that no more follow
	}
	if l.pump == nil {
		l.x.Access.EndWithToken()
		l.pump = startPump(l.x)
	}
	l.size += len(l.out.B)
	l.part = partBytes
	l.out, err = l.pump.push(l.out)
	return err
}

// add adds an event to the response if there is room.
func (l *listing) add(e *event.Event, put func(request.SentEvent)) stepAction {
	if l.limit > 0 && l.count == l.limit {
		l.full = true
		return stopBefore
	}
	if l.search != nil && !l.search.finds(e) {
		if l.search.isTired() {
			return stopAfter
		}
		return goOn
	}
	var a request.SentEvent
	if a, l.fault = l.form.Convert(e); l.fault != nil {
		return stopBefore
	}
	room := a.JSONSize()
	if l.maxSize > 0 && l.count > 0 && (l.size+len(l.out.B)+len(a.Data) > l.maxSize || l.dataRead+len(e.Data) > pageReads) {
		l.full = true
		return stopBefore
	}
	if l.fault = l.out.Grow(room); l.fault != nil {
		if l.size > 0 && len(l.out.B) > 0 { // out of memory budget: flush the buffer to free space, then retry the event
			l.fault, l.part = nil, len(l.out.B)
		}
		return stopBefore
	}
	put(a)
	l.count++
	l.dataRead += len(e.Data)
	if len(l.out.B) >= l.part {
		return stopAfter
	}
	return goOn
}

// next returns the URL of the next page, as of the same position.
func (l *listing) next() string {
	name, value := "after", l.span.after
	switch {
	case l.span.stream != "":
		name, value = "from", l.span.version
	case l.span.backward:
		name, value = "before", l.span.before
	}
	least := l.span.at
	if l.skipped() {
		least = 0 // mark the URL so that later pages also omit the head; see skipped
	}
	return nextURL(l.x, l.params, l.span.at, least, name, strconv.FormatUint(value, 10))
}

// nextURL returns the URL of this request with at_position, min_position and one more parameter set.
func nextURL(x *request.Exchange, p *request.Params, at, least uint64, name, value string) string {
	q := url.Values{}
	for k, v := range p.Values {
		if k != "consistency" {
			q[k] = v
		}
	}
	q.Set(name, value)
	q.Set("min_position", strconv.FormatUint(least, 10))
	q.Set("at_position", strconv.FormatUint(at, 10)+"@"+x.Node.Reads.LogID())
	return x.Prefixed(x.Request.URL.EscapedPath()) + "?" + q.Encode()
}

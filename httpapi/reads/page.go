package reads

import (
	"net/url"
	"strconv"
	"time"

	"cairn/httpapi/request"
)

const (
	pageReads = 128 << 20   // a page also ends after this many payload bytes were read, even if previews send far fewer
	pagesTime = time.Second // a response starts no further page after this time
)

// page is the progress of one page. An NDJSON response counts as a single page without a size limit.
type page struct {
	isLater   bool      // the page is not the first of its response
	count     int       // events added
	dataRead  int       // payload bytes read from the log
	full      bool      // a limit has ended the page
	fault     error     // why the last event could not be added
	stepBegun time.Time // start of the current step; set only in a text search
}

// writePages writes one page, or as many as the client accepts in this response.
func (l *listing) writePages() error {
	media := request.MediaJSON
	if l.req.encoder == encodeFrames {
		media = request.MediaFrames
	}
	l.x.Header()["Content-Type"] = media
	if l.req.morePages > 0 {
		l.x.Stream(media)
	}
	if !inLine(l.x) && (l.converter.Stops || l.x.NeedsLength()) {
		l.sink.bufferAll() // a schema error can then set the status, and the length is known
	}

	begun := time.Now()
	for pagesLeft := l.req.morePages; ; pagesLeft-- {
		done, err := l.writePage()
		if err != nil {
			return err
		}
		if done || pagesLeft == 0 || l.needsNewRequest(begun) {
			return l.sink.finish()
		}
		if err := l.sink.endPage(); err != nil {
			return err
		}
		l.x.LiftDeadline()
		l.x.Timer.TakesLong()
		l.x.Access.EndWithToken()
		l.x.Meter.CountRead(l.page.count)
		l.page = page{isLater: true}
	}
}

// needsNewRequest reports whether the client must continue with a new request, which is subject to rate limits and does
// not delay a shutdown. begun is the start of the first page.
func (l *listing) needsNewRequest(begun time.Time) bool {
	return time.Since(begun) > pagesTime || l.x.Meter.Delay() > 0 || l.x.Ending.Err() != nil
}

// writePage produces one page, whose last chunk stays in the sink's buffer. It returns true if no page follows.
func (l *listing) writePage() (done bool, err error) {
	const opening = `{"events":[`
	if l.req.encoder == encodeJSON {
		l.sink.out.B = append(l.sink.out.B, opening...)
	}
	if done, err = l.fill(); err != nil {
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

	out := l.sink.out
	const otherFields = 256 // room for the end of the page, apart from the URL
	if err := out.Grow(len(next) + otherFields); err != nil {
		return false, err
	}
	if l.req.encoder == encodeFrames {
		out.B = append(out.B, opening...)
	}

	out.B = append(out.B, ']')
	switch {
	case l.span.stream != "":
		out.B = append(out.B, `,"version":`...)
		out.B = strconv.AppendUint(out.B, l.version, 10)
	case done && !l.req.skipped():
		out.B = append(out.B, `,"head":`...)
		out.B = strconv.AppendUint(out.B, l.span.at, 10)
	}

	out.B = request.AppendValidity(out.B, validity)
	if next != "" { // clients find this field without parsing the page, so it must be the last
		out.B = append(out.B, `,"next":`...)
		out.B = request.AppendText(out.B, next)
	}
	out.B = append(out.B, "}\n"...)
	return done, nil
}

// next returns the URL of the next page, as of the same position.
func (l *listing) next() string {
	name := "after"
	value := l.span.after
	switch {
	case l.span.stream != "":
		name, value = "from", l.span.version
	case l.span.backward:
		name, value = "before", l.span.before
	}
	minPosition := l.span.at
	if l.req.skipped() {
		minPosition = 0 // mark the URL so that later pages also omit the head; see skipped
	}
	start := parameter{name, strconv.FormatUint(value, 10)}
	if l.basis.advanced {
		return nextURL(l.x, l.req.params, l.span.at, minPosition, start, parameter{"basis", l.x.Basis(l.basis.After)})
	}
	return nextURL(l.x, l.req.params, l.span.at, minPosition, start)
}

// parameter is a query parameter of a URL.
type parameter struct{ name, value string }

// nextURL returns the URL of this request with at_position, min_position and the changed parameters set.
func nextURL(x *request.Exchange, p *request.Params, at, minPosition uint64, changed ...parameter) string {
	query := url.Values{}
	for k, v := range p.Values {
		if k != "consistency" {
			query[k] = v
		}
	}
	for _, c := range changed {
		query.Set(c.name, c.value)
	}
	query.Set("min_position", strconv.FormatUint(minPosition, 10))
	query.Set("at_position", strconv.FormatUint(at, 10)+"@"+x.Node.Reads.LogID())
	return x.Prefixed(x.Request.URL.EscapedPath()) + "?" + query.Encode()
}

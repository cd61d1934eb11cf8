package reads

import (
	"bytes"
	"errors"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"cairn/client/api"
	"cairn/event/frames"
	"cairn/httpapi/request"
)

// POST /v1/reads carries many reads of streams and rows in one request. Each runs through the ordinary GET handler, and its response
// becomes one line, such as:
//
//	{"request":7,"status":200,"position":42,"body":{"events":[...],"version":3}}
//
// A page that is too large for a line gets the status 303, which tells the client to repeat the read as a plain GET.

// maxLineEvents is the largest page, in events, that POST /v1/reads returns. Larger pages rarely fit in chunkBytes, so
// they are redirected without being read.
const maxLineEvents = 256

// errNoLine indicates that a page is too large for POST /v1/reads, where it would delay the other responses.
var errNoLine = errors.New("the page is too long for a line")

// lineRead is one read within POST /v1/reads. It acts as the read's http.ResponseWriter and encodes the response as an
// NDJSON line, which follows the frames of its events if the client accepts those.
type lineRead struct {
	asked   ReadLine
	header  http.Header
	line    *request.Buffer
	status  int
	hasRoom bool // the read holds a slot in the semaphore lineReads.room
}

// inLine reports whether x is a read multiplexed within POST /v1/reads.
func inLine(x *request.Exchange) bool {
	_, ok := x.Writer.(*lineRead)
	return ok
}

// exceedsLine reports whether l is a read within POST /v1/reads whose page may be too large for a line. size is a lower
// bound for the page, in bytes.
func (l *listing) exceedsLine(size int) bool {
	return inLine(l.x) && (size >= chunkBytes || min(uint64(l.req.limit), l.span.left(l.version)) > maxLineEvents)
}

// serve executes r as an internal GET request and builds its response line.
func (l *lineReads) serve(r *lineRead) {
	asked := &r.asked
	defer r.end()
	target, err := url.ParseRequestURI(asked.Target)
	if err != nil || !isStreamPage(target) && !isRowRead(target) {
		p := request.Problemf(api.CodeInvalidRequest, "target: must be /v1/streams/STREAM/events, with any of its parameters except follow and accept, "+
			"or /v1/projections/NAME/rows with an optional /KEY")
		r.WriteHeader(p.StatusCode())
		_, _ = r.Write(p.AppendJSON(nil)) // cannot fail: a write this small does not use the memory budget
		return
	}
	defer func() {
		if panicValue := recover(); panicValue != nil { // the handler aborted, for example for lack of memory; redirect the client to a plain GET
			if panicValue != http.ErrAbortHandler {
				l.s.Panicked(l.x.Route, panicValue)
			}
			r.WriteHeader(http.StatusSeeOther)
		}
	}()
	outer := l.x.Request
	get := http.Request{
		Method:     http.MethodGet,
		URL:        target,
		RequestURI: asked.Target,
		Body:       http.NoBody,
		Host:       outer.Host,
		RemoteAddr: outer.RemoteAddr,
		TLS:        outer.TLS,
		Proto:      outer.Proto, ProtoMajor: outer.ProtoMajor, ProtoMinor: outer.ProtoMinor,
		Header: http.Header{"Authorization": outer.Header["Authorization"], "X-Forwarded-Prefix": outer.Header["X-Forwarded-Prefix"], "Cairn-Log": outer.Header["Cairn-Log"], "Accept": l.accept},
	}
	if asked.Log != "" {
		get.Header["Cairn-Log"] = []string{asked.Log}
	}
	l.s.api.ServeHTTP(r, get.WithContext(l.ctx))
}

// isStreamPage reports whether target is a plain paged read of one stream, rather than a subscription or another
// format.
func isStreamPage(target *url.URL) bool {
	rest, hasPrefix := strings.CutPrefix(target.EscapedPath(), "/v1/streams/")
	stream, hasSuffix := strings.CutSuffix(rest, "/events")
	if !hasPrefix || !hasSuffix || stream == "" || strings.Contains(stream, "/") {
		return false
	}
	query := target.Query()
	return target.Scheme == "" && !query.Has("follow") && !query.Has("accept")
}

// isRowRead reports whether target is one row of a projection, or a page of its rows.
func isRowRead(target *url.URL) bool {
	rest, hasPrefix := strings.CutPrefix(target.EscapedPath(), "/v1/projections/")
	_, rest, _ = strings.Cut(rest, "/")
	resource, key, _ := strings.Cut(rest, "/")
	return hasPrefix && target.Scheme == "" && resource == "rows" && !strings.Contains(key, "/")
}

func (r *lineRead) Header() http.Header { return r.header }

// MaxBody implements request.LimitedWriter.
func (r *lineRead) MaxBody() int { return chunkBytes }

// SetWriteDeadline is a no-op for http.ResponseController, because Write never blocks.
func (r *lineRead) SetWriteDeadline(time.Time) error { return nil }

// WriteHeader starts the response, discarding anything written before.
func (r *lineRead) WriteHeader(status int) {
	r.status = status
	r.line.B = r.line.B[:0]
}

// maxEnvelope is an upper bound on the size of a response line without its body.
const maxEnvelope = 352

// Write appends part of the body. Its JSON contains no newline except a trailing one.
func (r *lineRead) Write(b []byte) (int, error) {
	if err := r.line.Grow(len(b) + maxEnvelope); err != nil {
		r.WriteHeader(http.StatusSeeOther)
		return 0, err
	}
	r.line.B = append(r.line.B, b...)
	return len(b), nil
}

// end wraps the JSON of the body in a response line.
func (r *lineRead) end() {
	if len(r.header[request.HeaderWarning]) > 0 { // only a plain GET can carry the warning
		r.WriteHeader(http.StatusSeeOther)
	}
	b := make([]byte, 0, maxEnvelope)
	b = strconv.AppendUint(append(b, `{"request":`...), *r.asked.Request, 10)
	b = strconv.AppendInt(append(b, `,"status":`...), int64(r.status), 10)
	position := r.header["Cairn-Position"]
	if len(position) > 0 {
		b = append(append(b, `,"position":`...), position[0]...)
	}

	log := r.header["Cairn-Log"]
	if len(log) > 0 {
		b = request.AppendText(append(b, `,"log":`...), log[0])
	}
	rewritten := r.header["Cairn-Rewritten"]
	if len(rewritten) > 0 {
		b = append(append(b, `,"rewritten":`...), rewritten[0]...)
	}

	versions := r.header["Cairn-System-Versions"]
	if len(versions) > 0 {
		b = request.AppendText(append(b, `,"system_versions":`...), versions[0])
	}
	applied := r.header["Cairn-Applied"]
	if len(applied) > 0 {
		b = append(append(b, `,"applied":`...), applied[0]...)
	}
	if len(r.line.B) > 0 {
		b = append(b, `,"body":`...)
	}

	// The envelope goes between the binary frames, if there are any, and the JSON.
	_, framesSize := frames.Measure(r.line.B)
	line := bytes.TrimSuffix(r.line.B, []byte("\n"))
	line = slices.Insert(line, framesSize, b...)
	r.line.B = append(line, "}\n"...)
}

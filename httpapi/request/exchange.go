package request

import (
	"bytes"
	"context"
	"encoding/json/jsontext"
	"encoding/json/v2"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"strconv"
	"time"

	"github.com/gorilla/mux"

	"cairn/client/api"
	"cairn/event"
	"cairn/event/frames"
	"cairn/feature/usage"
	"cairn/fsm/access"
	"cairn/fsm/projection"
)

// Header values shared by all responses. They must not be modified.
var (
	MediaJSON       = []string{"application/json"}
	MediaLines      = []string{"application/x-ndjson"}
	MediaFrames     = []string{frames.MediaType}
	MediaSSE        = []string{"text/event-stream"}
	MediaProblem    = []string{"application/problem+json"}
	MediaCloudEvent = []string{"application/cloudevents+json"}
	MediaBatch      = []string{"application/cloudevents-batch+json"}
	MediaNote       = []string{"text/plain; charset=utf-8"}
	MediaBytes      = []string{"application/octet-stream"}
	retryAfter      = []string{"1"}
	retrySpace      = []string{"10"} // Retry-After for a full disk; longer because an operator must free space first
	takesBearer     = []string{`Bearer realm="cairn"`}
	noStore         = []string{"no-store"}
	noSniff         = []string{"nosniff"}
	unbuffered      = []string{"no"}
)

// Exchange is one request and its response, and the http.ResponseWriter of that request. The
// goroutine that serves the request owns it.
type Exchange struct {
	Node        *Node
	Writer      http.ResponseWriter
	Request     *http.Request
	Controller  *http.ResponseController
	Route       string   // path template, used as a metric label
	takes       []string // query parameters that the route accepts
	inPath      string   // still percent-encoded stream name, if the router matched PathStreamEvents
	Log         string   // log ID from the Cairn-Log request header; empty if absent
	Status      int      // HTTP status; 0 until the response header is written
	position    uint64   // the argument of the last SetPosition
	Caller      *access.Caller
	fromNode    bool            // the request comes from another node and skips permission checks
	write       bool            // the route modifies state
	Ending      context.Context // cancelled to ask a long-running request to finish so that the client reconnects
	long        bool            // counts against MaxStreams instead of the request limit
	hasCall     bool            // the request has a slot in Node.calls
	holder      *usage.Holder   // whose shares the request uses
	connection  *Connection     // the request's connection, until it has been charged; nil if there is none
	WithReceipt bool            // the response to an append includes receipts
	Schemas     SchemaNumbers   // default schema versions for appended events that specify none
	PinsKnown   bool            // Schemas has all of the client's pins; older clients omit them from appends
	paced       bool            // write deadlines apply per chunk instead of to the whole response
	stalled     *Alarm          // replaces write deadlines from the first SendLines on
	held        int64           // bytes passed to Hold
	cancels     []func()        // cleanup functions that End calls
	attempt     *attempt        // nil unless the request is an administrative call with an idempotency key

	Access Access
	Body   Body
	Meter  Meter
	Timer  Timer
}

func (x *Exchange) Header() http.Header { return x.Writer.Header() }

// Unwrap returns the underlying writer for http.ResponseController.
func (x *Exchange) Unwrap() http.ResponseWriter { return x.Writer }

func (x *Exchange) WriteHeader(status int) {
	if x.Status == 0 {
		x.Status = status
		x.chargeConnection() // probes and requests that match no route also leave an idle connection behind
		if x.write {
			if _, leader := x.Node.Cluster.Leader(); leader != "" {
				x.Header()["Cairn-Leader"] = []string{leader}
			}
		} else {
			x.setApplied()
		}
	}
	x.Writer.WriteHeader(status)
}

func (x *Exchange) Write(b []byte) (int, error) {
	if x.Status == 0 {
		x.WriteHeader(http.StatusOK)
	}
	n, err := x.Writer.Write(b)
	x.Meter.countBytes(usage.Sent, n)
	return n, err
}

// Within returns the request's context with a timeout. End cancels it, so the caller does not have to.
func (x *Exchange) Within(limit time.Duration) context.Context {
	ctx, cancel := context.WithTimeout(context.WithValue(x.Request.Context(), timesKey{}, &x.Timer.times), limit)
	x.cancels = append(x.cancels, cancel)
	return ctx
}

// Stream sets the headers of a streaming response (NDJSON or server-sent events), including one that disables proxy
// buffering.
func (x *Exchange) Stream(media []string) {
	x.Header()["Content-Type"] = media
	x.Header()["X-Accel-Buffering"] = unbuffered
}

// OpenDuplex sends the header of a response that streams while the handler reads the request.
func (x *Exchange) OpenDuplex() error {
	if x.Request.ProtoMajor < 2 {
		if err := x.Controller.EnableFullDuplex(); err != nil && !errors.Is(err, http.ErrNotSupported) { // as in test response writers
			return err
		}
		// Without this response, net/http assumes that the client will send no body, and closes it.
		if x.Request.ProtoAtLeast(1, 1) && x.Request.Header.Get("Expect") != "" {
			x.Writer.WriteHeader(http.StatusContinue)
		}
		x.Header()["Connection"] = []string{"close"} // part of the body may stay unread
	}
	x.WriteHeader(http.StatusOK)
	return x.Flush()
}

// NeedsLength reports whether the client needs a Content-Length to detect a truncated response. This is the case with
// HTTP/1.0, which has no chunked encoding and which nginx uses by default as a proxy.
func (x *Exchange) NeedsLength() bool { return !x.Request.ProtoAtLeast(1, 1) }

// SetLength sets the Content-Length header, which lets the client detect a truncated response.
func (x *Exchange) SetLength(bytes int) { x.Header()["Content-Length"] = []string{strconv.Itoa(bytes)} }

// SetPosition sets the Cairn-Position and Cairn-Log headers to the log position that the response reflects and the
// log's ID.
func (x *Exchange) SetPosition(position uint64) {
	x.position = position
	h := x.Header()
	h["Cairn-Position"] = []string{strconv.FormatUint(position, 10)}
	if id := x.Node.Reads.LogID(); id != "" {
		h["Cairn-Log"] = []string{id}
	}
}

// setApplied sets the Cairn-Applied header if the node is beyond the position of a read. Erasures, deletions and new
// definitions also change how earlier positions are read, so monotonic reads must continue from the applied position.
func (x *Exchange) setApplied() {
	if x.position == 0 {
		return
	}
	if applied := x.Node.Applied(); applied > x.position {
		x.Header()["Cairn-Applied"] = []string{strconv.FormatUint(applied, 10)}
	}
}

// Answer sends a complete JSON response.
func (x *Exchange) Answer(status int, body []byte) error { return x.AnswerAs(MediaJSON, status, body) }

// AnswerNothing responds with 204 No Content.
func (x *Exchange) AnswerNothing() error {
	if x.attempt.holds(http.StatusNoContent, x.AnswerNothing) {
		return nil
	}
	x.WriteHeader(http.StatusNoContent)
	return nil
}

// LimitedWriter is the response writer of a read on a shared connection. A larger body than MaxBody bytes would delay other
// responses, so the client gets the status 303, and repeats the read as a request of its own.
type LimitedWriter interface{ MaxBody() int }

// AnswerAs sends a complete response with the given media type.
func (x *Exchange) AnswerAs(media []string, status int, body []byte) error {
	if x.attempt != nil {
		kept := bytes.Clone(body) // the handler may release body when it returns
		if x.attempt.holds(status, func() error { return x.AnswerAs(media, status, kept) }) {
			return nil
		}
	}
	if w, ok := x.Writer.(LimitedWriter); ok && len(body) > w.MaxBody() {
		x.WriteHeader(http.StatusSeeOther)
		return nil
	}
	body = Newline(body)
	x.Header()["Content-Type"] = media
	x.SetLength(len(body))
	x.WriteHeader(status)
	return x.Send(body)
}

// Newline ends a JSON text with a newline, so that a terminal shows the next response, or the
// prompt, on a line of its own.
func Newline(body []byte) []byte {
	if n := len(body); n > 0 && body[n-1] == '\n' {
		return body
	}
	return append(body, '\n')
}

// SendPiece is the number of bytes written under one write deadline. A client that takes longer than
// Options.StallTimeout to read that many is considered dead.
const SendPiece = 64 << 10

// Send writes b in chunks, renewing the write deadline for each. A short, non-streaming response uses the server's
// default write deadline instead.
func (x *Exchange) Send(b []byte) error {
	for len(b) > 0 {
		piece := b[:min(len(b), SendPiece)]
		if x.stalled != nil {
			x.stalled.Reset(x.Node.StallTimeout)
		} else if len(b) > FreeBytes || x.paced {
			_ = x.Controller.SetWriteDeadline(time.Now().Add(x.Node.StallTimeout)) // fails only for test writers, which do not support deadlines
		}
		begun := time.Now()
		_, err := x.Write(piece)
		waited := x.Timer.times.note(sending, begun)
		if err != nil {
			if waited >= x.Node.StallTimeout {
				x.Node.Logger.Info("disconnected a client that stopped reading", "route", x.Route, "client", x.Request.RemoteAddr, "waited", waited.Round(time.Second).String())
			}
			return Gone(err)
		}
		b = b[len(piece):]
	}
	return nil
}

// Flush sends buffered data to the client. The write deadline of the last Send stays active until LiftDeadline clears
// it.
func (x *Exchange) Flush() error {
	if err := x.Controller.Flush(); err != nil {
		return Gone(err)
	}
	return nil
}

// SendLines sends and flushes the contents of out, and then empties it. The rest of the response must also use SendLines.
func (x *Exchange) SendLines(out *Buffer) error {
	if len(out.B) == 0 {
		return nil
	}
	if x.stalled == nil {
		x.LiftDeadline()
		x.stalled = x.StallAlarm()
		x.cancels = append(x.cancels, x.stalled.Close)
	}
	defer x.stalled.Stop()
	if err := x.Send(out.B); err != nil {
		return err
	}
	out.B = out.B[:0]
	return x.Flush()
}

// LiftDeadline clears the write deadline until the next Send. With HTTP/2, an expired deadline resets the stream even
// if no write is in progress.
func (x *Exchange) LiftDeadline() {
	x.paced = true
	_ = x.Controller.SetWriteDeadline(time.Time{})
}

// GoneError indicates that the client has disconnected or stopped reading the response.
type GoneError struct{ cause error }

// Gone wraps cause in a *GoneError to indicate that the client has disconnected.
func Gone(cause error) error { return &GoneError{cause} }

func (e *GoneError) Error() string { return "client is gone: " + e.cause.Error() }
func (e *GoneError) Unwrap() error { return e.cause }

// Fail responds with the problem document for err. If the response has already started, Fail aborts it so that the
// client cannot mistake the partial response for a complete one. See also NeedsLength.
func (x *Exchange) Fail(err error) {
	if errors.As(err, new(*GoneError)) || x.Request.Context().Err() != nil && x.Status != 0 {
		panic(http.ErrAbortHandler)
	}
	if errors.Is(err, errRepeatAlone) {
		x.WriteHeader(http.StatusSeeOther)
		return
	}
	p := x.Node.ProblemOf(err)
	if x.Status != 0 {
		x.Node.Logger.Warn("answer broken off", "route", x.Route, "code", string(p.Code), "error", err)
		panic(http.ErrAbortHandler)
	}
	x.problem(p)
}

// PathText returns the named path variable, percent-decoded.
func (x *Exchange) PathText(name string) (string, error) {
	text := x.inPath
	if text == "" {
		text = mux.Vars(x.Request)[name]
	}
	text, err := url.PathUnescape(text)
	if err != nil {
		return "", Problemf(api.CodeInvalidRequest, "%s: is not correctly percent-encoded", name)
	}
	return text, nil
}

// PathStream returns the validated stream name from the URL path.
func (x *Exchange) PathStream() (string, error) {
	name, err := x.PathText("stream")
	if err != nil {
		return "", err
	}
	if err := event.CheckStreamName(name); err != nil {
		return "", RequestError(err)
	}
	return name, nil
}

// PathNumber parses the named path variable as a positive integer.
func (x *Exchange) PathNumber(name string) (uint64, error) {
	n, ok := parseNumber(mux.Vars(x.Request)[name])
	if !ok || n == 0 {
		return 0, Problemf(api.CodeInvalidRequest, "%s: must be a whole number, 1 or more", name)
	}
	return n, nil
}

// RequestError converts a validation error to a problem that blames the request rather than an event: invalid-request,
// or too-large for a size limit.
func RequestError(err error) *Problem {
	p := InvalidProblem(err)
	if p == nil {
		return Problemf(api.CodeInvalidRequest, "%v", err)
	}
	if p.Code == api.CodeInvalidEvent {
		p.Code = api.CodeInvalidRequest
	}
	return p
}

// IsTimeout reports whether err was caused by an expired connection deadline.
func IsTimeout(err error) bool { return errors.Is(err, os.ErrDeadlineExceeded) }

// Encode returns the JSON of a response or a part of it. It preserves the strings in stored JSON, and replaces invalid
// UTF-8 elsewhere.
func Encode(v any) ([]byte, error) {
	body, err := json.Marshal(v, jsontext.PreserveRawStrings(true), jsontext.AllowInvalidUTF8(true), jsontext.AllowDuplicateNames(true))
	if err != nil {
		return nil, fmt.Errorf("encode response: %w", err)
	}
	return body, nil
}

// AnswerJSON responds with v encoded as JSON. The response to a read counts against the memory budget. That to a write
// does not, because the write has already taken effect.
func (x *Exchange) AnswerJSON(status int, v any) error {
	body, err := Encode(v)
	if err != nil {
		return err
	}
	if x.Request.Method == http.MethodGet {
		if err := x.Hold(len(body)); err != nil {
			return err
		}
	}
	return x.Answer(status, body)
}

// AnswerApplied is like AnswerJSON, and reports the last applied position, which covers the request's changes.
func (x *Exchange) AnswerApplied(status int, v any) error {
	x.SetPosition(x.Node.Applied())
	return x.AnswerJSON(status, v)
}

// PathName returns the name of a projection or group in the path.
func (x *Exchange) PathName() (string, error) {
	name, err := x.PathText("name")
	if err != nil {
		return "", err
	}
	if !projection.ValidName(name) {
		return "", Problemf(api.CodeInvalidRequest, "name: must be 1 to 64 of the characters a-z, 0-9, '_', '.' and '-', the first a letter or digit")
	}
	return name, nil
}

// ErrStopped terminates a streaming response when the node is shutting down or the client should reconnect.
var ErrStopped = errors.New("stopped")

package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"cairn/event"
	"cairn/event/appendjson"
)

// appendCall is an append to one stream (with options) or to several streams (with conditions). It is sent either as an
// NDJSON line on a shared connection or as a separate HTTP request.
type appendCall struct {
	event.Append
	stream   string
	options  *appendOptions // nil for AppendMany, where each event specifies its stream
	log      string         // ID of the log that the conditions refer to; see call.log
	position uint64         // highest log position that the conditions refer to
	ids      []string       // event IDs; nil if the server derives them from the idempotency key

	timers       []NewTimer // set atomically with the events
	cancelTimers []string   // IDs of the timers to cancel atomically with the events

	final      func(*Problem) bool // see call.final
	resolveFor time.Duration       // how long to repeat the append while its outcome is unknown
}

// append performs the append. If it acknowledges a delivery whose handler is still running, append retries until the
// cluster accepts or rejects it or the handler must stop, because giving up would discard the handler's work.
func (c *Client) append(ctx context.Context, a *appendCall) (Result, error) {
	a.Events = c.cfg.Tracing.traced(ctx, c.underWay.tagged(&a.Append))
	var unknown *UnknownError // set once an attempt may commit
	begun := time.Now()
	for pause := c.cfg.MinBackoff; ; pause = min(2*pause, c.cfg.MaxBackoff) {
		result, err := c.appendOnce(ctx, a)
		if err == nil {
			c.underWay.noteSettled(a.Settles)
			if result.Deleted { // the position of a duplicate precedes the deletion
				c.unplaced.add()
			}
			return result, nil
		}

		retriesForHandler := c.underWay.noteRefused(a.Settles, err)
		// An earlier attempt with an unknown outcome may still commit, unless this rejection rules that out.
		isUnknownNow := errors.As(err, &unknown)
		if !isUnknownNow && unknown != nil && !isFinal(err, a.final) {
			err = &UnknownError{IDs: a.ids, Err: err}
		}
		retriesToResolve := IsUnknown(err) && !IsLogChanged(err) && time.Since(begun) < a.resolveFor
		if !retriesForHandler && !retriesToResolve {
			return result, err
		}
		if sleep(ctx, pause+rand.N(pause+1)) != nil {
			return result, err
		}
	}
}

// appendOnce tries the shared connection if the append may use it, and falls back to standalone requests.
func (c *Client) appendOnce(ctx context.Context, a *appendCall) (Result, error) {
	if err := c.pinned.checkAppend(&a.Append, a.timers...); err != nil {
		return Result{}, err
	}
	c.sharing.appending.Add(1)
	defer c.sharing.appending.Add(-1)
	c.learnIfDue(ctx)
	a.Events = c.cfg.numbered(a.Events)
	log, err := c.history.logFor(a.log, a.position, true /* write */)
	if err != nil {
		return Result{}, err
	}
	if err := c.checkSettles(a.Settles); err != nil {
		return Result{}, err
	}

	var first *failedAttempt
	conn := c.shared()
	needsOwnRequest := a.changesTimers() || appendjson.AnswerOf(ctx) != ""
	if conn != nil && conn.log == log && !needsOwnRequest && a.mayShare() {
		begun := time.Now()
		result, err := conn.append(ctx, a.toStreams())
		if err == nil {
			c.history.noteSeen(log, result.Last)
			result.IDs = a.ids
			return result, nil
		}
		err = a.requestError(err, log)
		if !errors.Is(err, errNotShared) {
			first = &failedAttempt{node: conn.node, begun: begun, err: err}
		}
	}
	return c.appendStandalone(ctx, a, log, first)
}

// appendStandalone sends the append as its own HTTP request. first is the attempt on a shared connection, or nil.
func (c *Client) appendStandalone(ctx context.Context, a *appendCall, log string, first *failedAttempt) (Result, error) {
	r, err := c.standaloneRequest(ctx, a)
	if err != nil {
		return Result{}, fmt.Errorf("encode append: %w", encodingError{err})
	}
	r.log = log
	r.final = a.final
	if answer := appendjson.AnswerOf(ctx); answer != "" {
		r.setHeader(appendjson.AnswerHeader, answer)
	}

	response, err := c.try(ctx, r, first)
	if err != nil {
		if unknown, ok := errors.AsType[*unknownOutcomeError](err); ok {
			err = &UnknownError{IDs: a.ids, Err: unknown.error}
		}
		return Result{}, err
	}

	var form resultForm
	if err := response.decode(&form); err != nil {
		return Result{}, &UnknownError{IDs: a.ids, Err: err}
	}
	result, err := form.result()
	if err != nil {
		return Result{}, &UnknownError{IDs: a.ids, Err: err}
	}
	result.IDs = a.ids
	return result, nil
}

// maxAppendBody is the size in bytes of the largest request body that nodes accept for an append.
const maxAppendBody = 3 << 20

// standaloneRequest encodes an append. If the copies of the trace context in its events make the request too large, it
// sends the traceparent only once, as a header that the node copies to the events.
func (c *Client) standaloneRequest(ctx context.Context, a *appendCall) (*call, error) {
	encode := func(a *appendCall, isTraced bool) (*call, error) {
		if a.changesTimers() {
			return c.timersRequest(ctx, a, isTraced)
		}
		return a.request()
	}
	r, err := encode(a, true)
	if err != nil || len(r.body) <= maxAppendBody {
		return r, err
	}
	trace := c.cfg.Tracing.current(ctx)
	if trace == "" {
		return r, nil
	}

	untraced := *a
	untraced.Events = withoutTrace(a.Events, trace)
	if r, err = encode(&untraced, false); err != nil {
		return nil, err
	}
	r.setHeader("traceparent", traceCarrier(trace)["traceparent"])
	return r, nil
}

func (r *call) setHeader(name, value string) {
	if r.header == nil {
		r.header = map[string]string{}
	}
	r.header[name] = value
}

// encodingError reports that an event cannot be encoded as JSON.
type encodingError struct{ error }

func (e encodingError) Unwrap() error { return e.error }

// request encodes the append as a standalone HTTP request.
func (a *appendCall) request() (*call, error) {
	var w appendjson.Encoder
	r := &call{method: http.MethodPost, target: "/v1/append", position: a.position, leader: true, write: true}
	if a.options != nil && len(a.Settles) == 0 {
		r.target = streamPath(a.stream) + "/events"
		r.header = a.options.header()
		w.Events(a.Events, false)
	} else {
		w.Append(a.toStreams())
		if a.Key != "" {
			r.header = map[string]string{headerIdempotencyKey: a.Key}
		}
	}
	r.body = w.B
	return r, w.Err
}

// header encodes the options as the HTTP headers of a single-stream append.
func (o *appendOptions) header() map[string]string {
	h := map[string]string{}
	switch o.condition.Kind {
	case event.StreamAtVersion:
		h["If-Match"] = `"` + strconv.FormatUint(o.condition.Version, 10) + `"`
	case event.StreamExists:
		h["If-Match"] = "*"
	case event.StreamMissing:
		h["If-None-Match"] = "*"
	}
	if o.hasKey {
		h[headerIdempotencyKey] = o.key
	}
	return h
}

// toStreams converts the append to the multi-stream format, in which each event and condition specifies its stream.
func (a *appendCall) toStreams() *event.Append {
	if a.options == nil {
		return &a.Append
	}
	converted := a.Append
	converted.Events = slices.Clone(converted.Events)
	for i := range converted.Events {
		e := &converted.Events[i]
		e.Stream = a.stream
		if e.ID == "" {
			e.ID = keyedID(a.options.key, i)
		}
	}
	if c := a.options.condition; c.Kind != 0 {
		c.Stream = a.stream
		converted.Conditions = []event.Condition{c}
	}
	return &converted
}

// keyedID returns the ID that the server would derive from an idempotency key for the i-th event.
func keyedID(key string, i int) string { return key + "/" + strconv.Itoa(i) }

// mayShare reports whether the append may use a shared connection. It may unless its idempotency key would behave
// differently in an NDJSON line than in a header: HTTP trims white space from header values and forbids some
// characters, and the server rejects some keys.
func (a *appendCall) mayShare() bool {
	if slices.ContainsFunc(a.Conditions, mayCauseWarning) { // the client reads warnings only from headers
		return false
	}
	key := a.Key
	if a.options != nil && a.options.hasKey {
		key = a.options.key
	} else if key == "" {
		return true
	}
	isSpaceOrControl := func(r rune) bool { return r <= ' ' || r == 0x7f }
	return key != "" && len(key) <= sharedKey && !strings.ContainsFunc(key, isSpaceOrControl)
}

// requestError converts an error from a shared connection to the error that a standalone request would have returned.
// It returns errNotShared if the append must be resent as a standalone request to find that out.
func (a *appendCall) requestError(err error, log string) error {
	var refused *refusedError
	if !errors.As(err, &refused) {
		return err
	}
	switch refused.Status {
	case http.StatusBadRequest, http.StatusRequestEntityTooLarge:
		return errNotShared // a standalone request gets a different detail, and older nodes accept idempotency keys only there
	case http.StatusConflict:
		refused.Log = cmp.Or(refused.Log, log)
		if refused.Code == CodeConditionFailed && a.options != nil && len(a.Settles) == 0 {
			refused.Status = http.StatusPreconditionFailed
		}
	}
	return err
}

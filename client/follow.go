package client

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json/v2"
	"errors"
	"fmt"
	"io"
	"iter"
	"net/http"
	"net/url"
	"reflect"
	"strconv"
	"time"

	"cairn/event"
	"cairn/event/appendjson"
)

// streamSilence is the idle timeout of a subscription's connection. Nodes send a heartbeat every 10 seconds.
const streamSilence = 25 * time.Second

// FollowOptions selects the events and the starting position of a subscription.
type FollowOptions struct {
	// Filter selects the events. If Filter.Stream is set, the subscription covers only that stream, which need not
	// exist yet, and Filter.Query is the only other field allowed. A Query with several items cannot be combined with
	// any other field.
	Filter event.Filter

	// After is the position after which the subscription starts. Zero starts at the first event.
	After uint64
	// Log is the ID of the log that After refers to. Empty means the log from which this client read After.
	//
	// After a restore or recovery the cluster has a new log. Follow continues in the new log if it contains everything
	// up to the subscription's position, and otherwise fails with an error that satisfies [IsLogChanged].
	Log string

	// CaughtUp, if set, is called when all existing events up to position have been delivered and the subscription
	// becomes live. It is called again after each reconnection.
	CaughtUp func(position uint64)
	// Progress, if set, is called whenever the subscription advances; all matching events up to position have then been
	// delivered. To resume later, store position and log and pass them as After and Log.
	Progress func(position uint64, log string)
	// Interrupted, if set, is called when the connection is lost, before Follow connects again. If it is nil,
	// outages are logged to Config.Logger.
	Interrupted func(err error)

	Local bool // start from the node's local state, without a quorum check
	Raw   bool // return events as stored, without upcasting them to the latest schema version
}

// Follow runs a catch-up subscription. It yields each matching event once, in log order: first the existing events,
// then new ones as they are appended. If the connection breaks or times out, Follow reconnects to another node, and
// keeps trying indefinitely.
//
// The iteration stops when the caller leaves the loop, when ctx is done (yielding its cause), or when the cluster
// rejects the subscription (yielding a *[Problem]). The callbacks in o run on the iterating goroutine.
func (c *Client) Follow(ctx context.Context, o FollowOptions) iter.Seq2[event.Event, error] {
	return func(yield func(event.Event, error) bool) {
		f := &subscription{c: c, o: o, position: o.After, log: o.Log, yield: yield}
		if err := f.run(ctx); err != nil {
			yield(event.Event{}, err)
		}
	}
}

// subscription holds the state of one call to Follow. The iterating goroutine owns it.
//
// Events arrive as server-sent events. A new connection sends the position reached so far as Last-Event-ID, for
// example "42@<log ID>", so that any node can continue from there.
type subscription struct {
	c        *Client
	o        FollowOptions
	target   string
	query    []byte // request body; nil if the filter is encoded in target
	position uint64 // all matching events up to this position have been delivered
	log      string // log ID; empty until known
	yield    func(event.Event, error) bool
	stopped  bool // yield returned false
	events   eventParser
	outage   outage
}

func (f *subscription) run(ctx context.Context) error {
	if err := f.setTarget(); err != nil {
		return err
	}
	f.c.learnIfDue(ctx)
	f.outage = f.c.newOutage("events", f.o.Interrupted)
	attempts := f.c.newRetries(false /* leader */)
	for {
		before := f.position
		err := f.connect(ctx, attempts)
		switch {
		case f.stopped:
			return nil
		case ctx.Err() != nil:
			return context.Cause(ctx)
		case isFatal(err) && !attempts.tryOtherLogs(err) && !attempts.tryNextToken(err):
			return attempts.refusal(err, false /* mayHoldLater */)
		}

		if f.position != before { // the connection made progress, so reset the backoff
			attempts = f.c.newRetries(false /* leader */)
		}
		f.outage.failed(err)
		if attempts.pause(ctx, err) != nil {
			return context.Cause(ctx)
		}
		f.c.learnIfDue(ctx)
	}
}

// isFatal reports whether another attempt would fail in the same way.
func isFatal(err error) bool {
	var p *Problem
	return errors.As(err, &p) && !p.transient() || errors.As(err, new(*invalidStreamError))
}

// invalidStreamError reports that a response is not a valid Cairn event stream.
type invalidStreamError struct {
	node string
	err  error
}

func (e *invalidStreamError) Error() string {
	return fmt.Sprintf("%s does not send a stream of Cairn's events: %v", e.node, e.err)
}
func (e *invalidStreamError) Unwrap() error { return e.err }

// setTarget encodes the filter as URL parameters or, for a query that does not fit in them, as a request body.
func (f *subscription) setTarget() error {
	params := url.Values{}
	if f.o.Local {
		params.Set("consistency", "local")
	}
	if f.o.Raw {
		params.Set("raw", "true")
	}
	f.c.cfg.readAs(params, f.o.Raw)

	filter := f.o.Filter
	if err := f.c.pinned.checkQuery(&filter.Query); err != nil {
		return err
	}
	path := "/v1/events"
	if filter.Stream != "" {
		allowed := event.Filter{Stream: filter.Stream, Query: filter.Query}
		if !reflect.DeepEqual(filter, allowed) {
			return errors.New("the events of one stream can be filtered only by type and tags")
		}
		path = streamPath(filter.Stream) + "/events"
	}

	needsBody := len(filter.Query.Items) > 1 || filter.Query.NamesStreams()
	if needsBody && reflect.DeepEqual(filter, event.Filter{Query: filter.Query}) {
		var w appendjson.Encoder
		w.Raw(`{"query":`)
		w.Query(filter.Query)
		w.Raw("}")
		params.Set("follow", "true")
		f.query = w.B
		f.target = withQuery("/v1/query", params)
		return w.Err
	}
	if err := filterParameters(&filter, params); err != nil {
		return err
	}
	f.target = withQuery(path, params)
	return checkNames(path)
}

// connect delivers events over one connection until it breaks.
func (f *subscription) connect(ctx context.Context, attempts *retries) error {
	node := attempts.next() // first, because an advertised address implies a known log ID
	log, err := f.c.history.logFor(f.log, f.position, false /* write */)
	if err != nil {
		return err
	}
	w := newWire(ctx, node, f.c.cfg.AttemptTimeout)
	defer w.end()

	method := http.MethodGet
	if f.query != nil {
		method = http.MethodPost
	}
	req, err := f.c.request(w, method, node, f.target, bytes.NewReader(f.query))
	if err != nil {
		return err
	}
	if f.query != nil {
		req.Header.Set("Content-Type", typeJSON)
	}
	req.Header.Set("Accept", typeEvents)
	if log != "" {
		req.Header.Set(headerLog, log)
	}
	if f.position > 0 {
		id := strconv.FormatUint(f.position, 10)
		if f.log != "" { // otherwise the position came from the caller, and may lie beyond the end of the log
			id += "@" + log
		}
		req.Header.Set("Last-Event-ID", id)
	}

	resp, err := attempts.open(ctx, w, f.c.plain, req, log)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	if nodeLog := resp.Header.Get(headerLog); nodeLog != "" && nodeLog != f.log {
		if err := f.c.checkContinues(ctx, node, nodeLog, f.log, f.position); err != nil {
			return err
		}
		f.log = nodeLog
	}

	const bufferSize = 64 << 10
	body := bufio.NewReaderSize(&awaited{w, resp.Body, f.c.silence}, bufferSize)
	err = f.deliver(nodeName(resp, node), &messageReader{r: body})
	if !f.stopped && err != nil && !isFatal(err) {
		err = causeOf(w, err)
		f.c.nodes.failed(node)
	}
	return err
}

// deliver handles messages until the caller stops iterating or the connection ends. The end of the connection is always
// an error.
func (f *subscription) deliver(node string, r *messageReader) error {
	for !f.stopped {
		m, err := r.next()
		if errors.Is(err, io.EOF) {
			return fmt.Errorf("%s ended the stream: %w", node, io.ErrUnexpectedEOF)
		}
		if err != nil {
			return err
		}
		if err := f.handle(node, m); err != nil {
			return err
		}
	}
	return nil
}

func (f *subscription) handle(node string, m *message) error {
	position, log, err := m.position()
	if err != nil {
		return &invalidStreamError{node, err}
	}
	if f.log == "" {
		f.log = log
	}
	if log != "" && log != f.log {
		return logChanged(node, log, f.log, 0)
	}
	if m.event != "problem" && (len(m.data) > 0 || position > 0) {
		f.outage.recovered()
	}

	switch {
	case m.event == "problem": // nodes report errors in-band to clients that look like browsers
		return &refusedError{Problem: decodeProblem(http.StatusInternalServerError, node, m.data)}
	case m.event == "caught_up":
		var body struct {
			Position uint64 `json:"position"`
		}
		if err := json.Unmarshal(m.data, &body); err != nil {
			return &invalidStreamError{node, err}
		}
		f.advance(max(position, body.Position))
		if f.o.CaughtUp != nil {
			f.o.CaughtUp(f.position)
		}
		return nil
	case len(m.data) == 0 || m.event == "heartbeat":
		f.advance(position)
		return nil
	case m.event != "" && m.event != "message":
		return nil // ignore message types that newer servers may add
	}

	e, err := f.events.only(m.data)
	if err != nil {
		return &invalidStreamError{node, err}
	}
	if e.Position <= f.position {
		return nil // already delivered before the reconnection
	}
	f.c.history.raiseFloor(f.log, e.Position) // the loop body may read what the event has changed
	if !f.yield(e, nil) {
		f.stopped = true
		return nil
	}
	f.advance(e.Position)
	return nil
}

func (f *subscription) advance(position uint64) {
	if position <= f.position {
		return
	}
	f.position = position
	f.c.history.noteSeen(f.log, position)
	if f.o.Progress != nil {
		f.o.Progress(position, f.log)
	}
}

package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"iter"
	"net/http"
	"slices"
	"sync"
	"time"

	"cairn/client/internal/caught"
	"cairn/event"
)

// PipelineOptions configures [Client.AppendStream].
type PipelineOptions struct {
	// Window is the maximum number of appends in flight. Zero means 1024.
	Window int
	// WindowBytes is the maximum total size of the appends in flight. Zero means 4 MiB.
	WindowBytes int
	// InOrder preserves the order of appends across streams, not only within each stream. It is much slower while any
	// node runs the first release, because an append must then wait for the responses to earlier appends to other
	// streams.
	InOrder bool
	// OneByOne attempts each append only if the previous one succeeded, regardless of their streams. After a rejection,
	// all remaining appends fail with [CodeNotAttempted]. It is much slower below cluster version 3.
	OneByOne bool
	// KeepErased stores events that have Erased set as erased events, which projections skip. Such events must have no
	// data or metadata. It requires cluster version 4. Without this option, and in all other kinds of append, Erased is
	// ignored.
	KeepErased bool
	// Interrupted, if set, is called when the connection is lost, before AppendStream connects
	// again.
	Interrupted func(err error)
}

// LineOutcome is the outcome of one append of AppendStream.
type LineOutcome struct {
	Line   int // zero-based index of the append in the input sequence
	Result Result
	// Err is why the append was rejected, or nil. The rejection of a resent append satisfies [IsUnknown] if the earlier
	// attempt can still commit.
	Err error
}

// AppendStream pipelines many appends over one connection, without waiting for each response, and yields their outcomes
// in input order. Use it for bulk imports.
//
// Appends to the same stream are applied in order. Appends to different streams may be reordered unless o.InOrder is
// set. A rejected append does not stop later ones unless o.OneByOne is set.
//
// If the connection breaks or a node is temporarily unavailable, AppendStream resends all pending appends, which the
// cluster deduplicates by event ID. The sequence ends after the last outcome, or with one of these errors:
//   - *[UnknownError]: some appends received no response. The error lists their event IDs.
//   - *[UnavailableError]: the remaining appends were not sent.
//   - *[Problem]: the server rejected the whole request.
//
// The lines iterator runs in its own goroutine. It must return promptly when ctx is done or its yield function returns
// false, because AppendStream waits for it. If it panics, AppendStream yields the outcomes of the preceding appends and
// then an error.
func (c *Client) AppendStream(ctx context.Context, lines iter.Seq[event.Append], o PipelineOptions) iter.Seq2[LineOutcome, error] {
	return func(yield func(LineOutcome, error) bool) {
		if o.Window <= 0 {
			o.Window = 1024
		}
		if o.WindowBytes <= 0 {
			o.WindowBytes = 4 << 20
		}

		ctx, cancel := context.WithCancelCause(ctx)
		p := &pipeline{
			c:     c,
			o:     o,
			yield: yield,
			queue: newLineQueue(o.Window, o.WindowBytes),
			size:  min(o.WindowBytes, mostOfProxies),
			asks:  !o.OneByOne,
		}

		var feeder sync.WaitGroup
		feedResult := make(chan error, 1) // receives nil if lines returned normally, and an error if it panicked or exited
		feeder.Go(func() {
			caught.Run(func() error { p.feed(c.warnOfStars(ctx, lines)); return nil }, func(err error) {
				feedResult <- err
				p.queue.end()
			})
		})

		unhook := context.AfterFunc(ctx, p.queue.stop)
		err := p.run(ctx)
		unhook()
		cancel(nil)
		p.queue.stop()
		if len(p.queue.taken()) > 0 { // these lines have no outcome
			c.unplaced.add()
		}

		if err != nil {
			yield(LineOutcome{}, err) // yield before Wait, so that the caller can unblock the lines iterator
		}
		feeder.Wait()
		if feedErr := <-feedResult; feedErr != nil && err == nil && !p.stopped {
			yield(LineOutcome{}, fmt.Errorf("get the next append: %w", feedErr))
		}
	}
}

// mostOfProxies is the default request size limit of common proxies. Bounded (non-streaming) requests stay within it,
// because a non-buffering proxy would forward the first lines of a larger request and then drop their responses.
const mostOfProxies = 1 << 20

// errHeldBack reports that the response headers of a streaming request did not arrive in time. A node sends them
// immediately, except behind a proxy that uses HTTP/1.1 upstream, where it waits for the end of the request. Setting
// duplex=true would help only with some proxies: nginx stops forwarding a request once its response has started. The
// client therefore sends no lines until the headers arrive, and falls back to bounded requests if they do not.
var errHeldBack = errors.New("the response waits for the end of the request")

// pipeline holds the state of one call to AppendStream. It sends the queued lines over a series of lineConns, one at a
// time. The iterating goroutine owns it; the feed goroutine uses only c, o and queue.
type pipeline struct {
	c        *Client
	o        PipelineOptions
	queue    *lineQueue
	yield    func(LineOutcome, error) bool
	log      string   // log ID of the current connection or, before the first one, the log that begun refers to
	begun    uint64   // head position of the log before any line was sent; zero if unknown
	asks     bool     // noteBegun has yet to fetch the head position
	last     uint64   // first position of the latest append acknowledged on this connection
	short    bool     // send lines in bounded requests instead of one streaming request
	heldBack []string // nodes that did not send the headers of a streaming response in time
	size     int      // size limit of a bounded request in bytes, unless a single line exceeds it
	answered int      // number of outcomes yielded
	refused  bool     // with OneByOne, an append was rejected, so the rest are not attempted
	endAt    int      // close the connection when answered reaches this value; zero means never
	stopped  bool     // yield returned false
}

// feed encodes and queues appends until lines is exhausted or the queue is stopped.
func (p *pipeline) feed(lines iter.Seq[event.Append]) {
	for a := range lines {
		a.Events = p.c.underWay.tagged(&a)
		line := &queuedLine{settles: a.Settles, conditional: len(a.Conditions)+len(a.Settles) > 0}
		delivery := p.c.underWay.answered(a.Settles)
		events := answering(delivery, p.c.cfg.numbered(a.Events))
		a.Events, line.ids = withIDs(events)
		for i := range a.Events {
			stream := a.Events[i].Stream
			if i == 0 {
				line.first = event.IDAt{Stream: stream, ID: line.ids[0]}
			} else if stream != line.first.Stream && !slices.Contains(line.others, stream) {
				line.others = append(line.others, stream)
			}
		}
		line.encode(&a, p.o.KeepErased)
		line.err = cmp.Or(line.err, p.c.pinned.checkAppend(&a))
		if !p.queue.push(line, true /* wait */) {
			return
		}
	}
}

// run opens one connection after another, until every line has an outcome, the caller stops or the retries end.
func (p *pipeline) run(ctx context.Context) error {
	p.c.learnIfDue(ctx)
	attempts := p.c.newRetries(true /* leader */)
	inDoubt := false // a connection broke with lines in flight that may have committed
	for p.queue.wait() {
		if p.refused {
			line, _ := p.queue.drop(uint64(p.answered))
			notAttempted := &Problem{Code: CodeNotAttempted, Status: http.StatusFailedDependency, Detail: "an earlier append was rejected"}
			if !p.deliver(LineOutcome{Err: cmp.Or(line.err, error(notAttempted)), Result: Result{IDs: line.ids}}) {
				return nil
			}
			continue
		}

		answeredBefore := p.answered
		err := p.resolveOvertaken(ctx)
		if err == nil {
			p.noteBegun(ctx)
			err = p.connect(ctx, attempts)
		}

		var refused *Problem
		queued := p.queue.state()
		isFinal := errors.As(err, &refused) && !refused.transient()
		switch {
		case p.stopped, err == nil && queued.ended && queued.lines == 0:
			return nil
		case !isFinal:
			inDoubt = len(p.queue.taken()) > 0 && (inDoubt || !errors.As(err, new(*notSentError)))
		case attempts.tryOtherLogs(err), attempts.tryNextToken(err): // another node or a new token may succeed
		case inDoubt && refused.Code == CodeUnauthenticated: // the token may still have been valid when the pending lines were first sent
			return p.giveUp(ctx, attempts, err)
		default:
			return attempts.refusal(err, false /* mayHoldLater */)
		}

		// Begin a new series of retries if the connection worked, or there was nothing to send.
		if p.answered != answeredBefore || queued.lines == 0 {
			attempts = p.c.newRetries(true /* leader */)
		}
		attempts.start = later(attempts.start, later(queued.heard, queued.added)) // idle time does not count against RetryFor
		if ctx.Err() != nil || attempts.over() {
			return p.giveUp(ctx, attempts, err)
		}
		if err == nil { // a server that shuts down closes the connection cleanly once no line is pending
			continue
		}
		if p.o.Interrupted != nil {
			p.o.Interrupted(err)
		}
		if attempts.pause(ctx, err) != nil {
			return p.giveUp(ctx, attempts, err)
		}
		p.c.learnIfDue(ctx)
	}
	if ctx.Err() != nil {
		return p.giveUp(ctx, attempts, context.Cause(ctx))
	}
	return nil
}

// giveUp returns the final error after the last attempt. It is an *UnknownError if any pending line may have been sent.
func (p *pipeline) giveUp(ctx context.Context, attempts *retries, err error) error {
	var ids []string
	for _, line := range p.queue.taken() {
		ids = append(ids, line.ids...)
	}
	attempts.unknown = len(ids) > 0
	err = attempts.giveUp(ctx, err)
	if unknown, ok := errors.AsType[*unknownOutcomeError](err); ok {
		return &UnknownError{IDs: ids, Err: unknown.error}
	}
	return err
}

// connect sends lines to the next node.
func (p *pipeline) connect(ctx context.Context, attempts *retries) error {
	node := attempts.next()
	switch {
	case p.o.OneByOne:
		return p.exchange(ctx, attempts, node, "", false)
	case p.o.InOrder:
		err := p.exchange(ctx, attempts, node, "?on_error=continue&ordered=true", false)
		if refused, ok := errors.AsType[*Problem](err); !ok || refused.Code != CodeInvalidRequest {
			return err
		}
		// The node does not support the ordered parameter, so enforce the order on the client.
		return p.exchange(ctx, attempts, node, "?on_error=continue", true)
	}
	return p.exchange(ctx, attempts, node, "?on_error=continue", false)
}

// exchange sends the pending lines, and any that are queued later, over one connection. It returns after the last
// response or when the connection breaks.
// If inOrder is set, the client itself enforces the order across streams.
func (p *pipeline) exchange(ctx context.Context, attempts *retries, node, query string, inOrder bool) error {
	log := p.c.history.newest()
	mode := lineMode{inOrder: inOrder}
	p.short = p.c.needsShortRequests(node) || slices.Contains(p.heldBack, node)
	if p.short {
		mode.short = p.size
	}
	mode.held = !p.short

	conn := p.c.newLineConn(ctx, node, p.queue, mode)
	defer conn.close()
	conn.watch(nil)
	req, err := conn.request("/v1/append"+query, log)
	if err != nil {
		return err
	}
	resp, err := p.open(ctx, attempts, conn, req, log)
	if errors.Is(err, errHeldBack) {
		p.heldBack = append(p.heldBack, node)
		conn.close()
		return p.exchange(ctx, attempts, node, query, inOrder)
	}
	if err != nil {
		if resp == nil {
			p.c.noteHTTP1Only(node, err)
		}
		if codeOf(err) == CodeTooLarge && p.shorten(node, err) {
			return nil
		}
		return err
	}
	defer resp.Body.Close()

	if nodeLog := resp.Header.Get(headerLog); nodeLog != p.log {
		p.begun = 0
		p.log = nodeLog
		p.asks = !p.o.OneByOne
	}
	p.last = 0
	p.endAt = 0
	if log != "" && log != p.c.history.newest() {
		// The cluster has a newer log. The conditions of the queued lines refer to the log ID in this request, but
		// later lines may refer to the newer log and so need a new request.
		p.endAt = p.answered + p.queue.state().lines
	}

	conn.body.release()
	conn.readFrom(resp.Body)
	err = p.receive(nodeName(resp, node), conn)
	if err != nil && !p.stopped && !errors.As(err, new(*refusedError)) {
		err = causeOf(conn.wire, err)
		p.c.nodes.failed(node)
	}
	return err
}

// open sends the connection's request. It returns errHeldBack if the request is a streaming one and the response
// headers do not arrive in time.
func (p *pipeline) open(ctx context.Context, attempts *retries, conn *lineConn, req *http.Request, log string) (*http.Response, error) {
	if p.short {
		return attempts.open(ctx, conn.wire, p.c.plain, req, log)
	}
	headerTimer := time.AfterFunc(p.c.cfg.AttemptTimeout/3, func() { conn.cancel(errHeldBack) })
	resp, err := attempts.open(ctx, conn.wire, p.c.streaming, req, log)
	if !headerTimer.Stop() && err == nil { // the headers arrived just as the timer canceled the request
		return nil, errors.Join(errHeldBack, resp.Body.Close())
	}
	return resp, err
}

// shorten halves the size of subsequent requests after a proxy rejected one as too large. A line that is too large by
// itself fails with err. It returns false if the queue is empty, in which case size cannot have been the cause.
func (p *pipeline) shorten(node string, err error) bool {
	oldestSize := p.queue.state().size
	switch {
	case oldestSize == 0:
		return false
	case !p.short: // the proxy buffers whole requests, so streaming cannot work
		p.c.http1Only.Store(node, true)
	case p.size <= oldestSize:
		var problem *Problem
		errors.As(err, &problem)
		p.queue.refuse(0, problem)
		return true
	}
	p.size = max(p.size/2, 1)
	return true
}

// receive yields outcomes until the connection ends, which is an error if responses are still outstanding.
func (p *pipeline) receive(node string, conn *lineConn) error {
	for {
		if !p.yieldUnsendable() {
			return nil
		}
		answer, err := conn.next(node)
		if errors.Is(err, io.EOF) {
			queued := p.queue.state()
			if queued.lines == 0 || p.short && queued.sent == 0 {
				return nil
			}
			return fmt.Errorf("%s ended the connection with appends unanswered: %w", node, io.ErrUnexpectedEOF)
		}
		if err != nil {
			return err
		}

		out := LineOutcome{Result: answer.result}
		if answer.refused != nil {
			if answer.refused.transient() || answer.refused.Code == CodeUnauthenticated && p.c.cfg.TokenSource != nil {
				return answer.refused // this line and all later ones are sent again
			}
			out.Err = answer.refused.Problem
		} else if !out.Result.Duplicate {
			if out.Result.First == p.last { // two new appends cannot have the same position
				return fmt.Errorf("%s sent the answer to one line twice", node)
			}
			p.last = out.Result.First
		}

		if !p.yieldUnsendable() { // unsendable lines may have been queued while waiting for this response
			return nil
		}
		line := p.queue.answer(uint64(p.answered))
		if line == nil {
			return fmt.Errorf("%s answered a line that was not sent", node)
		}
		out.Result.IDs = line.ids
		if out.Err == nil {
			p.c.underWay.noteSettled(line.settles)
		} else {
			p.c.underWay.noteRefused(line.settles, out.Err)
			if line.resent && !answer.refused.isFinal() {
				out.Err = &UnknownError{IDs: line.ids, Err: out.Err}
			}
		}
		p.refused = p.o.OneByOne && out.Err != nil
		if !p.deliver(out) || p.refused || p.answered == p.endAt {
			return nil
		}
	}
}

// yieldUnsendable yields the outcomes of lines at the head of the queue that will not be sent, because they could not
// be encoded or were already rejected. It returns false if the caller has stopped iterating.
func (p *pipeline) yieldUnsendable() bool {
	for {
		line := p.queue.popUnsendable()
		if line == nil {
			return true
		}
		if !p.deliver(LineOutcome{Err: line.err, Result: Result{IDs: line.ids}}) {
			return false
		}
	}
}

func (p *pipeline) deliver(out LineOutcome) bool {
	p.c.history.noteSeen(p.log, out.Result.Last)
	if out.Err != nil || out.Result.Deleted {
		p.c.unplaced.add()
	}
	out.Line = p.answered
	p.answered++
	p.stopped = !p.yield(out, nil)
	return !p.stopped
}

package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"net/http"
	"sync/atomic"
	"time"

	"cairn/event"
	"cairn/event/frames"
)

// sharedConn is a lineConn that multiplexes either the appends or the reads of many callers. The run goroutine opens it
// and reads the responses.
type sharedConn struct {
	*lineConn
	sharing *sharing
	name    string       // node ID; written before open is set
	log     string       // log ID of the connection; written before open is set
	open    atomic.Bool  // the response has started, so the connection is ready for use
	callers atomic.Int32 // number of callers that are waiting for a response or about to queue a line
	over    chan struct{}

	received    atomic.Int64 // total bytes of read responses received
	rejectsRows atomic.Bool  // the node serves only streams on this connection
}

func (c *Client) newSharedConn(h *sharing, node string) *sharedConn {
	q := newLineQueue(math.MaxInt, sharedWaiting)
	conn := c.newLineConn(context.Background(), node, q, lineMode{named: true})
	return &sharedConn{lineConn: conn, sharing: h, over: make(chan struct{})}
}

// usable reports whether the connection is open and has not failed.
func (s *sharedConn) usable() bool { return s.open.Load() && s.Err() == nil }

func (s *sharedConn) isOver() bool {
	select {
	case <-s.over:
		return true
	default:
		return false
	}
}

// errNotShared reports that an append or read cannot use the shared connection and must be sent as a standalone
// request.
var errNotShared = errors.New("the connection accepts no more lines")

// append sends an append and waits for its response.
func (s *sharedConn) append(ctx context.Context, a *event.Append) (Result, error) {
	l := s.sharing.newLine()
	// If the append cannot be encoded, let the standalone request path report the error.
	l.encode(a, false /* keepErased */)
	if l.err != nil || len(l.b) > sharedBytes {
		return Result{}, errNotShared
	}
	if err := s.await(ctx, l); err != nil {
		return Result{}, err
	}
	defer s.sharing.reuse(l)
	return l.result, l.err
}

// await queues a line and waits for it to complete. If ctx is done first, the line stays queued, so that an
// unresponsive node is detected even if no caller waits for a full attempt timeout.
func (s *sharedConn) await(ctx context.Context, l *queuedLine) error {
	if ctx.Err() != nil {
		return &notSentError{context.Cause(ctx)}
	}
	s.callers.Add(1)
	defer s.callers.Add(-1)
	if !s.queue.push(l, false /* wait */) {
		return errNotShared
	}
	select {
	case <-l.done:
	case <-ctx.Done():
		if len(l.done) == 0 {
			return context.Cause(ctx)
		}
		<-l.done // the response has arrived too, and takes precedence
	}
	return nil
}

// finish stores the outcome of a line that has been removed from the queue, and wakes its caller.
func (l *queuedLine) finish(r Result, err error) {
	l.result, l.err = r, err
	l.done <- struct{}{}
}

// retire stops the connection from accepting new lines, so that it closes once no caller is waiting. It reports whether
// the connection was closed immediately.
func (s *sharedConn) retire() bool {
	s.queue.end()
	if s.callers.Load() > 0 {
		return false
	}
	s.cancel(errNotShared)
	return true
}

// run opens the connection and reads responses until it closes.
func (s *sharedConn) run() {
	defer close(s.over)
	defer s.close()
	http1 := s.prefersHTTP1()
	body, err := s.connect(http1)
	if err != nil {
		retryAfter := s.c.cfg.MaxBackoff
		if errors.Is(err, errUnsupported) {
			retryAfter = sharedAgain
			if s.sharing.forReads {
				s.c.reading.http2.Store(http1)
			}
		}
		s.sharing.avoid(s.node, retryAfter)
		return
	}
	defer body.Close()

	s.watch(func() { s.retire() })
	s.open.Store(true)
	if !s.sharing.forReads {
		s.failAll(causeOf(s.wire, s.receive()))
		return
	}
	// A node or proxy may close the connection at any time, and reads are safe to repeat. Pending reads therefore fail
	// only on a timeout, and otherwise fall back to standalone requests.
	err = errors.Join(errNotShared, s.receiveReads())
	s.failAll(causeOf(s.wire, err))
}

// prefersHTTP1 reports whether to use full-duplex HTTP/1.1, which passes each read through fewer goroutines than HTTP/2.
// Few proxies stream it in both directions, so the client alternates between the two until one works.
func (s *sharedConn) prefersHTTP1() bool {
	return s.sharing.forReads && s.c.http1 != nil && !s.c.reading.http2.Load()
}

// errUnsupported reports that a node, or a proxy in front of it, does not support shared connections.
var errUnsupported = errors.New("no shared connection is possible")

// checkSupport returns errUnsupported if the node does not support numbered request lines or, for a read connection,
// multiplexed reads.
func (s *sharedConn) checkSupport() error {
	resp, err := s.c.exchange(s.wire, s.node, &call{target: "/v1/limits"})
	if p, ok := errors.AsType[*Problem](err); ok && !p.transient() {
		return errUnsupported
	}
	if err != nil {
		return err
	}
	var limits struct {
		Request  int `json:"request"`
		ReadLine int `json:"read_line"`
	}
	if resp.decode(&limits) != nil || limits.Request == 0 || s.sharing.forReads && limits.ReadLine == 0 {
		return errUnsupported
	}
	return nil
}

// connect opens the connection, which is usable once the response headers arrive. They never do behind a proxy that
// buffers whole requests.
func (s *sharedConn) connect(http1 bool) (io.ReadCloser, error) {
	if err := s.checkSupport(); err != nil {
		return nil, err
	}

	target := "/v1/append?on_error=continue"
	log := s.c.history.newest()
	if s.sharing.forReads {
		target = "/v1/reads"
		log = "" // each read line carries its own log ID
	}
	req, err := s.request(target, log)
	if err != nil {
		return nil, err
	}
	if s.sharing.forReads {
		req.Header.Set("Accept", frames.MediaType+", "+typeLines)
	}
	req.Close = true // close the connection when the request ends, even if CloseIdleConnections has already run

	transport := s.c.streaming
	if http1 {
		transport = s.c.http1
	}
	resp, err := s.send(transport, req)
	if err != nil {
		s.c.noteHTTP1Only(s.node, err)
		return nil, errors.Join(errUnsupported, err)
	}
	if resp.StatusCode != http.StatusOK || resp.ProtoMajor < 2 && !http1 {
		return nil, errors.Join(errUnsupported, resp.Body.Close())
	}

	nodeLog := resp.Header.Get(headerLog)
	if err := s.c.checkLog(s.wire, s.node, log, resp.Header, nil); err != nil || log != "" && nodeLog != log {
		return nil, errors.Join(fmt.Errorf("%s has log %s, not %s", s.node, nodeLog, log), err, resp.Body.Close())
	}
	s.log = nodeLog
	s.name = resp.Header.Get(headerNode)
	s.readFrom(resp.Body)
	if s.sharing.forReads && !s.answersProbe() {
		return nil, errors.Join(errUnsupported, resp.Body.Close())
	}
	return resp.Body, nil
}

// probeDelay is the latency above which a probe fails. It is just below the 200 ms for which HAProxy, by default,
// delays each line that it forwards over HTTP/1.1.
const probeDelay = 190 * time.Millisecond

// answersProbe reports whether a no-op read gets a prompt response in one of three tries. Receiving headers is not
// enough, because nginx passes them on immediately but then stops forwarding the request.
func (s *sharedConn) answersProbe() bool {
	for number := range uint64(3) {
		begun := time.Now()
		s.queue.push(&queuedLine{b: []byte(`{"target":""}` + "\n")}, false)
		if _, err := s.answers.readLine(); err != nil || s.queue.answer(number) == nil {
			return false
		}
		if time.Since(begun) < s.c.delay {
			return true
		}
	}
	return false
}

// receive dispatches append responses to their callers until the connection closes.
func (s *sharedConn) receive() error {
	var closeReason error
	for {
		answer, err := s.next(s.node)
		if errors.Is(err, io.EOF) && closeReason != nil {
			return closeReason
		}
		if err != nil {
			return err
		}
		if answer.leader != "" {
			s.c.nodes.answered(s.node, answer.leader, s.c.cfg.Fixed)
		}
		if answer.refused != nil {
			err = answer.refused
		}
		if !answer.named { // an unnumbered line explains why the node is closing the connection
			closeReason = cmp.Or(err, closeReason)
		} else if l := s.queue.answer(answer.request); l != nil {
			l.finish(answer.result, err)
		}
	}
}

// failAll fails all pending lines after the connection has closed.
func (s *sharedConn) failAll(err error) {
	s.open.Store(false)
	s.queue.stop() // lines that the transport has not taken are never sent
	if s.queue.state().lines > 0 && !errors.Is(err, errNotShared) {
		s.c.nodes.failed(s.node)
	}
	for state := s.queue.state(); state.lines > 0; state = s.queue.state() {
		l, mayBeSent := s.queue.drop(state.first)
		if mayBeSent {
			l.finish(Result{}, &sharedError{err})
		} else if l != nil {
			l.finish(Result{}, &notSentError{&sharedError{err}})
		}
	}
}

// sharedError wraps the failure of a shared connection, which every pending call reports. It indicates that the node
// has already been marked as failed.
type sharedError struct{ error }

func (e *sharedError) Unwrap() error { return e.error }

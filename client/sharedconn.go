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
)

// sharedConn is a lineConn for the appends of many callers, or for their reads. The goroutine of run opens
// it and reads the answers.
type sharedConn struct {
	*lineConn
	sharing *sharing
	name    string       // of the node; set before open is
	log     string       // of the request and the node; set before open is
	open    atomic.Bool  // the response has begun
	callers atomic.Int32 // how many wait for a line, or are about to add one
	over    chan struct{}

	received atomic.Int64 // bytes of answers to reads
}

func (c *Client) newSharedConn(h *sharing, node string) *sharedConn {
	q := newLineQueue(math.MaxInt, sharedWaiting)
	return &sharedConn{lineConn: c.newLineConn(context.Background(), node, q, lineMode{named: true}), sharing: h, over: make(chan struct{})}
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

// errNotShared says that a connection does not accept an append or a read, which must be a request of its own.
var errNotShared = errors.New("the connection accepts no more lines")

// append sends an append and waits for the answer.
func (s *sharedConn) append(ctx context.Context, a *event.Append) (Result, error) {
	l := s.sharing.newLine()
	// An append that can't be encoded gets its error as a request of its own.
	if l.encode(a, false); l.err != nil || len(l.b) > sharedBytes {
		return Result{}, errNotShared
	}
	if err := s.await(ctx, l); err != nil {
		return Result{}, err
	}
	defer s.sharing.reuse(l)
	return l.result, l.err
}

// await sends a line and waits until it is finished. If ctx ends first, the line stays in the queue. So
// a silent node is noticed, even if no caller waits as long as an attempt may take.
func (s *sharedConn) await(ctx context.Context, l *queuedLine) error {
	if ctx.Err() != nil {
		return &notSentError{context.Cause(ctx)}
	}
	s.callers.Add(1)
	defer s.callers.Add(-1)
	if !s.queue.push(l, false) {
		return errNotShared
	}
	select {
	case <-l.done:
	case <-ctx.Done():
		if len(l.done) == 0 {
			return context.Cause(ctx)
		}
		<-l.done
	}
	return nil
}

// finish gives a line that was removed from the queue back to its caller.
func (l *queuedLine) finish(r Result, err error) {
	l.result, l.err = r, err
	l.done <- struct{}{}
}

// retire makes the connection accept no more appends, and end when no caller waits for an answer. It
// reports whether that is now.
func (s *sharedConn) retire() bool {
	s.queue.end()
	if s.callers.Load() > 0 {
		return false
	}
	s.cancel(errNotShared)
	return true
}

// run opens the connection and reads answers until it ends.
func (s *sharedConn) run() {
	defer close(s.over)
	defer s.close()
	body, err := s.connect()
	if err != nil {
		again := s.c.cfg.MaxBackoff
		if errors.Is(err, errUnsupported) {
			again = sharedAgain
		}
		s.sharing.avoid(s.node, again)
		return
	}
	defer body.Close()
	s.watch(func() { s.retire() })
	s.open.Store(true)
	if !s.sharing.forReads {
		s.failAll(causeOf(s.wire, s.receive()))
		return
	}
	// A node or a proxy may end the connection at any time, and reads can be repeated. So they fail only if the
	// node was silent, and else become requests of their own.
	s.failAll(causeOf(s.wire, errors.Join(errNotShared, s.receiveReads())))
}

// errUnsupported says that a node, or a proxy before it, does not support shared connections.
var errUnsupported = errors.New("no shared connection is possible")

// checkSupport returns errUnsupported if the node does not support lines that name their request, or reads in lines.
func (s *sharedConn) checkSupport() error {
	a, err := s.c.exchange(s.wire, s.node, &call{target: "/v1/limits"})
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
	if a.decode(&limits) != nil || limits.Request == 0 || s.sharing.forReads && limits.ReadLine == 0 {
		return errUnsupported
	}
	return nil
}

// connect opens the connection. It is usable once the response begins. A proxy that collects a whole
// request before it forwards it never lets that happen.
func (s *sharedConn) connect() (io.ReadCloser, error) {
	if err := s.checkSupport(); err != nil {
		return nil, err
	}
	target, log := "/v1/append?on_error=continue", s.c.history.newest()
	if s.sharing.forReads {
		target, log = "/v1/reads", "" // each read names its log
	}
	req, err := s.request(target, log)
	if err != nil {
		return nil, err
	}
	req.Close = true // close the connection with the request, also if CloseIdleConnections was called too early
	resp, err := s.send(s.c.streaming, req)
	if err != nil {
		s.c.noteHTTP1Only(s.node, err)
		return nil, errors.Join(errUnsupported, err)
	}
	if resp.StatusCode != http.StatusOK || resp.ProtoMajor < 2 {
		return nil, errors.Join(errUnsupported, resp.Body.Close())
	}
	is := resp.Header.Get(headerLog)
	if err := s.c.checkLog(s.wire, s.node, log, resp.Header, nil); err != nil || log != "" && is != log {
		return nil, errors.Join(fmt.Errorf("%s has log %s, not %s", s.node, is, log), err, resp.Body.Close())
	}
	s.log, s.name = is, resp.Header.Get(headerNode)
	s.readFrom(resp.Body)
	if s.sharing.forReads && !s.answersProbe() {
		return nil, errors.Join(errUnsupported, resp.Body.Close())
	}
	return resp.Body, nil
}

// probeDelay is a little less than the 200 ms for which HAProxy, by default, holds back each line that it passes on by HTTP/1.1.
const probeDelay = 190 * time.Millisecond

// answersProbe reports whether a line that reads nothing gets its answer without delay, in one of three tries. The response to reads
// begins at once also behind nginx, which then passes on no more of the request.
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

// receive passes answers to the callers until the connection ends.
func (s *sharedConn) receive() error {
	var last error
	for {
		a, err := s.next(s.node)
		if errors.Is(err, io.EOF) && last != nil {
			return last
		}
		if err != nil {
			return err
		}
		if a.leader != "" {
			s.c.nodes.answered(s.node, a.leader, s.c.cfg.Fixed)
		}
		if a.refused != nil {
			err = a.refused
		}
		if !a.named { // why the node ends the connection
			last = cmp.Or(err, last)
		} else if l := s.queue.answer(a.request); l != nil {
			l.finish(a.result, err)
		}
	}
}

// failAll fails the unanswered lines of a connection that has ended.
func (s *sharedConn) failAll(err error) {
	s.open.Store(false)
	s.queue.stop() // lines that the transport has not taken are never sent
	if s.queue.state().lines > 0 && !errors.Is(err, errNotShared) {
		s.c.nodes.failed(s.node)
	}
	for now := s.queue.state(); now.lines > 0; now = s.queue.state() {
		if l, touched := s.queue.drop(now.first); touched {
			l.finish(Result{}, &sharedError{err})
		} else if l != nil {
			l.finish(Result{}, &notSentError{&sharedError{err}})
		}
	}
}

// sharedError is the end of a connection, which each of its appends reports. The client has already
// noted that the node failed.
type sharedError struct{ error }

func (e *sharedError) Unwrap() error { return e.error }

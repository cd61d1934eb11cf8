package client

import (
	"context"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"net/http/httptrace"
	"slices"
	"strconv"
	"sync/atomic"
	"time"
)

// headerRequest carries a request ID that the node echoes in its response. It detects a response that a proxy sent
// twice, which on a reused connection would look like the response to the next request. Nodes running the first release
// do not echo it.
const headerRequest = "Cairn-Request"

// uploadRate is the assumed minimum upload speed in bytes per second, used to extend the timeout of large requests. The
// client cannot observe upload progress, because much of a body sits in kernel buffers.
const uploadRate = 256 << 10

// wire is the context of one HTTP exchange with a node. It enforces an idle timeout: it is canceled when the node sends
// nothing for too long, regardless of the total duration.
type wire struct {
	context.Context
	node   string
	cancel context.CancelCauseFunc
	timer  *time.Timer
	since  atomic.Int64             // when the timer was last reset, in Unix nanoseconds
	conn   atomic.Pointer[net.Conn] // connection that carries the request; nil if none was obtained

	replayed atomic.Bool // the transport has used more than one connection
}

// newWire returns a request context that is canceled if the node sends nothing within limit.
func newWire(ctx context.Context, node string, limit time.Duration) *wire {
	w := &wire{node: node}
	w.Context, w.cancel = context.WithCancelCause(ctx)
	w.since.Store(time.Now().UnixNano())
	w.timer = time.AfterFunc(limit, func() {
		since := time.Unix(0, w.since.Load())
		w.fail(fmt.Errorf("%s sent nothing for %s", node, time.Since(since).Round(time.Millisecond)), since)
	})
	return w
}

// expect resets the idle timeout to limit.
func (w *wire) expect(limit time.Duration) {
	w.since.Store(time.Now().UnixNano())
	w.timer.Reset(limit)
}

// rest suspends the idle timeout until the next call to expect.
func (w *wire) rest() { w.timer.Stop() }

// end stops the timer and cancels the request if it is still running.
func (w *wire) end() {
	w.timer.Stop()
	w.cancel(nil)
}

// fail cancels the request with the timeout error err. If nothing at all has arrived on the connection since the given
// time, it also closes the connection, because HTTP/2 would otherwise reuse it for the next request.
func (w *wire) fail(err error, since time.Time) {
	w.cancel(err)
	if c := w.conn.Load(); c != nil && isSilent(*c, since.UnixNano()) {
		_ = (*c).Close()
	}
}

// send sends a request and returns its response.
func (w *wire) send(transport http.RoundTripper, req *http.Request) (*http.Response, error) {
	id := strconv.FormatUint(rand.Uint64(), 36)
	req.Header.Set(headerRequest, id)
	trace := httptrace.ClientTrace{GotConn: func(i httptrace.GotConnInfo) {
		previous := w.conn.Swap(&i.Conn)
		w.replayed.Store(previous != nil)
	}}
	// The HTTP/2 transport does not notice cancellation while it is blocked reading a streaming body, so close the
	// body.
	if req.Body != nil && req.ContentLength <= 0 {
		context.AfterFunc(w, func() { _ = req.Body.Close() })
	}
	resp, err := transport.RoundTrip(req.WithContext(httptrace.WithClientTrace(w, &trace)))
	if err != nil {
		err = explainTrust(w.node, causeOf(w, err))
		if w.conn.Load() == nil {
			err = &notSentError{err}
		}
		return nil, err
	}
	resp.Request = req // a custom transport might not set this field
	if other := resp.Header.Get(headerRequest); other != "" && other != id {
		err := fmt.Errorf("%s sent the response to another request", w.node)
		w.cancel(err)
		if c := w.conn.Load(); c != nil {
			_ = (*c).Close() // later responses on this connection would be mismatched too
		}
		_ = resp.Body.Close()
		return nil, err
	}
	return resp, nil
}

// read reads body to its end, reusing buffer if it is large enough. limit is the idle timeout for each read.
func (w *wire) read(body io.Reader, limit time.Duration, buffer []byte) ([]byte, error) {
	b := slices.Grow(buffer[:0], 512)
	for {
		w.expect(limit)
		n, err := body.Read(b[len(b):cap(b)])
		b = b[:len(b)+n]
		if err == io.EOF {
			return b, nil
		}
		if err != nil {
			return b, causeOf(w, fmt.Errorf("read the response of %s: %w", w.node, err))
		}
		if len(b) == cap(b) {
			b = slices.Grow(b, min(len(b), 1<<20)) // grow faster than append does, to copy large pages less often
		}
	}
}

// awaited wraps a response body so that each Read must complete within limit. Time that the caller spends between reads
// does not count.
type awaited struct {
	w     *wire
	body  io.Reader
	limit time.Duration
}

func (a *awaited) Read(b []byte) (int, error) {
	a.w.expect(a.limit)
	defer a.w.rest()
	n, err := a.body.Read(b)
	if err != nil && err != io.EOF {
		err = causeOf(a.w, err)
	}
	return n, err
}

// heardConn is a net.Conn that records when it last received data.
type heardConn struct {
	net.Conn
	heard atomic.Int64 // time of the last received data, in Unix nanoseconds
}

func (c *heardConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	if n > 0 {
		c.heard.Store(time.Now().UnixNano())
	}
	return n, err
}

// isSilent reports whether c has received nothing since the given Unix time in nanoseconds. It returns false for
// connections from a custom transport, which do not record this.
func isSilent(c net.Conn, since int64) bool {
	if secure, ok := c.(interface{ NetConn() net.Conn }); ok {
		c = secure.NetConn()
	}
	heard, ok := c.(*heardConn)
	return ok && heard.heard.Load() < since
}

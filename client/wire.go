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

// headerRequest identifies a request, and the node repeats it in the response. A proxy may send a
// response twice. On a reused connection the second one looks like the response to the next request,
// and this header tells them apart. Nodes of the first release don't repeat it.
const headerRequest = "Cairn-Request"

// uploadRate is how many bytes of a request per second a healthy connection transfers. A request's
// time limit grows by it: the client can't see how far a body has come, because much of it waits in
// buffers of the operating system.
const uploadRate = 256 << 10

// wire is one request to a node, with its response. It is also the context of the request. It fails
// when the node sends nothing for too long, however long the whole response takes.
type wire struct {
	context.Context
	node   string
	cancel context.CancelCauseFunc
	timer  *time.Timer
	since  atomic.Int64             // when the timer was started, in nanoseconds since 1970
	conn   atomic.Pointer[net.Conn] // that carries the request; nil = there never was one
}

// newWire begins a request. It fails if the node sends nothing within limit.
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

// expect makes the request fail if the node sends nothing within limit from now.
func (w *wire) expect(limit time.Duration) {
	w.since.Store(time.Now().UnixNano())
	w.timer.Reset(limit)
}

// rest suspends the time limit until the next call of expect.
func (w *wire) rest() { w.timer.Stop() }

// end releases the resources of the request, and ends it if it still runs.
func (w *wire) end() {
	w.timer.Stop()
	w.cancel(nil)
}

// fail ends the request because the node has sent nothing expected since then. If nothing at all has
// arrived on the connection, fail closes it. Otherwise HTTP/2 would send the next request on it, too.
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
	trace := httptrace.ClientTrace{GotConn: func(i httptrace.GotConnInfo) { w.conn.Store(&i.Conn) }}
	// While HTTP/2 waits for more of an endless body, it does not notice that the context is cancelled.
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
	resp.Request = req // a caller's own transport may not set it
	if other := resp.Header.Get(headerRequest); other != "" && other != id {
		err := fmt.Errorf("%s sent the response to another request", w.node)
		w.cancel(err)
		if c := w.conn.Load(); c != nil {
			_ = (*c).Close() // the next response on it would be wrong, too
		}
		_ = resp.Body.Close()
		return nil, err
	}
	return resp, nil
}

// read reads a response to its end, into buffer if that is large enough. Each part of it must arrive
// within limit.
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
			b = slices.Grow(b, min(len(b), 1<<20)) // append would copy a long page many more times
		}
	}
}

// awaited is the body of a long response. Each part of it must arrive within limit. No time limit
// runs while the reader processes what has arrived.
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

// heardConn knows when data last arrived on it.
type heardConn struct {
	net.Conn
	heard atomic.Int64 // in nanoseconds since 1970
}

func (c *heardConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	if n > 0 {
		c.heard.Store(time.Now().UnixNano())
	}
	return n, err
}

// isSilent reports whether nothing has arrived on a connection since then. It returns false if the
// connection is not the client's own and so does not know.
func isSilent(c net.Conn, since int64) bool {
	if secure, ok := c.(interface{ NetConn() net.Conn }); ok {
		c = secure.NetConn()
	}
	heard, ok := c.(*heardConn)
	return ok && heard.heard.Load() < since
}

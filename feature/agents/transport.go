package agents

import (
	"cmp"
	"context"
	"io"
	"net/http"
	"net/http/httptrace"
	"sync"
)

// transport is an http.RoundTripper that calls a handler in-process and streams its response. The caller must call end
// before it returns, so that no request outlives the MCP request.
type transport struct {
	api     http.Handler
	caller  *http.Request // the MCP request on whose behalf requests are made
	running sync.WaitGroup

	mu    sync.Mutex
	ended bool // new requests are rejected
}

func (t *transport) end() {
	t.mu.Lock()
	t.ended = true
	t.mu.Unlock()
	t.running.Wait()
}

// run starts f in a goroutine. It returns false without doing so if end has been called.
func (t *transport) run(f func()) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	if !t.ended {
		t.running.Go(f)
	}
	return !t.ended
}

func (t *transport) RoundTrip(r *http.Request) (*http.Response, error) {
	if trace := httptrace.ContextClientTrace(r.Context()); trace != nil && trace.GotConn != nil {
		trace.GotConn(httptrace.GotConnInfo{}) // from now on the request may have had an effect
	}
	ctx, cancel := context.WithCancel(r.Context())
	context.AfterFunc(t.caller.Context(), cancel)
	r = r.Clone(ctx)
	r.RemoteAddr = t.caller.RemoteAddr
	r.RequestURI = r.URL.RequestURI()
	r.Host = cmp.Or(r.Host, r.URL.Host)
	if r.Body == nil {
		r.Body = http.NoBody
	}
	body, out := io.Pipe()
	w := &response{header: make(http.Header), body: out, begun: make(chan struct{})}
	began := t.run(func() {
		defer cancel()
		defer func() {
			err := io.EOF
			if fault := recover(); fault != nil { // the handler aborted the response
				err = io.ErrUnexpectedEOF
			}
			w.WriteHeader(http.StatusOK)
			_ = out.CloseWithError(err)
		}()
		t.api.ServeHTTP(w, r)
	})
	if !began {
		cancel()
		return nil, context.Canceled
	}
	select {
	case <-w.begun:
	case <-ctx.Done():
		_ = body.Close()
		return nil, context.Cause(ctx)
	}
	return &http.Response{
		Status: http.StatusText(w.status), StatusCode: w.status, Proto: "HTTP/2.0", ProtoMajor: 2,
		Header: w.sent, Body: &reader{body, cancel}, ContentLength: -1, Request: r,
	}, nil
}

// reader is a response body that cancels the request when it is closed.
type reader struct {
	*io.PipeReader
	cancel context.CancelFunc
}

func (r *reader) Close() error {
	r.cancel()
	return r.PipeReader.Close()
}

// response is the http.ResponseWriter for an in-process request. It is not safe for concurrent use.
type response struct {
	header http.Header
	body   *io.PipeWriter
	begun  chan struct{} // closed when status and sent are set
	status int
	sent   http.Header
}

func (w *response) Header() http.Header { return w.header }

func (w *response) WriteHeader(status int) {
	if w.status == 0 {
		w.status = status
		w.sent = w.header.Clone()
		close(w.begun)
	}
}

func (w *response) Write(b []byte) (int, error) {
	w.WriteHeader(http.StatusOK)
	return w.body.Write(b)
}

// Flush only sends the header, because the body is unbuffered.
func (w *response) Flush() { w.WriteHeader(http.StatusOK) }

package wire

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptrace"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"
)

// RPCs between nodes ("calls") are HTTP/1.1 POST requests on keep-alive connections, with the RPC name as the path. An
// error response has status 500, the error code in a header and the message as its body. GET requests are not RPCs and
// go to Options.Requests. The RPCs for linearizable reads bypass HTTP (quickcall.go).
const (
	MaxCallBody = 16 << 20 // maximum size of a request or response body in bytes

	headerCode    = "Cairn-Code"
	headerTimeout = "Cairn-Timeout" // how many milliseconds the caller will wait
	callMedia     = "application/octet-stream"

	idleCalls   = 40 // idle connections kept to each peer
	maxCalls    = 96 // maximum connections per peer, so that a hung peer cannot exhaust the file descriptors
	idleTimeout = time.Minute
)

// callServer serves RPCs from other nodes.
type callServer struct {
	service  Service
	requests http.Handler // handles GET requests; may be nil
	http     *http.Server
	address  string // this node's advertised Raft address
}

func newCallServer(s Service, requests http.Handler) *callServer {
	c := &callServer{service: s, requests: requests}
	c.http = &http.Server{
		Handler:           c,
		ReadHeaderTimeout: 5 * time.Second, // progressBody and writeProgress set the deadlines for bodies
		IdleTimeout:       2 * idleTimeout, // the client closes first; otherwise it could send into a closing connection
		MaxHeaderBytes:    8 << 10,
		ErrorLog:          slog.NewLogLogger(slog.DiscardHandler, slog.LevelError),
	}
	return c
}

func (c *callServer) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	conn := http.NewResponseController(w)
	_ = conn.SetWriteDeadline(time.Time{}) // clear the previous response's deadline, which may have expired
	if r.URL.Path == pathQuick {
		c.serveQuick(r.Context(), conn)
		return
	}
	if r.Method == http.MethodGet && c.requests != nil {
		c.requests.ServeHTTP(w, r)
		return
	}
	body, err := readBody(progressBody{http.MaxBytesReader(w, r.Body, MaxCallBody), conn}, r.ContentLength)
	if err = errors.Join(err, conn.SetReadDeadline(time.Time{})); err != nil {
		writeCallError(w, &PeerError{Code: codeTooLarge, Message: err.Error()})
		return
	}
	timeout := peerTimeout
	if ms, err := strconv.ParseUint(r.Header.Get(headerTimeout), 10, 31); err == nil {
		timeout = min(time.Duration(ms)*time.Millisecond, 50*time.Second)
	}
	ctx, cancel := context.WithTimeout(r.Context(), timeout)
	defer cancel()
	name := strings.TrimPrefix(r.URL.Path, "/")
	answer, err := c.service(ctx, name, body)
	if c.isOtherHostName(r.Host) || isForOtherRun(name, err) {
		w.Header().Set("Connection", "close") // see misdirected.go
	}
	if err != nil {
		writeCallError(w, err)
		return
	}
	w.Header().Set("Content-Type", callMedia)
	w.Header().Set("Content-Length", strconv.Itoa(len(answer)))
	writeProgress(w, conn, answer)
}

// progressBody is a request body that times out only if data stops arriving.
type progressBody struct {
	io.Reader
	conn *http.ResponseController
}

// Read extends the read deadline and reads from the body.
func (b progressBody) Read(p []byte) (int, error) {
	if err := b.conn.SetReadDeadline(time.Now().Add(moveTimeout)); err != nil {
		return 0, err
	}
	return b.Reader.Read(p)
}

// writeProgress writes a response in chunks, extending the deadline for each. It ignores errors, because the remote
// caller detects a truncated response.
func writeProgress(w io.Writer, conn *http.ResponseController, answer []byte) {
	for piece := range slices.Chunk(answer, leastMoved) {
		if conn.SetWriteDeadline(time.Now().Add(moveTimeout)) != nil {
			return
		}
		if _, err := w.Write(piece); err != nil {
			return
		}
	}
}

func writeCallError(w http.ResponseWriter, err error) {
	p := asPeerError(err)
	w.Header().Set("Content-Type", "text/plain; charset=utf-8")
	w.Header().Set(headerCode, p.Code)
	w.WriteHeader(http.StatusInternalServerError)
	_, _ = io.WriteString(w, p.Message) // the remote caller detects a failed write
}

// readBody reads a whole body. length is its size in bytes, or -1 if unknown.
func readBody(r io.Reader, length int64) ([]byte, error) {
	if length < 0 || length > MaxCallBody {
		return io.ReadAll(r)
	}
	b := make([]byte, length)
	_, err := io.ReadFull(r, b)
	return b, err
}

// callClient sends RPCs over pooled connections.
type callClient struct {
	dial      func(ctx context.Context, addr string) (net.Conn, error)
	transport atomic.Pointer[http.Transport]
	quick     atomic.Pointer[quickClient]
}

func newCallClient(dial func(ctx context.Context, addr string) (net.Conn, error)) *callClient {
	c := &callClient{dial: dial}
	c.transport.Store(c.newTransport())
	c.quick.Store(newQuickClient(dial))
	return c
}

// renew replaces the connection pools, so that later RPCs use new connections. In-flight RPCs finish normally.
func (c *callClient) renew() {
	c.transport.Swap(c.newTransport()).CloseIdleConnections()
	c.quick.Swap(newQuickClient(c.dial)).close()
}

func (c *callClient) newTransport() *http.Transport {
	return &http.Transport{
		DialContext:         func(ctx context.Context, _, addr string) (net.Conn, error) { return c.dial(ctx, addr) },
		MaxIdleConnsPerHost: idleCalls,
		MaxConnsPerHost:     maxCalls,
		IdleConnTimeout:     idleTimeout,
		DisableCompression:  true,
		WriteBufferSize:     64 << 10,
		ReadBufferSize:      64 << 10,
	}
}

func (c *callClient) close() {
	c.transport.Load().CloseIdleConnections()
	c.quick.Load().close()
}

// call makes one call; see Client.Call for its errors. The context must have a deadline.
func (c *callClient) call(ctx context.Context, addr, name string, body []byte) ([]byte, error) {
	if len(body) > MaxCallBody {
		return nil, &NotSentError{fmt.Errorf("%d bytes, at most %d may be sent", len(body), MaxCallBody)}
	}
	if isQuick(name) && len(body) <= maxField {
		if answer, err := c.quick.Load().call(ctx, addr, name, body); !errors.Is(err, errNotQuick) {
			return answer, err
		}
	}
	// The request is certainly unsent until it has a connection. http.Transport retries a POST only if nothing was
	// written, so it is never sent twice.
	sent := false
	traced := httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{GotConn: func(httptrace.GotConnInfo) { sent = true }})
	req, err := http.NewRequestWithContext(traced, http.MethodPost, "http://"+addr+"/"+name, bytes.NewReader(body))
	if err != nil {
		return nil, &NotSentError{err}
	}
	req.Header.Set("Content-Type", callMedia)
	if deadline, ok := ctx.Deadline(); ok {
		req.Header.Set(headerTimeout, strconv.FormatInt(max(time.Until(deadline).Milliseconds(), 1), 10))
	}
	resp, err := c.transport.Load().RoundTrip(req)
	if err != nil {
		if !sent {
			return nil, &NotSentError{err}
		}
		return nil, fmt.Errorf("call %s of %s: %w", name, addr, err)
	}
	defer resp.Body.Close()
	answer, err := readBody(io.LimitReader(resp.Body, MaxCallBody), resp.ContentLength)
	if err != nil {
		return nil, fmt.Errorf("read the response to %s from %s: %w", name, addr, err)
	}
	if resp.StatusCode != http.StatusOK {
		return nil, &PeerError{Code: resp.Header.Get(headerCode), Message: string(answer)}
	}
	return answer, nil
}

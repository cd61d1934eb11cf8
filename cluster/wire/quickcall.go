package wire

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"sync"
	"time"
)

// The RPCs for linearizable reads are tiny and frequent, and HTTP would multiply their cost. They use dedicated
// connections that upgrade from HTTP to a compact binary protocol ("quick calls"). Each request and response consists
// of two fields, and a field is a length byte followed by up to 255 bytes:
//
//	+------+------+     +-----------------------+--------------------------------+
//	| name | body |     | error code, or empty  | response, or the error's text  |
//	+------+------+     +-----------------------+--------------------------------+
//
// Older releases reject the upgrade and are called over HTTP. These RPCs have no side effects, so they are safe to
// resend. Their handlers enforce their own timeouts.
const (
	CallTerm      = "term"
	CallReadIndex = "read-index"

	pathQuick = "/quick"
	maxField  = 255
)

// isQuick reports whether the named RPC uses the compact binary protocol instead of HTTP.
func isQuick(name string) bool { return name == CallTerm || name == CallReadIndex }

var (
	errNotQuick = errors.New("the other node accepts calls only over HTTP")
	errLate     = errors.New("no response before the deadline") // no byte of it has been read, so the connection is still usable
)

// quickConn is a connection that uses the compact binary RPC protocol. It is not safe for concurrent use.
type quickConn struct {
	net.Conn
	r *bufio.Reader
}

// send writes two length-prefixed fields. It truncates the second to maxField bytes, which only an error message may
// exceed.
func (c *quickConn) send(first string, second []byte) error {
	second = second[:min(len(second), maxField)]
	b := append(make([]byte, 0, 2+len(first)+len(second)), byte(len(first)))
	b = append(append(b, first...), byte(len(second)))
	_, err := c.Write(append(b, second...))
	return err
}

func (c *quickConn) receive() (first string, second []byte, err error) {
	if _, err := c.r.Peek(1); errors.Is(err, os.ErrDeadlineExceeded) {
		return "", nil, errLate
	} else if err != nil {
		return "", nil, err
	}
	b, err := c.field()
	if err == nil {
		second, err = c.field()
	}
	return string(b), second, err
}

func (c *quickConn) field() ([]byte, error) {
	n, err := c.r.ReadByte()
	if err != nil {
		return nil, err
	}
	b := make([]byte, n)
	_, err = io.ReadFull(c.r, b)
	return b, err
}

// serveQuick upgrades an HTTP connection to the compact protocol and serves RPCs until it is closed or idle for
// idleTimeout.
func (c *callServer) serveQuick(ctx context.Context, control *http.ResponseController) {
	conn, buffered, err := control.Hijack()
	if err != nil {
		return // the caller gets an empty response and falls back to HTTP
	}
	defer conn.Close()
	q := quickConn{conn, buffered.Reader}
	_, err = io.WriteString(conn, "HTTP/1.1 101 Switching Protocols\r\n\r\n")
	for err == nil && conn.SetDeadline(time.Now().Add(idleTimeout)) == nil {
		name, body, broken := q.receive()
		if broken != nil || !isQuick(name) {
			return
		}
		answer, failed := c.service(ctx, name, body)
		if failed != nil {
			p := asPeerError(failed)
			err = q.send(p.Code, []byte(p.Message))
		} else {
			err = q.send("", answer)
		}
	}
}

// quickClient sends RPCs with the compact binary protocol. Two idle connections per node are enough: one for the
// sequential read index rounds, and one for Client.Begin.
//
// Callers give up within milliseconds, and a new connection would make a slow peer slower. So a dial or an RPC that its
// caller has abandoned finishes on a goroutine, which pools the connection. Closing the connection ends that goroutine.
type quickClient struct {
	dial func(ctx context.Context, addr string) (net.Conn, error)

	mu    sync.Mutex
	idle  map[string][]*quickConn // idle connections per address; nil after close; guarded by mu
	older map[string]time.Time    // until when to use HTTP for each address that rejected the upgrade; guarded by mu
}

func newQuickClient(dial func(ctx context.Context, addr string) (net.Conn, error)) *quickClient {
	return &quickClient{dial: dial, idle: map[string][]*quickConn{}, older: map[string]time.Time{}}
}

// call is like callClient.call. If it returns errNotQuick, the caller must fall back to HTTP.
func (q *quickClient) call(ctx context.Context, addr, name string, body []byte) ([]byte, error) {
	c, older := q.take(addr)
	if c != nil {
		answer, err := q.exchange(ctx, addr, c, name, body)
		if _, answered := errors.AsType[*PeerError](err); err == nil || answered || ctx.Err() != nil {
			return answer, err
		}
		// The peer probably closed the idle connection, so retry on a new one.
	}
	if older {
		return nil, errNotQuick
	}
	c, err := q.open(ctx, addr)
	if errors.Is(err, errNotQuick) {
		q.mu.Lock()
		defer q.mu.Unlock()
		q.older[addr] = time.Now().Add(idleTimeout) // try again later, when the peer may run a newer release
		return nil, err
	}
	if err != nil {
		return nil, &NotSentError{err}
	}
	return q.exchange(ctx, addr, c, name, body)
}

// open returns a new connection to addr.
func (q *quickClient) open(ctx context.Context, addr string) (*quickConn, error) {
	opened, failed := make(chan *quickConn), make(chan error, 1)
	go func() {
		conn, err := q.dial(context.WithoutCancel(ctx), addr)
		if err != nil {
			failed <- err
			return
		}
		c := &quickConn{conn, bufio.NewReaderSize(conn, 1<<10)}
		if err := cmp.Or(c.SetDeadline(time.Now().Add(peerTimeout)), c.leaveHTTP(), c.SetDeadline(time.Time{})); err != nil {
			_ = c.Close()
			failed <- err
			return
		}
		select {
		case opened <- c:
		case <-ctx.Done():
			q.keep(addr, c)
		}
	}()
	select {
	case c := <-opened:
		return c, nil
	case err := <-failed:
		return nil, err
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
}

// discard reads the response to an abandoned RPC, which no other caller may receive, and then pools c.
func (q *quickClient) discard(addr string, c *quickConn) {
	err := c.SetReadDeadline(time.Now().Add(helloTimeout))
	if err == nil {
		_, _, err = c.receive()
	}
	q.release(addr, c, err)
}

// release pools c if err is nil, and closes it otherwise.
func (q *quickClient) release(addr string, c *quickConn, err error) {
	if err == nil && c.SetReadDeadline(time.Time{}) == nil {
		q.keep(addr, c)
	} else {
		_ = c.Close()
	}
}

// settle disposes of c after an RPC that ended with err.
func (q *quickClient) settle(addr string, c *quickConn, err error) {
	if errors.Is(err, errLate) {
		go q.discard(addr, c)
	} else {
		q.release(addr, c, err)
	}
}

// exchange performs one RPC on c, and returns c to the pool if it is still usable.
func (q *quickClient) exchange(ctx context.Context, addr string, c *quickConn, name string, body []byte) (answer []byte, err error) {
	interrupted := make(chan struct{})
	stop := context.AfterFunc(ctx, func() {
		_ = c.SetReadDeadline(time.Now()) // fails only if c is closed, which also ends the read
		close(interrupted)
	})
	var code string
	if err = c.send(name, body); err == nil { // an idle connection has room for a request, so this does not block
		code, answer, err = c.receive()
	}
	if !stop() {
		<-interrupted // the deadline must not hit the next user of c
	}
	q.settle(addr, c, err)
	switch {
	case err != nil && ctx.Err() != nil:
		return nil, fmt.Errorf("call %s of %s: %w", name, addr, context.Cause(ctx))
	case err != nil:
		return nil, fmt.Errorf("call %s of %s: %w", name, addr, err)
	case code != "":
		return nil, &PeerError{Code: code, Message: string(answer)}
	}
	return answer, nil
}

// Begin sends a quick call on an idle connection, and returns nil if there is none. Otherwise the caller must call wait
// once. It returns the response, or nil if the call fails or takes longer than limit from then on.
func (p *Client) Begin(addr, name string, body []byte, limit time.Duration) (wait func() []byte) {
	network, ok := p.net.(*tcpNetwork)
	if !ok { // a simulated network has no connections, and a later call proves as much
		return func() []byte {
			ctx, cancel := context.WithTimeout(context.Background(), limit)
			defer cancel()
			response, _ := p.net.Call(ctx, addr, name, body) // nil after an error
			return response
		}
	}
	q := network.client.quick.Load()
	c, _ := q.take(addr)
	if c == nil {
		return nil
	}
	sendErr := c.send(name, body)
	return func() (response []byte) {
		code, err := "", cmp.Or(sendErr, c.SetReadDeadline(time.Now().Add(limit)))
		if err == nil {
			code, response, err = c.receive()
		}
		q.settle(addr, c, err)
		if err != nil || code != "" {
			return nil
		}
		return response
	}
}

// leaveHTTP upgrades the connection from HTTP to the compact protocol.
func (c *quickConn) leaveHTTP() error {
	if _, err := io.WriteString(c, "POST "+pathQuick+" HTTP/1.1\r\nHost: node\r\nContent-Length: 0\r\n\r\n"); err != nil {
		return err
	}
	resp, err := http.ReadResponse(c.r, nil)
	if err != nil {
		return err
	}
	if resp.StatusCode != http.StatusSwitchingProtocols {
		return errNotQuick
	}
	return nil
}

// take removes and returns an idle connection to addr, if any. older reports whether that node is known to support
// only HTTP.
func (q *quickClient) take(addr string) (c *quickConn, older bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if idle := q.idle[addr]; len(idle) > 0 {
		c, q.idle[addr] = idle[len(idle)-1], idle[:len(idle)-1]
	}
	until, known := q.older[addr]
	return c, known && time.Now().Before(until)
}

// keep pools c as an idle connection to addr, or closes it if there are enough or the client is closed.
func (q *quickClient) keep(addr string, c *quickConn) {
	q.mu.Lock()
	if q.idle != nil && len(q.idle[addr]) < 2 {
		q.idle[addr], c = append(q.idle[addr], c), nil
	}
	q.mu.Unlock()
	if c != nil {
		_ = c.Close()
	}
}

// close closes the idle connections. Busy connections are closed when their RPCs finish.
func (q *quickClient) close() {
	q.mu.Lock()
	idle := q.idle
	q.idle = nil
	q.mu.Unlock()
	for _, conns := range idle {
		for _, c := range conns {
			_ = c.Close()
		}
	}
}

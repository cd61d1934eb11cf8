package wire

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"sync"
	"time"
)

// maxPending limits the unanswered quick calls of a connection. So many fit into a socket's buffer, so sending never blocks.
const maxPending = 128

var errBacklog = errors.New("too many calls await a response")

// quickClient sends RPCs with the compact binary protocol. Concurrent calls of one kind to one node share a connection.
//
// Callers give up within milliseconds, and a new connection would make a slow peer slower. So a dial or an RPC continues
// when its caller has abandoned it.
type quickClient struct {
	dial func(ctx context.Context, addr string) (net.Conn, error)

	mu    sync.Mutex
	lines map[quickTarget]*quickLine // guarded by mu; nil after close
	older map[string]time.Time       // guarded by mu; until when to use HTTP for each address that rejected the upgrade
}

// quickTarget includes the RPC's name, so that a slow kind of call does not delay the other.
type quickTarget struct{ addr, name string }

// quickLine is a shared connection. Responses arrive in the order of the requests.
type quickLine struct {
	opened  chan struct{} // closed when conn or openErr is set
	conn    *quickConn
	openErr error

	mu       sync.Mutex
	pending  []chan quickResponse // guarded by mu; oldest first
	broken   error                // guarded by mu; why the connection accepts no more calls
	draining bool                 // guarded by mu; close the connection after the last response
}

type quickResponse struct {
	body []byte
	err  error
}

func newQuickClient(dial func(ctx context.Context, addr string) (net.Conn, error)) *quickClient {
	return &quickClient{dial: dial, lines: map[quickTarget]*quickLine{}, older: map[string]time.Time{}}
}

// call is like callClient.call. If it returns errNotQuick, the caller must fall back to HTTP.
func (q *quickClient) call(ctx context.Context, addr, name string, body []byte) ([]byte, error) {
	for retried := false; ; retried = true {
		line := q.line(quickTarget{addr, callKind(name)})
		if line == nil {
			return nil, errNotQuick
		}
		select {
		case <-line.opened:
		case <-ctx.Done():
			return nil, &NotSentError{context.Cause(ctx)}
		}
		if errors.Is(line.openErr, errNotQuick) {
			return nil, errNotQuick
		}
		if line.openErr != nil {
			return nil, &NotSentError{line.openErr}
		}

		select {
		case <-ctx.Done():
			return nil, fmt.Errorf("call %s of %s: %w", name, addr, context.Cause(ctx))
		case response := <-line.send(name, body):
			if _, answered := errors.AsType[*PeerError](response.err); response.err == nil || answered {
				return response.body, response.err
			}
			if retried { // the first time, either side may just have closed the connection as idle or outdated
				return nil, fmt.Errorf("call %s of %s: %w", name, addr, response.err)
			}
		}
	}
}

// line returns the connection to a target, which may still be opening. It returns nil if the call must use HTTP.
func (q *quickClient) line(target quickTarget) *quickLine {
	q.mu.Lock()
	defer q.mu.Unlock()
	line := q.lines[target]
	if line == nil && q.lines != nil && time.Now().After(q.older[target.addr]) {
		line = &quickLine{opened: make(chan struct{})}
		q.lines[target] = line
		go q.run(target, line) // closing the connection ends it
	}
	return line
}

// run opens a connection and delivers its responses until it breaks.
func (q *quickClient) run(target quickTarget, line *quickLine) {
	line.conn, line.openErr = q.open(target.addr)
	if line.openErr != nil {
		q.forget(target, line.openErr)
		close(line.opened)
		return
	}
	close(line.opened)
	err := line.receive()
	q.forget(target, err)
	line.fail(err)
}

func (q *quickClient) open(addr string) (*quickConn, error) {
	conn, err := q.dial(context.Background(), addr)
	if err != nil {
		return nil, err
	}
	c := &quickConn{conn, bufio.NewReaderSize(conn, 1<<10)}
	err = cmp.Or(c.SetDeadline(time.Now().Add(helloTimeout)), c.leaveHTTP(), c.SetDeadline(time.Time{}))
	if err != nil {
		_ = c.Close()
		return nil, err
	}
	return c, nil
}

// forget makes the next call to a target open a new connection.
func (q *quickClient) forget(target quickTarget, cause error) {
	q.mu.Lock()
	defer q.mu.Unlock()
	delete(q.lines, target)
	if errors.Is(cause, errNotQuick) {
		q.older[target.addr] = time.Now().Add(idleTimeout) // try again later, when the peer may run a newer release
	}
}

// close closes each connection once its calls have finished.
func (q *quickClient) close() {
	q.mu.Lock()
	lines := q.lines
	q.lines = nil
	q.mu.Unlock()
	for _, line := range lines {
		line.mu.Lock()
		line.draining = true
		if line.isOpen() {
			line.expectLocked()
		}
		line.mu.Unlock()
	}
}

func (l *quickLine) isOpen() bool {
	select {
	case <-l.opened:
		return l.openErr == nil
	default:
		return false
	}
}

// send writes a request to an open connection. The channel receives one response or error.
func (l *quickLine) send(name string, body []byte) <-chan quickResponse {
	response := make(chan quickResponse, 1)
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.broken != nil || len(l.pending) == maxPending {
		response <- quickResponse{err: cmp.Or(l.broken, errBacklog)}
		return response
	}
	l.pending = append(l.pending, response)
	if len(l.pending) == 1 {
		l.expectLocked()
	}
	if l.conn.send(name, body) != nil {
		_ = l.conn.Close() // receive fails all pending calls
	}
	return response
}

// expectLocked sets the deadline for the next response. Errors are ignored, because they mean that the connection is closed.
func (l *quickLine) expectLocked() {
	switch {
	case len(l.pending) > 0:
		_ = l.conn.SetDeadline(time.Now().Add(helloTimeout))
	case l.draining:
		_ = l.conn.Close()
	default:
		_ = l.conn.SetDeadline(time.Time{})
	}
}

// receive passes each response to the oldest pending call, until the connection fails.
func (l *quickLine) receive() error {
	l.mu.Lock()
	l.expectLocked() // the client may have been closed during the dial
	l.mu.Unlock()
	for {
		code, body, err := l.conn.receive()
		if err != nil {
			return err
		}
		response := quickResponse{body: body}
		if code != "" {
			response = quickResponse{err: &PeerError{Code: code, Message: string(body)}}
		}
		if !l.deliver(response) {
			return errors.New("a response without a request")
		}
	}
}

func (l *quickLine) deliver(response quickResponse) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.pending) == 0 {
		return false
	}
	l.pending[0] <- response
	l.pending = l.pending[1:]
	l.expectLocked()
	return true
}

// fail closes the connection, and ends its pending calls with err.
func (l *quickLine) fail(err error) {
	_ = l.conn.Close()
	l.mu.Lock()
	defer l.mu.Unlock()
	l.broken = err
	for _, response := range l.pending {
		response <- quickResponse{err: err}
	}
	l.pending = nil
}

// Begin sends a quick call on an open connection, and returns nil if there is none. Otherwise the caller may call wait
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
	line := network.client.quick.Load().line(quickTarget{addr, callKind(name)})
	if line == nil || !line.isOpen() {
		return nil
	}
	pending := line.send(name, body)
	return func() []byte {
		select {
		case response := <-pending:
			return response.body
		case <-time.After(limit):
			return nil
		}
	}
}

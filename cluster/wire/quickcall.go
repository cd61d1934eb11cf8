package wire

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"sync"
	"time"
)

// The calls of linearizable reads are tiny and frequent, and HTTP would cost several times as much as the rest of
// them. So they have connections of their own, which leave HTTP after their first request. From then on each call and each
// response is two fields, and a field is a byte of length and up to 255 bytes:
//
//	+------+------+     +-----------------------+--------------------------------+
//	| name | body |     | error code, or empty  | response, or the error's text  |
//	+------+------+     +-----------------------+--------------------------------+
//
// Older programs refuse the first request, and are called over HTTP. These calls have no effect, so they may be sent
// twice. Their handlers limit their own time.
const (
	CallTerm      = "term"
	CallReadIndex = "read-index"

	pathQuick = "/quick"
	maxField  = 255
)

// isQuick reports whether a call is one of these.
func isQuick(name string) bool { return name == CallTerm || name == CallReadIndex }

var errNotQuick = errors.New("the other node takes calls only over HTTP")

// quickConn is such a connection. One goroutine uses it at a time.
type quickConn struct {
	net.Conn
	r *bufio.Reader
}

// send sends two fields. It cuts the second one if that is too long, which only the text of an error may be.
func (c *quickConn) send(first string, second []byte) error {
	second = second[:min(len(second), maxField)]
	b := append(make([]byte, 0, 2+len(first)+len(second)), byte(len(first)))
	b = append(append(b, first...), byte(len(second)))
	_, err := c.Write(append(b, second...))
	return err
}

func (c *quickConn) receive() (first string, second []byte, err error) {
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

// serveQuick answers the calls of a connection until it is closed, or idle for long.
func (c *callServer) serveQuick(ctx context.Context, control *http.ResponseController) {
	conn, buffered, err := control.Hijack()
	if err != nil {
		return // the caller gets an empty response, and stays with HTTP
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

// quickClient makes such calls. It keeps one idle connection to each node, because the rounds of reads run one after the other.
type quickClient struct {
	dial func(ctx context.Context, addr string) (net.Conn, error)

	mu    sync.Mutex
	idle  map[string]*quickConn // by address; nil after close. Under mu, as is the next one
	older map[string]time.Time  // by address: until when a node is called over HTTP
}

func newQuickClient(dial func(ctx context.Context, addr string) (net.Conn, error)) *quickClient {
	return &quickClient{dial: dial, idle: map[string]*quickConn{}, older: map[string]time.Time{}}
}

// call makes a call as callClient.call does. If the error is errNotQuick, it is to be made over HTTP.
func (q *quickClient) call(ctx context.Context, addr, name string, body []byte) ([]byte, error) {
	c, older := q.take(addr)
	if c != nil {
		answer, err := q.exchange(ctx, addr, c, false, name, body)
		if _, answered := errors.AsType[*PeerError](err); err == nil || answered || ctx.Err() != nil {
			return answer, err
		}
		// The other side has closed the connection while it was idle.
	}
	if older {
		return nil, errNotQuick
	}
	conn, err := q.dial(ctx, addr)
	if err != nil {
		return nil, &NotSentError{err}
	}
	answer, err := q.exchange(ctx, addr, &quickConn{conn, bufio.NewReaderSize(conn, 1<<10)}, true, name, body)
	if errors.Is(err, errNotQuick) {
		q.mu.Lock()
		defer q.mu.Unlock()
		q.older[addr] = time.Now().Add(idleTimeout) // it may be upgraded by then
	}
	return answer, err
}

// exchange makes a call on a connection, and keeps that for the next one if it is sound.
func (q *quickClient) exchange(ctx context.Context, addr string, c *quickConn, fresh bool, name string, body []byte) (answer []byte, err error) {
	stop := context.AfterFunc(ctx, func() { _ = c.Close() })
	if fresh {
		err = c.leaveHTTP()
	}
	if err == nil {
		err = c.send(name, body)
	}
	var code string
	if err == nil {
		code, answer, err = c.receive()
	}
	if open := stop(); open && err == nil {
		q.keep(addr, c)
	} else {
		_ = c.Close()
	}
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

// leaveHTTP makes the first request.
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

// take returns the idle connection to an address, or nil, and whether an older program is known to be there.
func (q *quickClient) take(addr string) (c *quickConn, older bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	c = q.idle[addr]
	delete(q.idle, addr)
	until, known := q.older[addr]
	return c, known && time.Now().Before(until)
}

// keep makes a connection the idle one, or closes it.
func (q *quickClient) keep(addr string, c *quickConn) {
	q.mu.Lock()
	if q.idle != nil && q.idle[addr] == nil {
		q.idle[addr], c = c, nil
	}
	q.mu.Unlock()
	if c != nil {
		_ = c.Close()
	}
}

// close closes the idle connections, and the others when their calls end.
func (q *quickClient) close() {
	q.mu.Lock()
	idle := q.idle
	q.idle = nil
	q.mu.Unlock()
	for _, c := range idle {
		_ = c.Close()
	}
}

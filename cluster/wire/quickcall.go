package wire

import (
	"bufio"
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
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
// A client need not wait for a response before its next request. Responses keep the order of the requests.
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
func isQuick(name string) bool {
	kind := callKind(name)
	return kind == CallTerm || kind == CallReadIndex
}

// callKind returns the name of an RPC without the "/RUN" that addresses it to one process.
func callKind(name string) string {
	kind, _, _ := strings.Cut(name, "/")
	return kind
}

var errNotQuick = errors.New("the other node accepts calls only over HTTP")

// quickConn is a connection that uses the compact binary RPC protocol. One goroutine may send while another receives.
type quickConn struct {
	net.Conn
	r *bufio.Reader
}

// send writes two length-prefixed fields. It truncates the second to maxField bytes, which only an error message may
// exceed.
func (c *quickConn) send(first string, second []byte) error {
	second = second[:min(len(second), maxField)]
	b := make([]byte, 0, 2+len(first)+len(second))
	b = append(b, byte(len(first)))
	b = append(b, first...)
	b = append(b, byte(len(second)))
	b = append(b, second...)
	_, err := c.Write(b)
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
	if err != nil {
		return
	}
	var handlers sync.WaitGroup // at most maxPending
	defer handlers.Wait()
	responded := make(chan struct{}) // closed when all earlier requests have their responses
	close(responded)
	// Most handlers respond from memory, and a goroutine would double their cost. Only those that ask other nodes get one.
	var lastWasSlow atomic.Bool
	for conn.SetDeadline(time.Now().Add(idleTimeout)) == nil {
		name, body, err := q.receive()
		if err != nil || !isQuick(name) {
			return
		}
		turn := responded
		done := make(chan struct{})
		responded = done
		respond := func() {
			defer close(done)
			begun := time.Now()
			c.respondQuick(ctx, &q, name, body, turn)
			lastWasSlow.Store(time.Since(begun) >= LeastDistance)
		}
		if lastWasSlow.Load() {
			handlers.Go(respond)
		} else {
			respond()
		}
	}
}

// respondQuick handles a request, and sends the response once turn is closed.
func (c *callServer) respondQuick(ctx context.Context, q *quickConn, name string, body []byte, turn <-chan struct{}) {
	code := ""
	response, err := c.service(ctx, name, body)
	if err != nil {
		p := asPeerError(err)
		code, response = p.Code, []byte(p.Message)
	}
	<-turn
	if q.send(code, response) != nil {
		_ = q.Close() // the caller would take the next response for this one
	}
	if isForOtherRun(name, err) {
		_ = q.Close() // see misdirected.go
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

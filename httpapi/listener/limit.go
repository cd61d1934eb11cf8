// Package listener wraps the HTTP API's net.Listener. It limits open connections, closes connections to unreachable
// hosts, and returns a helpful error to clients that send plain HTTP to a TLS port. Its listeners are safe for
// concurrent use.
package listener

import (
	"net"
	"runtime"
	"sync"

	"github.com/prometheus/client_golang/prometheus"

	"cairn/httpapi/request"
)

// limitedListener limits the number of open connections. Excess connections wait in the kernel's accept queue. Accept
// also yields to the scheduler, so that a burst of new connections does not delay appends on existing ones.
type limitedListener struct {
	net.Listener
	slots  chan struct{} // semaphore with one element per open connection
	open   prometheus.Gauge
	closed chan struct{}
	once   sync.Once
}

// Limit wraps l so that no more than most connections are open at a time. The gauge tracks their number.
func Limit(l net.Listener, most int, open prometheus.Gauge) net.Listener {
	return &limitedListener{Listener: l, slots: make(chan struct{}, most), open: open, closed: make(chan struct{})}
}

func (l *limitedListener) Accept() (net.Conn, error) {
	select {
	case l.slots <- struct{}{}:
	case <-l.closed:
		return nil, net.ErrClosed
	}
	runtime.Gosched() // let existing requests run before accepting another connection
	c, err := l.Listener.Accept()
	if err != nil {
		<-l.slots
		return nil, err
	}
	endSilent(c)
	l.open.Inc()
	return &limitedConn{Conn: c, l: l}, nil
}

func (l *limitedListener) Close() error {
	l.once.Do(func() { close(l.closed) })
	return l.Listener.Close()
}

// limitedConn releases its slot in the listener, and its caller's share, when it is closed.
type limitedConn struct {
	net.Conn
	l     *limitedListener
	share request.Connection
	held  *[]byte // collects writes during Coalesce, whose caller owns it; otherwise nil
	once  sync.Once
}

func (c *limitedConn) Close() error {
	c.once.Do(func() {
		c.share.Release()
		c.l.open.Dec()
		<-c.l.slots
	})
	return c.Conn.Close()
}

// CloseWrite half-closes the connection. net/http uses it so that the client still receives the response when request
// data is left unread.
func (c *limitedConn) CloseWrite() error {
	if half, ok := c.Conn.(interface{ CloseWrite() error }); ok { // implemented by TCP and Unix connections
		return half.CloseWrite()
	}
	return nil
}

package wire

import (
	"errors"
	"net"
	"os"
	"sync/atomic"
	"time"
)

// Progress-based timeouts. The Raft library sets one deadline for a whole request and its response. On a slow link, a
// few megabytes would never arrive in time and would be resent forever. Here a transfer may take as long as it keeps
// making progress.
const (
	moveTimeout = 10 * time.Second // time allowed to transfer leastMoved bytes or to complete the exchange
	leastMoved  = 64 << 10         // minimum bytes per moveTimeout, so that a trickling peer cannot block Raft
)

// pacedConn is a Raft connection that replaces the library's fixed deadlines with a minimum transfer rate.
//
// The minimum also applies to an incoming message once it has started. Raft receives snapshots on its main goroutine,
// so a leader that stalled midway would otherwise prevent this node from voting for another one.
type pacedConn struct {
	net.Conn
	idle time.Duration // time allowed for each leastMoved bytes
	// works reports whether a silent peer is still processing the request, in which case the deadline is extended. It
	// may be nil.
	works func() bool
	// receives is true on the side that receives requests and sends responses.
	receives bool
	// fresh is true between requests, when a read may block without a deadline.
	fresh atomic.Bool

	made  time.Time
	moved atomic.Int64 // start of the current timeout window, in nanoseconds since made
	count atomic.Int64 // bytes transferred in the current timeout window
}

func newPacedConn(c net.Conn, idle time.Duration, receives bool, works func() bool) *pacedConn {
	p := &pacedConn{Conn: c, idle: idle, receives: receives, works: works, made: time.Now()}
	p.fresh.Store(receives)
	return p
}

// SetDeadline does nothing, because pacedConn manages its own deadlines.
func (c *pacedConn) SetDeadline(time.Time) error { return nil }

// SetReadDeadline does nothing.
func (c *pacedConn) SetReadDeadline(time.Time) error { return nil }

// SetWriteDeadline does nothing.
func (c *pacedConn) SetWriteDeadline(time.Time) error { return nil }

// begin starts a new timeout window.
func (c *pacedConn) begin() {
	c.count.Store(0)
	c.moved.Store(int64(time.Since(c.made)))
}

func (c *pacedConn) advance(n int) {
	if c.count.Add(int64(n)) >= leastMoved {
		c.begin()
	}
}

func (c *pacedConn) deadline() time.Time {
	return c.made.Add(time.Duration(c.moved.Load()) + c.idle)
}

// Read reads from the connection, and times out if a message in transit stops making progress.
func (c *pacedConn) Read(b []byte) (int, error) {
	if c.fresh.Load() {
		if err := c.Conn.SetReadDeadline(time.Time{}); err != nil {
			return 0, err
		}
		n, err := c.Conn.Read(b)
		c.fresh.Store(false)
		c.begin()
		return n, err
	}
	for {
		if err := c.Conn.SetReadDeadline(c.deadline()); err != nil {
			return 0, err
		}
		n, err := c.Conn.Read(b)
		c.advance(n)
		switch {
		case n > 0 || !errors.Is(err, os.ErrDeadlineExceeded):
			return n, err
		case time.Now().Before(c.deadline()): // a concurrent write extended the deadline, so retry
		case c.works != nil && c.works():
			c.begin()
		default:
			return n, err
		}
	}
}

// Write writes b, and times out if the transfer stops making progress.
func (c *pacedConn) Write(b []byte) (int, error) {
	c.begin()
	sent := 0
	for {
		if err := c.Conn.SetWriteDeadline(c.deadline()); err != nil {
			return sent, err
		}
		n, err := c.Conn.Write(b[sent:min(len(b), sent+leastMoved)])
		sent += n
		c.advance(n)
		if err != nil || sent == len(b) {
			c.fresh.Store(c.receives) // after a response, the next read waits for a new request
			return sent, err
		}
	}
}

package wire

import (
	"errors"
	"io"
	"net"
	"sync"
	"time"
)

// begunConn is a connection that replays the bytes already read from it.
type begunConn struct {
	net.Conn
	all io.Reader // the bytes already read, followed by the rest of the connection
}

func (c *begunConn) Read(b []byte) (int, error) { return c.all.Read(b) }

// trackedConn removes itself from the network's set when it is closed.
type trackedConn struct {
	net.Conn
	net *tcpNetwork
	key string // name of the cluster key used to open the connection, if any; net.mu guards this and the next two fields

	plain *string   // address for which Options.Plain allowed plaintext; nil if encrypted or if there is no secret
	ends  time.Time // when to close a plaintext connection that is no longer allowed; zero if not scheduled
}

func (c *trackedConn) Close() error {
	c.net.mu.Lock()
	delete(c.net.conns, c)
	c.net.mu.Unlock()
	return c.Conn.Close()
}

// opened records which key a connection uses and whether it is plaintext. It fails if the key was just retired, because
// keysChanged closes only the connections already recorded.
func (n *tcpNetwork) opened(c *trackedConn, k *key, plain *string) error {
	if k == nil {
		return nil
	}
	n.mu.Lock()
	c.key, c.plain = k.Name, plain
	n.mu.Unlock()
	if n.opts.Keys.named(k.Name) == nil {
		return errors.New("the cluster's secret has just changed")
	}
	return nil
}

func (n *tcpNetwork) track(raw net.Conn) (*trackedConn, error) {
	c := &trackedConn{Conn: raw, net: n}
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.conns == nil {
		return nil, errors.Join(net.ErrClosed, raw.Close())
	}
	n.conns[c] = struct{}{}
	return c, nil
}

// connQueue is a net.Listener that returns connections accepted elsewhere.
type connQueue struct {
	addr   net.Addr
	conns  chan net.Conn
	closed chan struct{}
	once   sync.Once
}

func newConnQueue(addr net.Addr) *connQueue {
	return &connQueue{addr: addr, conns: make(chan net.Conn), closed: make(chan struct{})}
}

func (q *connQueue) put(c net.Conn) {
	select {
	case q.conns <- c:
	case <-q.closed:
		_ = c.Close()
	}
}

func (q *connQueue) Accept() (net.Conn, error) {
	select {
	case c := <-q.conns:
		return c, nil
	case <-q.closed:
		return nil, net.ErrClosed
	}
}

func (q *connQueue) Close() error {
	q.once.Do(func() { close(q.closed) })
	return nil
}

func (q *connQueue) Addr() net.Addr { return q.addr }

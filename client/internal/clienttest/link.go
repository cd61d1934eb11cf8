package clienttest

import (
	"net"
	"net/http"
	"sync"
	"sync/atomic"
	"testing"

	"cairn/client/internal/testhook"
)

// Link is an in-memory network between a client and a node. Unlike a socket, it lets a synctest bubble advance its
// clock while a connection is idle. It implements [net.Listener].
type Link struct {
	accept chan net.Conn
	closed chan struct{}
	once   sync.Once

	mu    sync.Mutex
	conns []*linkConn
}

// linkConn is the node's end of a connection.
type linkConn struct {
	net.Conn
	frozen atomic.Bool
}

// Connect routes all connections of c, a *client.Client, to handler. It closes c when the test ends.
func Connect(t *testing.T, c interface{ Close() }, handler http.HandlerFunc) *Link {
	t.Helper()
	l := &Link{accept: make(chan net.Conn), closed: make(chan struct{})}
	s := &http.Server{Handler: handler, Protocols: new(http.Protocols)}
	s.Protocols.SetHTTP1(true)
	s.Protocols.SetUnencryptedHTTP2(true)
	// Close does not wait for the connections' goroutines, which linger after an unread request body. A bubble must outlast them.
	var open sync.WaitGroup
	s.ConnState = func(_ net.Conn, state http.ConnState) {
		switch state {
		case http.StateNew:
			open.Add(1)
		case http.StateClosed, http.StateHijacked:
			open.Done()
		}
	}
	served := make(chan error)
	go func() { served <- s.Serve(l) }()
	testhook.Of(c).SetDialer(l.dial)
	t.Cleanup(func() {
		c.Close()
		_ = s.Close()
		<-served
		open.Wait()
	})
	return l
}

func (l *Link) dial() (net.Conn, error) {
	ours, theirs := net.Pipe()
	c := &linkConn{Conn: theirs}
	l.mu.Lock()
	l.conns = append(l.conns, c)
	l.mu.Unlock()
	select {
	case l.accept <- c:
		return ours, nil
	case <-l.closed:
		return nil, net.ErrClosed
	}
}

func (l *Link) Accept() (net.Conn, error) {
	select {
	case c := <-l.accept:
		return c, nil
	case <-l.closed:
		return nil, net.ErrClosed
	}
}

func (l *Link) Close() error {
	l.once.Do(func() { close(l.closed) })
	return nil
}

func (l *Link) Addr() net.Addr { return &net.TCPAddr{} }

// Freeze makes the existing connections drop all data while they stay open.
func (l *Link) Freeze() {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, c := range l.conns {
		c.frozen.Store(true)
	}
}

func (c *linkConn) Read(b []byte) (int, error) {
	for {
		n, err := c.Conn.Read(b)
		if err != nil || !c.frozen.Load() {
			return n, err
		}
	}
}

func (c *linkConn) Write(b []byte) (int, error) {
	if c.frozen.Load() {
		return len(b), nil
	}
	return c.Conn.Write(b)
}

// OpenConns returns how many connections the client has not closed.
func (l *Link) OpenConns() (n int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, c := range l.conns {
		if _, err := c.Conn.Write(nil); err == nil {
			n++
		}
	}
	return n
}

package sim

import (
	"context"
	"errors"
	"net"
	"sync"
	"time"

	"cairn/client"
	"cairn/jepsen-lite/workload"
)

// web is a listener at which one run of a node serves HTTP, to clients or to other nodes. Its
// connections are in memory.
type web struct {
	accept chan net.Conn
	closed chan struct{}
	once   sync.Once // guards closed

	mu    sync.Mutex
	conns []net.Conn // the ends of the clients; under mu
}

func newWeb() *web { return &web{accept: make(chan net.Conn), closed: make(chan struct{})} }

func (w *web) Accept() (net.Conn, error) {
	select {
	case c := <-w.accept:
		return c, nil
	case <-w.closed:
		return nil, net.ErrClosed
	}
}

func (w *web) Close() error {
	w.once.Do(func() { close(w.closed) })
	return nil
}

func (w *web) Addr() net.Addr { return &net.TCPAddr{} }

// kill ends all connections. When it returns, no client gets a response any more.
func (w *web) kill() {
	_ = w.Close()
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, c := range w.conns {
		_ = c.Close()
	}
	w.conns = nil
}

// connect registers a connection, given its client and server ends.
func (w *web) connect(ours, theirs net.Conn) (net.Conn, error) {
	w.mu.Lock()
	w.conns = append(w.conns, ours)
	w.mu.Unlock()
	select {
	case w.accept <- theirs:
		return ours, nil
	case <-w.closed:
		return nil, errRefused
	}
}

// dial connects a client to the node at an address, if it is up.
func (w *world) dial(_ context.Context, _, address string) (net.Conn, error) {
	host, _, err := net.SplitHostPort(address)
	if err != nil {
		return nil, err
	}
	for _, h := range w.hosts {
		if r := h.current(); r != nil && h.address == host {
			return r.web.connect(net.Pipe())
		}
	}
	return nil, errRefused
}

// Dial connects to another node for HTTP/1.1, which makes an endpoint a wire.Dialer.
func (e *endpoint) Dial(ctx context.Context, addr, server string) (net.Conn, error) {
	peer, err := e.request(ctx.Done(), addr, server, "", 0)
	if err != nil {
		return nil, err
	}
	ours, theirs := net.Pipe()
	return peer.web.connect(newLink(ours, e, peer, e), newLink(theirs, peer, e, e))
}

// Reach opens a connection and closes it.
func (e *endpoint) Reach(ctx context.Context, addr string) error {
	_, err := e.request(ctx.Done(), addr, "", "", 0)
	return err
}

// link is one end of a connection between nodes. What is written to it travels like a message, so
// that it waits while the nodes can't reach each other.
type link struct {
	net.Conn
	from, to, caller *endpoint
	closed           chan struct{}
	once             sync.Once // closes closed
}

func newLink(c net.Conn, from, to, caller *endpoint) *link {
	return &link{Conn: c, from: from, to: to, caller: caller, closed: make(chan struct{})}
}

func (l *link) Write(b []byte) (int, error) {
	if peer, err := l.from.send(l.closed, l.from.shut, l.to.address, message{caller: l.caller, size: len(b)}); err != nil || peer != l.to {
		return 0, errors.Join(errReset, err)
	}
	return l.Conn.Write(b)
}

func (l *link) Close() error {
	l.once.Do(func() { close(l.closed) })
	return l.Conn.Close()
}

// node returns the host as clients know it.
func (h *host) node() workload.Node {
	return workload.Node{Name: h.name, URL: "http://" + h.address}
}

var errNobody = errors.New("the node is not up, or no node leads")

// ask calls do with a client of the node. It fails if there is no node.
func (r *run) ask(within time.Duration, do func(context.Context, *client.Client) error) error {
	if r == nil {
		return errNobody
	}
	ctx, cancel := context.WithTimeout(context.Background(), within)
	defer cancel()
	c, err := workload.Dial(r.host.world.dial).Client(r.host.node(), client.Config{RetryFor: within})
	if err != nil {
		return err
	}
	defer c.Close()
	return do(ctx, c)
}

// transfer makes a leader transfer its leadership to a node; "" = to any.
func (r *run) transfer(to string) error {
	return r.ask(3*time.Second, func(ctx context.Context, c *client.Client) error { return c.Transfer(ctx, to) })
}

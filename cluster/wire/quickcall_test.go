package wire

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"
)

// quickPair is a server of calls, and a client that counts its connections.
type quickPair struct {
	*callClient
	t      *testing.T
	addr   string
	dialed atomic.Int64
	last   atomic.Pointer[net.Conn]
}

func newQuickPair(t *testing.T, server http.Handler) *quickPair {
	s := httptest.NewServer(server)
	t.Cleanup(s.Close)
	p := &quickPair{t: t, addr: s.Listener.Addr().String()}
	p.callClient = newCallClient(func(ctx context.Context, addr string) (net.Conn, error) {
		p.dialed.Add(1)
		conn, err := new(net.Dialer).DialContext(ctx, "tcp", addr)
		p.last.Store(&conn)
		return conn, err
	})
	t.Cleanup(p.close)
	return p
}

// echo makes calls, and checks how many connections were opened so far.
func (p *quickPair) echo(when string, connections int64) {
	p.t.Helper()
	for _, body := range []string{"", "a", strings.Repeat("b", maxField)} {
		ctx, cancel := context.WithTimeout(p.t.Context(), time.Minute)
		if got, err := p.call(ctx, p.addr, CallTerm, []byte(body)); err != nil || string(got) != body {
			p.t.Errorf("%s: %q, %v; want %q", when, got, err, body)
		}
		cancel()
	}
	if n := p.dialed.Load(); n != connections {
		p.t.Errorf("%s: %d connections, want %d", when, n, connections)
	}
}

func TestQuickCall(t *testing.T) {
	hanging, release := make(chan struct{}), make(chan struct{})
	defer close(release)
	var requests atomic.Int64
	server := newCallServer(func(_ context.Context, name string, body []byte) ([]byte, error) {
		switch {
		case name == CallTerm:
			return body, nil
		case string(body) == "hang":
			close(hanging)
			<-release
		}
		return nil, &PeerError{Code: "no-leader", Message: strings.Repeat("long ", 100)}
	}, nil)
	p := newQuickPair(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		requests.Add(1)
		server.ServeHTTP(w, r)
	}))
	p.echo("at first", 1)
	if n := requests.Load(); n != 1 {
		t.Errorf("%d requests of HTTP", n)
	}

	idle := *p.last.Load()
	_, err := p.call(t.Context(), p.addr, CallReadIndex, nil)
	if refused, ok := errors.AsType[*PeerError](err); !ok || refused.Code != "no-leader" || len(refused.Message) != maxField {
		t.Errorf("a refusal: %v", err)
	}
	p.echo("after a refusal of the other kind of call", 2)

	if err := idle.Close(); err != nil {
		t.Fatal(err)
	}
	p.echo("after the idle connection broke", 3)

	ctx, cancel := context.WithCancel(t.Context())
	go func() { <-hanging; cancel() }()
	if _, err := p.call(ctx, p.addr, CallReadIndex, []byte("hang")); !errors.Is(err, context.Canceled) {
		t.Errorf("a cancelled call: %v", err)
	}
	p.echo("after a cancelled call, whose answer nobody else may get", 3)

	p.renew()
	p.echo("after a change of the secret", 4)
}

// Calls to an older release fall back to HTTP, and the client remembers this instead of probing each time.
func TestQuickCall_OlderRelease(t *testing.T) {
	server := newCallServer(Server{CallTerm: func(_ context.Context, body []byte) ([]byte, error) { return body, nil }}.Serve, nil)
	p := newQuickPair(t, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == pathQuick {
			r.URL.Path = "/unknown"
		}
		server.ServeHTTP(w, r)
	}))
	p.echo("at first", 2)
	p.echo("later", 2)
}

type writtenConn struct {
	net.Conn
	bytes.Buffer
}

func (c *writtenConn) Read(b []byte) (int, error)  { return c.Buffer.Read(b) }
func (c *writtenConn) Write(b []byte) (int, error) { return c.Buffer.Write(b) }

// FuzzQuickCall checks that every call that decodes successfully encodes to the same bytes.
func FuzzQuickCall(f *testing.F) {
	f.Add([]byte("\x04term\x02n1"))
	f.Fuzz(func(t *testing.T, b []byte) {
		written := new(writtenConn)
		c := quickConn{written, bufio.NewReader(bytes.NewReader(b))}
		name, body, err := c.receive()
		if err != nil {
			return
		}
		if err := c.send(name, body); err != nil || !bytes.HasPrefix(b, written.Bytes()) {
			t.Errorf("%q is read as %q, %q and sent as %q, %v", b, name, body, written.Bytes(), err)
		}
	})
}

// Concurrent calls share a connection and are handled at the same time. Each gets its own response.
func TestQuickCall_Concurrent(t *testing.T) {
	const callers = 20
	var arrived sync.WaitGroup
	arrived.Add(callers)
	p := newQuickPair(t, newCallServer(func(_ context.Context, _ string, body []byte) ([]byte, error) {
		if len(body) == 0 {
			<-time.After(2 * LeastDistance) // shows the server that this handler asks other nodes
			return nil, nil
		}
		arrived.Done()
		arrived.Wait()
		return body, nil
	}, nil))
	if _, err := p.call(t.Context(), p.addr, CallReadIndex, nil); err != nil {
		t.Fatal(err)
	}
	var calls sync.WaitGroup
	for i := range byte(callers) {
		calls.Go(func() {
			if got, err := p.call(t.Context(), p.addr, CallReadIndex, []byte{i}); err != nil || !bytes.Equal(got, []byte{i}) {
				t.Errorf("got %v, %v; want [%d]", got, err, i)
			}
		})
	}
	calls.Wait()
	if got := p.dialed.Load(); got != 1 {
		t.Errorf("got %d connections, want 1", got)
	}
}

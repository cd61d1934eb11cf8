package apitest

import (
	"context"
	"io"
	"net"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"cairn/feature/process/waker"
	"cairn/feature/task"
	"cairn/httpapi"
	"cairn/httpapi/memnode"
	"cairn/httpapi/projections"
	"cairn/httpapi/request"
)

func init() { projections.LiveWait = 4 * time.Second } // tests read rows right after defining a projection, even on slow machines

// Server is a test server with HTTP clients connected to it.
type Server struct {
	*httpapi.Server
	T     testing.TB
	Store *Node
	Forms *atomic.Pointer[request.Upcasts] // if set, overrides the server's default schema conversions
	URL   string
	HTTP1 *http.Client
	HTTP2 *http.Client
	Dials func(ctx context.Context, network, address string) (net.Conn, error)
}

// Serve starts a server for store on a free loopback port. Both are closed when the test ends. change may adjust the
// options.
func Serve(t testing.TB, store *Node, change ...func(*httpapi.Options)) *Server {
	t.Helper()
	s := NewHandler(t, store, change...)
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	return ServeOn(t, store, s, l, new(net.Dialer).DialContext)
}

// NewHandler returns an API server for store that is not yet listening.
func NewHandler(t testing.TB, store *Node, change ...func(*httpapi.Options)) *httpapi.Server {
	t.Helper()
	o := store.Options()
	for _, c := range change {
		c(&o)
	}
	s, err := httpapi.New(o)
	if err != nil {
		t.Fatal(err)
	}
	return s
}

// Options returns the options with which the API serves this node.
func (f *Node) Options() httpapi.Options {
	return httpapi.Options{
		RequestOptions: httpapi.RequestOptions{
			NodeID: memnode.ID, Cluster: f, Operator: f.Operator, Logger: discard, Reads: Reads{f.Machine, f}, Now: f.Now,
		},
		Machine: f.Machine, Snapshots: f.Snapshots, Signer: f, Eraser: f, LeaseQueue: f,
	}
}

// ServeInBubble is like Serve for use in a synctest bubble, where time advances only while all goroutines are blocked.
// It uses unbuffered in-memory connections.
func ServeInBubble(t testing.TB, store *Node, change ...func(*httpapi.Options)) *Server {
	t.Helper()
	return InBubble(t, store, NewHandler(t, store, change...))
}

// InBubble is like ServeInBubble, but serves a server that the test created.
func InBubble(t testing.TB, store *Node, s *httpapi.Server) *Server {
	p := &pipes{conns: make(chan net.Conn), closed: make(chan struct{})}
	return ServeOn(t, store, s, p, p.dial)
}

// pipes is a net.Listener for in-memory connections.
type pipes struct {
	conns  chan net.Conn
	closed chan struct{}
	once   sync.Once
}

func (p *pipes) dial(context.Context, string, string) (net.Conn, error) {
	ours, theirs := net.Pipe()
	select {
	case p.conns <- theirs:
		return ours, nil
	case <-p.closed:
		return nil, net.ErrClosed
	}
}

func (p *pipes) Accept() (net.Conn, error) {
	select {
	case c := <-p.conns:
		return c, nil
	case <-p.closed:
		return nil, net.ErrClosed
	}
}

func (p *pipes) Close() error {
	p.once.Do(func() { close(p.closed) })
	return nil
}

func (p *pipes) Addr() net.Addr { return &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1), Port: 7070} }

// ServeOn serves s on l and returns a Server whose clients connect with dial.
func ServeOn(t testing.TB, store *Node, s *httpapi.Server, l net.Listener, dial func(context.Context, string, string) (net.Conn, error)) *Server {
	plain := &http.Transport{MaxIdleConnsPerHost: 100, DialContext: dial}
	h2c := &http.Transport{Protocols: new(http.Protocols), DialContext: dial}
	h2c.Protocols.SetUnencryptedHTTP2(true)
	ts := &Server{
		Forms:  new(atomic.Pointer[request.Upcasts]),
		Server: s, T: t, Store: store, URL: "http://" + l.Addr().String(),
		HTTP1: &http.Client{Transport: plain}, HTTP2: &http.Client{Transport: h2c}, Dials: dial,
	}
	s.RequestNode().Upcasts = func() request.Upcasts {
		if forms := ts.Forms.Load(); forms != nil {
			return *forms
		}
		return s.RequestNode().NewestUpcasts()
	}
	waking := waker.Start(task.NewRunner(discard), s.Workflows, s.RequestNode().Cluster, s.RequestNode().Auth)
	served := make(chan error, 1)
	go func() { served <- s.Serve(l) }()
	t.Cleanup(func() {
		waking.Close()
		plain.CloseIdleConnections()
		h2c.CloseIdleConnections() // otherwise Shutdown waits a second for HTTP/2 connections
		ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
		defer cancel()
		if err := s.Shutdown(ctx); err != nil {
			t.Errorf("shutdown: %v", err)
		}
		if err := <-served; err != nil {
			t.Errorf("serve: %v", err)
		}
		if err := store.close(); err != nil {
			t.Error(err)
		}
	})
	return ts
}

// Do sends a request; headers are "Name: value".
func (ts *Server) Do(method, path, body string, headers ...string) Answer {
	ts.T.Helper()
	req, err := http.NewRequest(method, ts.URL+path, strings.NewReader(body))
	if err != nil {
		ts.T.Fatal(err)
	}
	for _, h := range headers {
		name, value, _ := strings.Cut(h, ": ")
		if name == "Host" {
			req.Host = value
			continue
		}
		req.Header.Add(name, value)
	}
	resp, err := ts.HTTP1.Do(req)
	if err != nil {
		ts.T.Fatalf("%s %s: %v", method, path, err)
	}
	defer resp.Body.Close()
	b, err := io.ReadAll(resp.Body)
	if err != nil {
		ts.T.Fatalf("%s %s: %v", method, path, err)
	}
	a := Answer{resp.StatusCode, resp.Header, string(b)}
	if err := asDescribed(method, req.URL.EscapedPath(), a); err != nil {
		ts.T.Errorf("the response to %s %s does not match the OpenAPI document: %v", method, path, err)
	}
	return a
}

// Get sends a GET request with Do.
func (ts *Server) Get(path string, headers ...string) Answer {
	ts.T.Helper()
	return ts.Do("GET", path, "", headers...)
}

// IsJSON is the header of a JSON body.
const IsJSON = "Content-Type: application/json"

// Post sends a POST request with a JSON body.
func (ts *Server) Post(path, body string, headers ...string) Answer {
	ts.T.Helper()
	return ts.Do("POST", path, body, append([]string{IsJSON}, headers...)...)
}

package cluster

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"testing"

	"github.com/hashicorp/raft"

	"cairn/cluster/wire"
)

// callPair is a client and a server on one network.
type callPair struct {
	t      *testing.T
	ctx    context.Context // for calls; it has a deadline
	client wire.Network
	server wire.Network

	closeClient, closeServer func() // may be called twice
}

func newCallPair(t *testing.T, client, server wire.Network) *callPair {
	closer := func(n wire.Network) func() {
		return sync.OnceFunc(func() {
			if err := n.Close(); err != nil {
				t.Errorf("close the network: %v", err)
			}
		})
	}
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	p := &callPair{t: t, ctx: ctx, client: client, server: server, closeClient: closer(client), closeServer: closer(server)}
	t.Cleanup(cancel)
	t.Cleanup(p.closeServer)
	t.Cleanup(p.closeClient)
	return p
}

func openFakePair(t *testing.T) *callPair {
	hub := newMemHub()
	return newCallPair(t, hub.join("client"), hub.join("server"))
}

func openRealPair(t *testing.T) *callPair {
	open := func(id string) wire.Network {
		n, err := wire.OpenTCP(wire.Options{
			NodeID: id, Raft: wire.Endpoint{Bind: "127.0.0.1:0"}, Logger: slog.New(slog.DiscardHandler),
			LogID:   func() string { return "log" },
			Address: func(raft.ServerID) (raft.ServerAddress, bool) { return "", false },
		})
		if err != nil {
			t.Fatalf("open the network: %v", err)
		}
		return n
	}
	return newCallPair(t, open("client"), open("server"))
}

// handledCall is the name of an ordinary call, as opposed to one for linearizable reads.
const handledCall = "call"

// serve handles ordinary calls and those of one kind for linearizable reads.
func (p *callPair) serve(h wire.Handler) {
	p.server.Serve(wire.Server{handledCall: h, wire.CallTerm: h}.Serve)
}

// serveNothing makes the test fail if a call arrives.
func (p *callPair) serveNothing() {
	p.serve(func(context.Context, []byte) ([]byte, error) {
		p.t.Error("the handler ran, want the call not to be sent")
		return nil, nil
	})
}

func (p *callPair) call(ctx context.Context, name string, body []byte) ([]byte, error) {
	return p.client.Call(ctx, string(p.server.Transport().LocalAddr()), name, body)
}

// hang makes a call whose handler does not return before the test ends. It returns the handler's context, and the
// channel for the call's error.
func (p *callPair) hang(ctx context.Context, name string) (context.Context, <-chan error) {
	p.t.Helper()
	arrived, result := make(chan context.Context, 1), make(chan error, 1)
	p.serve(func(ctx context.Context, _ []byte) ([]byte, error) {
		arrived <- ctx
		<-p.ctx.Done()
		return nil, nil
	})
	go func() {
		_, err := p.call(ctx, name, nil)
		result <- err
	}()
	select {
	case handler := <-arrived:
		return handler, result
	case err := <-result:
		p.t.Fatalf("the call returned %v, want it to reach the handler", err)
		return nil, nil
	}
}

// What a caller may conclude from an error.
const (
	callNotSent    = "not sent"
	callAnswered   = "answered"
	callMayHaveRun = "may have run"
)

func (p *callPair) expectError(err error, want string) {
	p.t.Helper()
	if err == nil || p.ctx.Err() != nil {
		p.t.Fatalf("the call returned %v, and the test's deadline %v; want a prompt error that means %q", err, p.ctx.Err(), want)
	}
	got := callMayHaveRun
	if errors.As(err, new(*wire.NotSentError)) {
		got = callNotSent
	} else if errors.As(err, new(*wire.PeerError)) {
		got = callAnswered
	}
	if got != want {
		p.t.Fatalf("the error %q means %q, want %q", err, got, want)
	}
}

func (p *callPair) expectCancelled(handler context.Context) {
	p.t.Helper()
	select {
	case <-handler.Done():
	case <-p.ctx.Done():
	}
	if p.ctx.Err() != nil {
		p.t.Error("the handler's context was not cancelled")
	}
}

var callContract = []struct {
	rule  string
	check func(t *testing.T, p *callPair)
}{
	{"the nodes share no memory", func(t *testing.T, p *callPair) {
		type key struct{}
		kept := []byte("response")
		p.serve(func(ctx context.Context, body []byte) ([]byte, error) {
			if string(body) != "request" || ctx.Value(key{}) != nil {
				t.Errorf("the handler got %q and the context value %v, want the request and no value", body, ctx.Value(key{}))
			}
			clear(body)
			return kept, nil
		})
		body := []byte("request")
		for _, name := range []string{handledCall, wire.CallTerm, handledCall} {
			got, err := p.call(context.WithValue(p.ctx, key{}, true), name, body)
			if string(got) != "response" || err != nil {
				t.Fatalf("%s returned %q and error %v, want the response", name, got, err)
			}
			clear(got)
		}
	}},
	{"a handler's error arrives only as a code and a message", func(t *testing.T, p *callPair) {
		own := &wire.PeerError{Code: "own", Message: "rejected"}
		cases := []struct {
			returned error
			want     wire.PeerError
		}{
			{own, *own},
			{fmt.Errorf("%w: %w", wire.ErrNoLeader, own), *own},
			{wire.ErrNoLeader, wire.PeerError{Code: wire.CodeFailed, Message: "no leader"}},
			{wire.NotSent(wire.ErrNoLeader), wire.PeerError{Code: wire.CodeFailed, Message: "not sent: no leader"}},
		}
		p.serve(func(_ context.Context, body []byte) ([]byte, error) { return []byte("x"), cases[body[0]].returned })
		for _, name := range []string{handledCall, wire.CallTerm} {
			for i, c := range cases {
				response, err := p.call(p.ctx, name, []byte{byte(i)})
				p.expectError(err, callAnswered)
				if got, _ := errors.AsType[*wire.PeerError](err); *got != c.want || errors.Is(err, wire.ErrNoLeader) || len(response) > 0 {
					t.Errorf("%s returned %q and %#v, want only %#v", name, response, err, c.want)
				}
			}
		}
	}},
	{"an unknown call is answered", func(t *testing.T, p *callPair) {
		p.serveNothing()
		_, err := p.call(p.ctx, "unknown", nil)
		p.expectError(err, callAnswered)
		if got, _ := errors.AsType[*wire.PeerError](err); got.Code != wire.CodeNoHandler {
			t.Errorf("got the code %q, want %q", got.Code, wire.CodeNoHandler)
		}
	}},
	{"an oversized call is not sent", func(t *testing.T, p *callPair) {
		p.serveNothing()
		_, err := p.call(p.ctx, handledCall, make([]byte, wire.MaxCallBody+1))
		p.expectError(err, callNotSent)
	}},
	{"a cancelled call is not sent", func(t *testing.T, p *callPair) {
		p.serveNothing()
		ctx, cancel := context.WithCancel(p.ctx)
		cancel()
		_, err := p.call(ctx, handledCall, nil)
		p.expectError(err, callNotSent)
	}},
	{"a call to a closed node is not sent", func(t *testing.T, p *callPair) {
		p.serveNothing()
		p.closeServer()
		for _, name := range []string{handledCall, wire.CallTerm} {
			_, err := p.call(p.ctx, name, nil)
			p.expectError(err, callNotSent)
		}
	}},
	{"a call from a closed node is not sent", func(t *testing.T, p *callPair) {
		p.serveNothing()
		p.closeClient()
		_, err := p.call(p.ctx, handledCall, nil)
		p.expectError(err, callNotSent)
	}},
	{"a caller that gives up cancels the handler, and does not wait for it", func(t *testing.T, p *callPair) {
		ctx, cancel := context.WithCancel(p.ctx)
		handler, result := p.hang(ctx, handledCall)
		if _, ok := handler.Deadline(); !ok {
			t.Error("the handler has no deadline, want the caller's")
		}
		cancel()
		err := <-result
		p.expectError(err, callMayHaveRun)
		if !errors.Is(err, context.Canceled) {
			t.Errorf("the call returned %v, want the context's error", err)
		}
		p.expectCancelled(handler)
	}},
	{"a handler for linearizable reads must end by itself", func(t *testing.T, p *callPair) {
		ctx, cancel := context.WithCancel(p.ctx)
		handler, result := p.hang(ctx, wire.CallTerm)
		cancel()
		p.expectError(<-result, callMayHaveRun)
		if _, hasDeadline := handler.Deadline(); hasDeadline || handler.Err() != nil {
			t.Errorf("the handler has a deadline (%t) or is cancelled (%v), want neither", hasDeadline, handler.Err())
		}
	}},
	{"closing the server fails a pending call", func(t *testing.T, p *callPair) {
		handler, result := p.hang(p.ctx, handledCall)
		p.closeServer()
		p.expectError(<-result, callMayHaveRun)
		p.expectCancelled(handler)
	}},
	{"closing the client fails a pending call", func(t *testing.T, p *callPair) {
		handler, result := p.hang(p.ctx, handledCall)
		p.closeClient()
		p.expectError(<-result, callMayHaveRun)
		p.expectCancelled(handler)
	}},
}

func TestContract_Calls(t *testing.T) {
	for kind, open := range map[string]func(*testing.T) *callPair{"fake": openFakePair, "real": openRealPair} {
		for _, c := range callContract {
			t.Run(kind+"/"+c.rule, func(t *testing.T) { c.check(t, open(t)) })
		}
	}
}

package lab

import (
	"errors"
	"io"
	"net"
	"os"
	"syscall"
	"testing"
	"time"

	"cairn/internal/testutil/eventually"
	"cairn/jepsen-lite/partial"
)

// A request arrives after its caller has been reset, and after its repetition on another connection.
func TestStall_RequestArrivesAfterItsRepetition(t *testing.T) {
	p := newPeers(t, func(m Message) bool { return m.Exchange == 2 })
	caller, callee := p.connect()
	p.pass(caller, callee, "hello")
	p.pass(callee, caller, "welcome")
	p.send(caller, "original")
	stall := <-p.stalled
	want := Message{Caller: 1, Callee: 2, New: true, Exchange: 2, RequestBytes: len("original"), openingBytes: len("original")}
	if stall.Message != want {
		t.Errorf("the stalled message is %+v, want %+v", stall.Message, want)
	}
	stall.Reset()
	p.expectReset(caller)
	secondCaller, secondCallee := p.connect()
	p.pass(secondCaller, secondCallee, "repeated")
	p.expectNothing(callee)

	stall.Deliver()
	p.expect(callee, "original")
	p.send(callee, "response")
	eventually.True(t, "the response to the late request", func() bool { return stall.Fate().Answered })
	if got, want := stall.Fate(), (Fate{Bytes: len("original"), Abandoned: true, Answered: true}); got != want {
		t.Errorf("the stall's fate is %+v, want %+v", got, want)
	}
	p.expectNothing(callee)
	p.end()
	p.expectReset(callee)
}

func TestStall_RequestOutlivesItsCaller(t *testing.T) {
	p := newPeers(t, func(Message) bool { return true })
	caller, callee := p.connect()
	p.send(caller, "first, ")
	stall := <-p.stalled
	p.send(caller, "second")
	if err := caller.Close(); err != nil {
		t.Fatal(err)
	}
	eventually.True(t, "the stall to notice the closed connection", func() bool { return stall.Fate().Abandoned })
	p.expectNothing(callee)
	p.end()
	p.expect(callee, "first, second")
}

// Requests keep flowing while the responses are stalled, even beyond a TCP window.
func TestStall_OnlyOneDirection(t *testing.T) {
	p := newPeers(t, func(m Message) bool { return m.Response })
	caller, callee := p.connect()
	p.pass(caller, callee, "request")
	p.send(callee, "response")
	stall := <-p.stalled
	for range 20 {
		p.pass(caller, callee, string(make([]byte, 10_000)))
	}
	p.expectNothing(caller)
	stall.Deliver()
	p.expect(caller, "response")
	if fate := stall.Fate(); fate.Abandoned {
		t.Errorf("the stall's fate is %+v, want it not to be abandoned, because the caller has waited", fate)
	}
}

// peers connects node 1 to the Raft port of node 2, without any process.
type peers struct {
	t        *testing.T
	lab      *Lab
	listener net.Listener
	stalled  chan *Stall
	end      func()
}

// newPeers stalls the first message that matches.
func newPeers(t *testing.T, matches func(Message) bool) *peers {
	p := &peers{t: t, lab: newLab(t, 2), stalled: make(chan *Stall, 1)}
	done := false
	p.end = p.lab.Intercept(func(s *Stall) bool {
		if done || !matches(s.Message) {
			return false
		}
		done = true
		p.stalled <- s
		return true
	})
	p.on(2, func() (err error) {
		p.listener, err = net.Listen("tcp", address(2, partial.RaftPort))
		return err
	})
	t.Cleanup(func() { _ = p.listener.Close() })
	return p
}

// on calls f in the network namespace of a node.
func (p *peers) on(node int, f func() error) {
	p.t.Helper()
	err := onOwnThread(func() error {
		if err := p.lab.Node(node).ns.enter(); err != nil {
			return err
		}
		return f()
	})
	if err != nil {
		p.t.Fatal(err)
	}
}

func (p *peers) connect() (caller, callee net.Conn) {
	p.t.Helper()
	p.on(1, func() (err error) {
		caller, err = net.DialTimeout("tcp", address(2, partial.RaftPort), hang)
		return err
	})
	p.t.Cleanup(func() { _ = caller.Close() })
	callee, err := p.listener.Accept()
	if err != nil {
		p.t.Fatal(err)
	}
	p.t.Cleanup(func() { _ = callee.Close() })
	return caller, callee
}

func (p *peers) send(from net.Conn, text string) {
	p.t.Helper()
	if _, err := io.WriteString(from, text); err != nil {
		p.t.Fatal(err)
	}
}

func (p *peers) pass(from, to net.Conn, text string) {
	p.t.Helper()
	p.send(from, text)
	p.expect(to, text)
}

func receive(c net.Conn, size int, timeout time.Duration) (string, error) {
	if err := c.SetReadDeadline(time.Now().Add(timeout)); err != nil {
		return "", err
	}
	b := make([]byte, size)
	n, err := io.ReadFull(c, b)
	return string(b[:n]), err
}

func (p *peers) expect(c net.Conn, want string) {
	p.t.Helper()
	if got, err := receive(c, len(want), hang); got != want {
		p.t.Fatalf("received %.20q (error: %v), want %.20q", got, err, want)
	}
}

func (p *peers) expectNothing(c net.Conn) {
	p.t.Helper()
	if got, err := receive(c, 1, patience/5); !errors.Is(err, os.ErrDeadlineExceeded) {
		p.t.Fatalf("received %q (error: %v), want a silent connection", got, err)
	}
}

func (p *peers) expectReset(c net.Conn) {
	p.t.Helper()
	if got, err := receive(c, 1, hang); !errors.Is(err, syscall.ECONNRESET) {
		p.t.Fatalf("received %q (error: %v), want a reset connection", got, err)
	}
}

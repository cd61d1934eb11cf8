package client

import (
	"errors"
	"io"
	"testing"
)

// If a shared connection closes before a queued request is sent, the error reports it as unsent. The queue for a slow server is
// bounded.
func TestShared_UnsentLines(t *testing.T) {
	c := newClient(t, nil, "node")
	s := c.newSharedConn(&c.sharing, "node")
	defer s.close()
	var lines []*queuedLine
	for {
		l := &queuedLine{done: make(chan struct{}, 1), b: make([]byte, sharedBytes)}
		if !s.queue.push(l, false) {
			break
		}
		if lines = append(lines, l); len(lines) > sharedWaiting/sharedBytes {
			t.Fatalf("%d lines are waiting", len(lines))
		}
	}
	if _, err := s.body.Read(make([]byte, 10)); err != nil {
		t.Fatal(err)
	}
	if s.queue.answer(0) != nil {
		t.Error("an answer counts for a line of which only the beginning was sent")
	}
	s.failAll(io.ErrUnexpectedEOF)
	for i, l := range lines {
		if <-l.done; errors.As(l.err, new(*notSentError)) != (i > 0) {
			t.Fatalf("line %d: %#v", i, l.err)
		}
	}
	if n, err := s.body.Read(make([]byte, 10)); n > 0 || err == nil {
		t.Errorf("after the end, %d bytes were sent, %v", n, err)
	}
}

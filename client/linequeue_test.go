package client

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"testing"
	"testing/synctest"
	"time"

	"cairn/client/internal/clienttest"
	"cairn/event"
)

// With InOrder, an append is sent only after earlier appends to other streams have a response. It does not wait for those to its
// own stream.
func TestLineQueue_InOrder(t *testing.T) {
	q := newLineQueue(10, 1<<10)
	for i, stream := range []string{"a", "a", "", "", "b", "b"} { // "" is an append to several streams
		line := &queuedLine{b: fmt.Append(nil, "{", i), first: event.IDAt{Stream: stream}}
		if i == 1 {
			q.push(&queuedLine{err: errors.New("can't be sent"), first: event.IDAt{Stream: "c"}}, true)
		}
		q.push(line, true)
	}
	body, b := q.rewind(lineMode{inOrder: true}), make([]byte, 100)
	for _, want := range []string{"{0{1", "{2", "{3", "{4{5"} {
		n, err := body.Read(b)
		if got := string(b[:n]); got != want || err != nil {
			t.Fatalf("got %q, %v, want %q", got, err, want)
		}
		for range n / 2 {
			q.popUnsendable()
			if q.answer(q.state().first) == nil {
				t.Fatal("nothing was sent")
			}
		}
	}
}

// If appends are sent in finite requests instead of one streaming request, a request ends before an append that must wait for an
// earlier response.
func TestLineQueue_InOrderShort(t *testing.T) {
	q := newLineQueue(10, 1<<10)
	q.push(&queuedLine{b: []byte("{0"), first: event.IDAt{Stream: "a"}}, true)
	q.push(&queuedLine{b: []byte("{1"), first: event.IDAt{Stream: "b"}}, true)
	for _, want := range []string{"{0", "{1"} {
		if got, err := io.ReadAll(q.rewind(lineMode{inOrder: true, short: 1 << 10})); string(got) != want || err != nil {
			t.Fatalf("got %q, %v, want %q", got, err, want)
		}
		q.answer(q.state().first)
	}
}

// While no node responds, the client pauses between attempts, and gives up after RetryFor.
func TestAppendStream_NoNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		attempts := 0
		away := func(r *http.Request) (*http.Response, error) {
			attempts++
			return nil, errors.New("connection refused")
		}
		c, err := New(Config{Nodes: []string{"a:1", "b:1"}, RetryFor: 10 * time.Second, Transport: clienttest.RoundTripper(away), Streaming: clienttest.RoundTripper(away)})
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		begun := time.Now()
		for _, err = range c.AppendStream(t.Context(), clienttest.Numbered(5), PipelineOptions{}) {
		}
		var nobody *UnavailableError
		if took := time.Since(begun); !errors.As(err, &nobody) || took < 10*time.Second || took > 20*time.Second || attempts > 100 {
			t.Errorf("%d attempts in %s, %v", attempts, took, err)
		}
	})
}

package wire

import (
	"bufio"
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// slowEcho serves quick calls on conn, and responds to each with its body after a second.
func slowEcho(conn net.Conn) {
	c := quickConn{conn, bufio.NewReader(conn)}
	_, err := http.ReadRequest(c.r)
	if err == nil {
		_, err = io.WriteString(conn, "HTTP/1.1 101 Switching Protocols\r\n\r\n")
	}
	for err == nil {
		var body []byte
		if _, body, err = c.receive(); err == nil {
			time.Sleep(time.Second)
			err = c.send("", body)
		}
	}
}

// Callers that time out during the dial or the RPC cause no further handshakes, and no caller receives their responses.
func TestQuickCall_SlowPeerKeepsItsConnection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var dials atomic.Int64
		calls := newCallClient(func(ctx context.Context, _ string) (net.Conn, error) {
			dials.Add(1)
			select {
			case <-time.After(time.Second):
			case <-ctx.Done():
				return nil, ctx.Err()
			}
			near, far := net.Pipe()
			go slowEcho(far)
			return near, nil
		})
		defer calls.close()
		peers := NewClient(&tcpNetwork{client: calls})
		for range 3 {
			ctx, cancel := context.WithTimeout(t.Context(), time.Millisecond)
			if _, err := peers.Call(ctx, "peer", CallTerm, []byte("abandoned")); !errors.Is(err, context.DeadlineExceeded) {
				t.Fatalf("got %v, want a timeout", err)
			}
			cancel()
			time.Sleep(2 * time.Second)
			wait := peers.Begin("peer", CallTerm, []byte("abandoned"), time.Millisecond)
			if wait == nil || wait() != nil {
				t.Fatal("want an idle connection, and no response within the limit")
			}
			time.Sleep(2 * time.Second)
		}
		if got, err := peers.Call(t.Context(), "peer", CallTerm, []byte("mine")); err != nil || string(got) != "mine" || dials.Load() != 1 {
			t.Errorf("got %q, %v after %d dials; want the caller's own response after one dial", got, err, dials.Load())
		}
	})
}

func TestDialLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var limit dialLimit
		var release func()
		var err error
		for range maxDials {
			if release, err = limit.acquire("slow", nil); err != nil {
				t.Fatal(err)
			}
		}
		if _, err := limit.acquire("slow", nil); err == nil {
			t.Error("a dial beyond the limit started")
		}
		if _, err := limit.acquire("other", nil); err != nil {
			t.Errorf("a dial to another address: %v", err)
		}
		time.AfterFunc(dialTimeout/2, release)
		if _, err := limit.acquire("slow", nil); err != nil {
			t.Errorf("a dial after an earlier one ended: %v", err)
		}
	})
}

package wire

import (
	"context"
	"errors"
	"net"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"cairn/internal/sleep"
	"cairn/internal/testutil/testnode"
)

// The gossip IP address is used only if the advertised one fails, and only if the expected server responds there.
func TestConnect_FallsBackToGossip(t *testing.T) {
	server := newTestNetwork(t, nil)
	server.Serve(func(context.Context, string, []byte) ([]byte, error) { return nil, nil })
	stale := testnode.FreeAddress(t)
	for id, want := range map[string]error{"me": nil, "another": syscall.ECONNREFUSED} {
		client := newTestNetwork(t, func(o *Options) {
			o.ByGossip = func(string) (string, string) { return id, addrOf(server) }
		})
		if _, err := NewClient(client).Call(t.Context(), stale, "x", nil); !errors.Is(err, want) {
			t.Errorf("gossip names %s: call returned %v, want %v", id, err, want)
		}
		if err := client.Reach(t.Context(), stale); err != nil {
			t.Errorf("Reach returned %v, want nil", err)
		}
		if _, err := NewClient(client).Call(t.Context(), NoAddress, "x", nil); !errors.Is(err, ErrNoAddress) {
			t.Errorf("call without an address returned %v, want ErrNoAddress", err)
		}
	}
}

// Neither address delays the other by more than the head start.
func TestConnect_SilentAddress(t *testing.T) {
	for _, c := range []struct{ name, gossip, want time.Duration }{
		{time.Hour, 0, headStart}, {time.Second, time.Hour, time.Second}, {0, time.Hour, 0},
	} {
		synctest.Test(t, func(t *testing.T) {
			n := &tcpNetwork{opts: Options{ByGossip: func(string) (string, string) { return "b", "gossip" }}}
			dial := func(ctx context.Context, _, addr string) (net.Conn, error) {
				conn, _ := net.Pipe()
				return conn, sleep.For(ctx, map[string]time.Duration{"name": c.name, "gossip": c.gossip}[addr])
			}
			begun := time.Now()
			_, err := n.connect(t.Context(), dial, "name", "b", withoutHandshake)
			if took := time.Since(begun); err != nil || took != c.want {
				t.Errorf("name takes %s, gossip %s: got %v after %s, want a connection after %s", c.name, c.gossip, err, took, c.want)
			}
		})
	}
}

package wire

import (
	"context"
	"net"
	"sync/atomic"
	"testing"
)

// Once a name is correct, calls leave the node to which it led before, and keep their connection to the right one.
func TestCall_LeavesWrongNode(t *testing.T) {
	for _, c := range []struct{ call, wrongAddress string }{
		{"status", "other:7071"},
		{"forward/right", "db:7071"}, // a copy has the same host name
		{CallTerm + "/right", "db:7071"},
	} {
		start := func(run, address string) string {
			respond := func(context.Context, []byte) ([]byte, error) { return []byte(run), nil }
			server := newCallServer(Server{"status": respond, "forward/" + run: respond, CallTerm + "/" + run: respond}.Serve, nil)
			server.address = address
			return newQuickPair(t, server).addr
		}
		wrong, right := start("wrong", c.wrongAddress), start("right", "db:7071")
		var dials atomic.Int32
		client := newCallClient(func(ctx context.Context, _ string) (net.Conn, error) {
			if dials.Add(1) == 1 {
				return new(net.Dialer).DialContext(ctx, "tcp", wrong)
			}
			return new(net.Dialer).DialContext(ctx, "tcp", right)
		})
		t.Cleanup(client.close)

		for i := range 4 {
			got, err := client.call(t.Context(), "db:7071", c.call, nil)
			if want := i > 0; (string(got) == "right") != want {
				t.Errorf("call %d of %s = %q, %v; want the right node: %t", i, c.call, got, err, want)
			}
		}
		if got := dials.Load(); got != 2 {
			t.Errorf("%s used %d connections, want 2", c.call, got)
		}
	}
}

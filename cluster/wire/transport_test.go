package wire

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"maps"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"cairn/internal/testutil/eventually"
	"cairn/internal/testutil/testnode"
)

// keysOf returns the keys that belong to a secret.
func keysOf(t *testing.T, secret string) *Keys {
	t.Helper()
	k, err := OpenKeys("", []byte(secret))
	if err != nil {
		t.Fatal(err)
	}
	return k
}

// newTestNetwork opens a TCP network on a free port.
func newTestNetwork(t *testing.T, change func(*Options)) *tcpNetwork {
	t.Helper()
	o := Options{
		NodeID: "me", Raft: Endpoint{Bind: "127.0.0.1:0"}, Keys: keysOf(t, "secret"),
		LogID:   func() string { return "log" },
		Address: func(raft.ServerID) (raft.ServerAddress, bool) { return "", false },
		Logger:  slog.New(slog.DiscardHandler),
	}
	if change != nil {
		change(&o)
	}
	n, err := OpenTCP(o)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := n.Close(); err != nil {
			t.Errorf("close: %v", err)
		}
	})
	return n.(*tcpNetwork)
}

func addrOf(n *tcpNetwork) string { return string(n.transport.LocalAddr()) }

// failOnWrite fails a test for each line of a log.
type failOnWrite struct{ *testing.T }

func (w failOnWrite) Write(line []byte) (int, error) {
	w.Errorf("the log has the line %q, want none", line)
	return len(line), nil
}

// Close ends the listeners one after the other. A goroutine that notices this before Close has finished must not report a failure.
func TestNetwork_StopsSilently(t *testing.T) {
	n := newTestNetwork(t, func(o *Options) { o.Logger = slog.New(slog.NewTextHandler(failOnWrite{t}, nil)) })
	n.Serve(Server{}.Serve)
	closed := n.listener
	if err := errors.Join(closed.Close(), n.peerConns.Close()); err != nil {
		t.Fatalf("close the listeners: %v", err)
	}

	var hasEnded atomic.Bool
	go func() {
		n.running.Wait()
		hasEnded.Store(true)
	}()
	eventually.True(t, "the goroutines have ended", func() bool { return hasEnded.Load() || t.Failed() })
	n.listener = newConnQueue(closed.Addr()) // the cleanup closes the listener again
}

// Heartbeats are handled like all other messages, although Raft offers a shortcut. The shortcut
// would change Raft's term and state outside its main goroutine.
func TestTransport_NoHeartbeatShortcut(t *testing.T) {
	server, client := newTestNetwork(t, nil), newTestNetwork(t, nil)
	server.Serve(Server{}.Serve)
	var trans raft.Transport = server.Transport()
	short := make(chan struct{}, 1)
	trans.SetHeartbeatHandler(func(rpc raft.RPC) {
		short <- struct{}{}
		rpc.Respond(&raft.AppendEntriesResponse{}, nil)
	})
	done := make(chan error, 1)
	go func() {
		args := raft.AppendEntriesRequest{RPCHeader: raft.RPCHeader{Addr: []byte("x"), ID: []byte("x")}, Term: 1}
		done <- client.Transport().AppendEntries("me", raft.ServerAddress(addrOf(server)), &args, &raft.AppendEntriesResponse{})
	}()
	select {
	case <-short:
		t.Error("the heartbeat took the short cut")
	case rpc := <-trans.Consumer():
		rpc.Respond(&raft.AppendEntriesResponse{}, nil)
	case <-time.After(time.Minute):
		t.Fatal("the heartbeat did not arrive")
	}
	if err := <-done; err != nil {
		t.Error(err)
	}
	if _, ok := trans.(raft.WithPreVote); !ok {
		t.Error("the transport hides pre-vote")
	}
	if _, ok := trans.(raft.WithClose); !ok {
		t.Error("the transport hides Close")
	}
}

// A server is dialed at its address in gossip. The address in Raft's list is used only if gossip
// does not know the server.
func TestTransport_Addresses(t *testing.T) {
	book := map[raft.ServerID]raft.ServerAddress{"known": "new:1"}
	n := newTestNetwork(t, func(o *Options) {
		o.Raft.Advertise = "advertised:7"
		o.Address = func(id raft.ServerID) (raft.ServerAddress, bool) { a, ok := book[id]; return a, ok }
	})
	for id, want := range map[raft.ServerID]string{"known": "known@new:1", "unknown": "unknown@listed:1", "a@b": "a@b@listed:1"} {
		if got := string(n.transport.at(id, "listed:1")); got != want {
			t.Errorf("%s is at %s, want %s", id, got, want)
		}
	}
	if got := string(n.transport.EncodePeer("me", n.transport.LocalAddr())); got != "advertised:7" { // Raft stores votes with this name
		t.Errorf("own address is %s", got)
	}
}

// Raft's messages to a server are not delivered to another node at its address.
func TestTransport_OtherNodeAtTheAddress(t *testing.T) {
	server, client := newTestNetwork(t, nil), newTestNetwork(t, nil)
	server.Serve(Server{}.Serve)
	target := raft.ServerAddress(addrOf(server))
	tr := client.Transport().(*raftTransport)
	_, pipeline := tr.AppendEntriesPipeline("x", target)
	for name, err := range map[string]error{
		"pipeline": pipeline,
		"entries":  tr.AppendEntries("x", target, &raft.AppendEntriesRequest{}, &raft.AppendEntriesResponse{}),
		"vote":     tr.RequestVote("x", target, &raft.RequestVoteRequest{}, &raft.RequestVoteResponse{}),
		"pre-vote": tr.RequestPreVote("x", target, &raft.RequestPreVoteRequest{}, &raft.RequestPreVoteResponse{}),
		"snapshot": tr.InstallSnapshot("x", target, &raft.InstallSnapshotRequest{}, &raft.InstallSnapshotResponse{}, strings.NewReader("")),
		"timeout":  tr.TimeoutNow("x", target, &raft.TimeoutNowRequest{}, &raft.TimeoutNowResponse{}),
	} {
		if err == nil || !strings.Contains(err.Error(), "it is node me, you expect x") {
			t.Errorf("%s: %v", name, err)
		}
	}
}

// A copy has its original's server ID, so a Raft connection also names the process.
func TestTransport_OtherRunAtTheAddress(t *testing.T) {
	knowing := func(run string) func(*Options) {
		return func(o *Options) { o.Pinned = func(server string) string { return server + run } }
	}
	server := newTestNetwork(t, knowing("/original"))
	server.Serve(Server{}.Serve)
	for run, want := range map[string]error{"/original": nil, "": nil, "/copy": errRefused} {
		conn, err := newTestNetwork(t, knowing(run)).dial(t.Context(), addrOf(server), "me", connRaft, time.Minute)
		if !errors.Is(err, want) {
			t.Errorf("connection to me%s: got %v, want %v", run, err, want)
		}
		if err == nil {
			_ = conn.Close()
		}
	}
}

func TestCall(t *testing.T) {
	server, client := newTestNetwork(t, nil), newTestNetwork(t, nil)
	handlers := Server{}
	handlers.Handle("echo", func(_ context.Context, body []byte) ([]byte, error) { return body, nil })
	handlers.Handle("fail", func(context.Context, []byte) ([]byte, error) { return nil, errors.New("no way") })
	handlers.Handle("coded", func(context.Context, []byte) ([]byte, error) {
		return nil, &PeerError{Code: "my-code", Message: "of mine"}
	})
	hangs := make(chan struct{})
	handlers.Handle("hang", func(ctx context.Context, _ []byte) ([]byte, error) {
		close(hangs)
		<-ctx.Done()
		return nil, ctx.Err()
	})
	server.Serve(handlers.Serve)
	peers := &Client{client}
	ctx := context.Background()
	for _, size := range []int{0, 1, 100_000, 4 << 20} {
		body := strings.Repeat("x", size)
		if got, err := peers.Call(ctx, addrOf(server), "echo", []byte(body)); err != nil || string(got) != body {
			t.Errorf("echo of %d bytes: %d bytes, %v", size, len(got), err)
		}
	}
	var peer *PeerError
	for name, want := range map[string]PeerError{
		"fail":    {CodeFailed, "no way"},
		"coded":   {"my-code", "of mine"},
		"nothing": {CodeNoHandler, `unknown call "nothing"`},
	} {
		if _, err := peers.Call(ctx, addrOf(server), name, nil); !errors.As(err, &peer) || *peer != want {
			t.Errorf("%s: %v, want %v", name, err, &want)
		}
	}
	if _, err := peers.Call(ctx, addrOf(server), "echo", make([]byte, MaxCallBody+1)); err == nil {
		t.Error("a body over the limit was taken")
	}
	given, cancel := context.WithCancel(ctx)
	go func() {
		<-hangs
		cancel()
	}()
	var unsent *NotSentError
	if _, err := peers.Call(given, addrOf(server), "hang", nil); err == nil || errors.As(err, &unsent) {
		t.Errorf("a call that was given up at the peer: %v; it was sent", err)
	}
}

// A call that never left this node is distinguished from one that may have been executed. The first
// is tried again, the second has an unknown outcome.
func TestCall_NotSent(t *testing.T) {
	client := newTestNetwork(t, nil)
	peers := &Client{client}
	other := newTestNetwork(t, func(o *Options) { o.Keys = keysOf(t, "other") })
	other.Serve(Server{}.Serve)
	elsewhere := newTestNetwork(t, func(o *Options) { o.LogID = func() string { return "elsewhere" } })
	elsewhere.Serve(Server{}.Serve)
	for name, addr := range map[string]string{
		"nobody there": testnode.FreeAddress(t), "no address": "", "other secret": addrOf(other), "other log": addrOf(elsewhere),
	} {
		var unsent *NotSentError
		if _, err := peers.Call(context.Background(), addr, "echo", []byte("x")); !errors.As(err, &unsent) {
			t.Errorf("%s: %v, want an error that nothing was sent", name, err)
		}
	}
	// This peer dies in the middle of a call.
	dying := newTestNetwork(t, nil)
	handlers := Server{}
	inside := make(chan struct{})
	handlers.Handle("die", func(context.Context, []byte) ([]byte, error) {
		close(inside)
		dying.mu.Lock()
		conns := maps.Clone(dying.conns)
		dying.mu.Unlock()
		for c := range conns {
			_ = c.Conn.Close()
		}
		return nil, nil
	})
	dying.Serve(handlers.Serve)
	_, err := peers.Call(context.Background(), addrOf(dying), "die", []byte("x"))
	<-inside
	var unsent *NotSentError
	if err == nil || errors.As(err, &unsent) {
		t.Errorf("the peer died after it had the call: %v", err)
	}
}

// Connections from strangers and silent connections are closed. They delay no other connection.
func TestNetwork_Strangers(t *testing.T) {
	n := newTestNetwork(t, nil)
	handlers := Server{}
	handlers.Handle("echo", func(_ context.Context, body []byte) ([]byte, error) { return body, nil })
	n.Serve(handlers.Serve)
	var silent []net.Conn
	for range maxHellos - 1 {
		c, err := net.Dial("tcp", addrOf(n))
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		silent = append(silent, c)
	}
	stranger, err := net.Dial("tcp", addrOf(n))
	if err != nil {
		t.Fatal(err)
	}
	defer stranger.Close()
	if _, err := io.WriteString(stranger, "GET / HTTP/1.1\r\nHost: x\r\n\r\n"); err != nil {
		t.Fatal(err)
	}
	_ = stranger.SetReadDeadline(time.Now().Add(time.Minute))
	if got, err := io.ReadAll(stranger); len(got) != 0 {
		t.Errorf("a stranger was answered %q, %v", got, err)
	}
	client := newTestNetwork(t, nil)
	if _, err := (&Client{client}).Call(context.Background(), addrOf(n), "echo", nil); err != nil {
		t.Errorf("a peer among %d silent connections: %v", len(silent), err)
	}
}

func TestListenTCP_NeedsAnAddressToAdvertise(t *testing.T) {
	if _, _, err := listenTCP(Endpoint{Bind: "0.0.0.0:0"}); err == nil {
		t.Error("listens on all interfaces without an address to advertise")
	}
	used := newTestNetwork(t, nil)
	if _, _, err := listenTCP(Endpoint{Bind: addrOf(used)}); err == nil || !strings.Contains(err.Error(), "in use") {
		t.Errorf("a port that is taken: %v", err)
	}
}

package clients_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"sync"
	"sync/atomic"
	"testing"

	"cairn/client"
	"cairn/cluster"
	"cairn/event"
	"cairn/httpapi"
	"cairn/httpapi/memserver"
	"cairn/internal/launch"
	"cairn/internal/testutil/eventually"
)

// balancer serves one log through two nodes at one address. Like a TCP load balancer, it sends only new connections to the
// second node once the first is impaired. It also wraps the first node's httpapi.Cluster, to make its requests fail.
type balancer struct {
	httpapi.Cluster
	url              string
	impaired, closes atomic.Bool // closes: the first node knows that it is unready, and so closes connections, unlike release 0.6
	rejected, shared atomic.Int32
}

func (b *balancer) admit() error {
	if !b.impaired.Load() {
		return nil
	}
	b.rejected.Add(1)
	return cluster.ErrTimeout
}

func (b *balancer) Established() error {
	if b.closes.Load() {
		return cluster.ErrTimeout
	}
	return nil
}

func (b *balancer) ReadIndex(context.Context) error { return b.admit() }

func (b *balancer) Propose(ctx context.Context, a *event.Append) (event.Outcome, error) {
	if err := b.admit(); err != nil {
		return event.Outcome{}, err
	}
	return b.Cluster.Propose(ctx, a)
}

func (b *balancer) ProposeAll(ctx context.Context, appends []*event.Append, link event.CommandKind) ([]event.Outcome, error) {
	if err := b.admit(); err != nil {
		return nil, err
	}
	return b.Cluster.ProposeAll(ctx, appends, link)
}

func newBalancer(t *testing.T) *balancer {
	var options httpapi.Options
	second := memserver.Open(t, func(o *httpapi.Options) { options = *o })
	b := &balancer{Cluster: options.Cluster}
	options.Cluster = b
	first, err := httpapi.New(options)
	if err != nil {
		t.Fatal(err)
	}
	type isLate struct{}
	s := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Context().Value(isLate{}).(bool) {
			second.ServeHTTP(w, r)
			return
		}
		if r.Header.Get("Content-Type") == "application/x-ndjson" {
			b.shared.Add(1)
		}
		first.ServeHTTP(w, r)
	}))
	s.Config.ConnContext = func(ctx context.Context, _ net.Conn) context.Context {
		return context.WithValue(ctx, isLate{}, b.impaired.Load())
	}
	s.Config.Protocols = new(http.Protocols)
	s.Config.Protocols.SetHTTP1(true)
	s.Config.Protocols.SetUnencryptedHTTP2(true)
	s.Start()
	t.Cleanup(func() {
		s.CloseClientConnections()
		s.Close()
		if err := first.Shutdown(context.Background()); err != nil {
			t.Error(err)
		}
	})
	b.url = s.URL
	return b
}

// A round makes each of several concurrent callers append and then read.
type round func(callers int)

func goRounds(t *testing.T, url string) round {
	c, err := client.New(client.Config{Nodes: []string{url}, Fixed: true})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	return func(callers int) {
		var all sync.WaitGroup
		for range callers {
			all.Go(func() {
				_, err := c.Append(t.Context(), "a-1", []event.Event{{Type: "Added"}})
				if _, read := c.ReadStream(t.Context(), "a-1", client.ReadOptions{Limit: 1}); err != nil || read != nil {
					t.Errorf("append: %v, read: %v", err, read)
				}
			})
		}
		all.Wait()
	}
}

func scriptRounds(program, script string) func(*testing.T, string) round {
	return func(t *testing.T, url string) round {
		cmd := exec.CommandContext(t.Context(), program, script)
		if cmd.Err != nil {
			t.Skipf("SKIPPED: %v", cmd.Err)
		}
		cmd.Env, cmd.Stderr = append(launch.Environment(), "CAIRN_NODE="+url, "PYTHONPATH=python", "PYTHONDONTWRITEBYTECODE=1"), os.Stderr
		in, _ := cmd.StdinPipe()
		out, _ := cmd.StdoutPipe()
		if err := cmd.Start(); err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = cmd.Wait() }) // the end of the test kills it
		return func(callers int) {
			fmt.Fprintln(in, callers)
			if _, err := fmt.Fscanln(out, new(string)); err != nil {
				t.Fatal(err)
			}
		}
	}
}

func TestBalancer_ClientsLeaveImpairedNode(t *testing.T) {
	for name, c := range map[string]struct {
		shared int32 // number of multiplexed connections that the client opens
		start  func(*testing.T, string) round
	}{
		"go":         {2, goRounds},
		"python":     {1, scriptRounds("python3", "testdata/rounds.py")},
		"typescript": {2, scriptRounds("node", "testdata/rounds.mjs")},
	} {
		t.Run(name, func(t *testing.T) {
			b := newBalancer(t)
			round := c.start(t, b.url)
			eventually.True(t, "multiplexed connections", func() bool { round(30); return b.shared.Load() >= c.shared })
			round(30)
			b.impaired.Store(true)
			for range 20 {
				round(2)
			}
			// Each caller may try both multiplexed connections and a few pooled ones.
			if got := b.rejected.Load(); got == 0 || got > 16 {
				t.Errorf("the impaired node rejected %d attempts of 80 calls, want 1 to 16", got)
			}
		})
	}
}

func TestBalancer_UnreadyNodeClosesConnection(t *testing.T) {
	b := newBalancer(t)
	b.closes.Store(true)
	web := &http.Client{Transport: &http.Transport{MaxConnsPerHost: 1}}
	for i, want := range []int{http.StatusOK, http.StatusServiceUnavailable, http.StatusOK} {
		resp, err := web.Get(b.url + "/v1/events")
		if err != nil {
			t.Fatal(err)
		}
		if _, err := io.Copy(io.Discard, resp.Body); errors.Join(err, resp.Body.Close()) != nil || resp.StatusCode != want {
			t.Errorf("request %d: got %s, %v; want %d", i, resp.Status, err, want)
		}
		b.impaired.Store(true)
	}
}

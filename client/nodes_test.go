package client

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"cairn/client/internal/clienttest"
)

// From one node, the client learns the others. It writes to the leader, and continues when that first
// node is gone.
func TestClient_LearnsTheCluster(t *testing.T) {
	var leader atomic.Pointer[string]
	var nodes [3]string
	var writes [3]atomic.Int32
	var dead [3]atomic.Bool
	for i := range nodes {
		nodes[i] = clienttest.Serve(t, func(w http.ResponseWriter, r *http.Request) {
			if dead[i].Load() {
				clienttest.Abort()
			}
			w.Header().Set(headerLeader, *leader.Load())
			if r.URL.Path == "/v1/cluster" {
				lead := "none"
				for j := range nodes {
					if nodes[j] == *leader.Load() {
						lead = fmt.Sprint("n", j)
					}
				}
				fmt.Fprintf(w, `{"log":"l","leader":%q,"term":3,"members":[{"id":"n0","http":%q,"role":"voter","alive":true},{"id":"n1","http":%q},{"id":"n2","http":%q}]}`,
					lead, nodes[0], nodes[1], nodes[2])
				return
			}
			writes[i].Add(1)
			_, _ = io.WriteString(w, clienttest.Accepted)
		})
	}
	leader.Store(&nodes[1])
	c := newClient(t, func(c *Config) { c.Fixed = false }, nodes[0])
	appendOne := func(want int) {
		t.Helper()
		before := writes[want].Load()
		if _, err := c.Append(clienttest.Context(t), "a", clienttest.OneEvent()); err != nil {
			t.Fatal(err)
		}
		if writes[want].Load() != before+1 {
			t.Errorf("the append did not go to node %d", want)
		}
	}
	appendOne(1)
	leader.Store(&nodes[2]) // node 1 forwards the append, and names the leader
	appendOne(1)
	appendOne(2)
	dead[0].Store(true)
	dead[2].Store(true)
	leader.Store(&nodes[1])
	appendOne(1)
	if s, err := c.Cluster(clienttest.Context(t)); err != nil || s.LeaderHTTP() != nodes[1] || len(s.Members) != 3 || s.Term != 3 {
		t.Errorf("got %+v, %v", s, err)
	}
}

// The client returns to a leader that had failed as soon as another node reports it as the leader. Appends on a shared connection
// would otherwise never discover that it has recovered.
func TestClient_ReturnsToTheLeader(t *testing.T) {
	var nodes [2]string
	for i := range nodes {
		nodes[i] = clienttest.Serve(t, func(w http.ResponseWriter, _ *http.Request) {
			fmt.Fprintf(w, `{"log":"l","leader":"n1","term":3,"members":[{"id":"n0","http":%q},{"id":"n1","http":%q}]}`, nodes[0], nodes[1])
		})
	}
	c := newClient(t, func(c *Config) { c.Fixed = false }, nodes[0], nodes[1])
	for range 10 {
		c.nodes.failed(nodes[1])
	}
	if _, err := c.Discover(clienttest.Context(t)); err != nil {
		t.Fatal(err)
	}
	c.probes.Wait()
	if got := c.nodes.pick(true, nil); got != nodes[1] {
		t.Errorf("appends go to %s, and %s leads", got, nodes[1])
	}
}

func TestNodes_Pick(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := nodes{seeds: []string{"a", "b"}}
		check := func(want string, leader bool, tried ...string) {
			t.Helper()
			if got := n.pick(leader, tried); got != want {
				t.Errorf("got %q, want %q", got, want)
			}
		}
		check("a", true)
		check("b", true, "a")
		check("", true, "a", "b")
		n.answered("b", "a", false)
		check("b", false)
		check("a", true)
		n.learn([]string{"a", "c"}, "c", 0) // this status was requested before a was named
		check("a", true)
		n.learn([]string{"a", "c"}, "c", n.leadersNamed.Load())
		check("c", true)
		n.failed("c")
		check("b", true) // the leader is not known any more
		check("a", true, "b")
		check("c", true, "a", "b") // a failed node is better than none
		n.failed("b")
		n.failed("c")
		check("a", false)
		check("b", false, "a") // b has failed less often than c
		time.Sleep(3 * minCooldown)
		check("c", false, "a") // after the cooldown, a discovered member is preferred to a configured address
		n.answered("c", "", false)
		n.failed("c")
		time.Sleep(minCooldown + 1)
		check("a", false)
		check("c", false, "a")
	})
}

// The leader's address drops packets. Only the first call waits for it, and appends return to the leader once it recovers.
func TestClient_SilentAddress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const silence = 2 * time.Second
		var silent atomic.Bool
		silent.Store(true)
		var mu sync.Mutex
		took := map[string]int{} // under mu
		network := clienttest.RoundTripper(func(r *http.Request) (*http.Response, error) {
			if r.URL.Host == "leader" && silent.Load() {
				select {
				case <-time.After(silence):
				case <-r.Context().Done():
				}
				return nil, errors.New("i/o timeout")
			}
			return clienttest.Direct(func(w http.ResponseWriter, r *http.Request) {
				w.Header().Set(headerLeader, "http://leader")
				if r.URL.Path == "/v1/cluster" {
					_, _ = io.WriteString(w, `{"log":"l","leader":"a","members":[{"id":"a","http":"http://leader"},{"id":"b","http":"http://given"}]}`)
					return
				}
				mu.Lock()
				took[r.URL.Host]++
				mu.Unlock()
				_, _ = io.WriteString(w, clienttest.Accepted)
			})(r)
		})
		c := newClient(t, func(c *Config) { c.Fixed, c.Transport, c.Streaming = false, network, network }, "given")
		slow := 0
		calls := func() {
			for range 100 {
				start := time.Now()
				if _, err := c.Append(t.Context(), "a", clienttest.OneEvent()); err != nil {
					t.Fatal(err)
				}
				if time.Since(start) > silence/2 {
					slow++
				}
				time.Sleep(time.Second)
			}
		}
		calls()
		mu.Lock()
		if slow > 1 || took["given"] != 100 {
			t.Errorf("%d calls waited for the silent address, %v", slow, took)
		}
		mu.Unlock()
		silent.Store(false)
		calls()
		mu.Lock()
		defer mu.Unlock()
		if took["leader"] < 80 {
			t.Errorf("the leader works again, but the calls went to %v", took)
		}
	})
}

func TestClient_Discover(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		answers := clienttest.Direct(func(w http.ResponseWriter, r *http.Request) {
			if r.URL.Host == "silent" {
				<-r.Context().Done()
			}
			_, _ = io.WriteString(w, `{"log":"l","members":[]}`)
		})
		network := func(c *Config) {
			c.Transport = clienttest.RoundTripper(func(r *http.Request) (*http.Response, error) {
				if r.URL.Host == "dead" {
					return nil, errors.New("connection refused")
				}
				return answers(r)
			})
		}
		for _, test := range []struct {
			nodes []string
			takes time.Duration // a silent node must not delay the others
		}{{[]string{"dead", "node"}, 0}, {[]string{"silent", "node"}, discoverNext}} {
			start := time.Now()
			if s, err := newClient(t, network, test.nodes...).Discover(t.Context()); err != nil || s.Log != "l" || time.Since(start) != test.takes {
				t.Errorf("%v: got %+v, %v after %s", test.nodes, s, err, time.Since(start))
			}
		}
		start := time.Now()
		if _, err := newClient(t, network, "dead", "dead").Discover(t.Context()); !IsUnavailable(err) || time.Since(start) != 0 {
			t.Errorf("got %v after %s, want it unavailable at once", err, time.Since(start))
		}
	})
}

func TestNew_Config(t *testing.T) {
	for _, cfg := range []Config{
		{}, {Nodes: []string{"ftp://x"}}, {Nodes: []string{"http://x/path?query"}}, {Nodes: []string{"http://"}},
		{Nodes: []string{"x"}, AttemptTimeout: -1},
	} {
		if _, err := New(cfg); err == nil {
			t.Errorf("%+v: no error", cfg)
		}
	}
	c, err := New(Config{Nodes: []string{" 127.0.0.1:7070/ ", "https://n.example"}})
	if err != nil || c.nodes.seeds[0] != "http://127.0.0.1:7070" || c.nodes.seeds[1] != "https://n.example" {
		t.Errorf("got %v, %v", c, err)
	}
}

func TestClient_Administration(t *testing.T) {
	var got string
	node := clienttest.Serve(t, func(w http.ResponseWriter, r *http.Request) {
		b, _ := io.ReadAll(r.Body)
		got = fmt.Sprint(r.Method, " ", r.URL.EscapedPath(), " ", string(b))
	})
	c := newClient(t, nil, node)
	for want, call := range map[string]func() error{
		`POST /v1/cluster/transfer {"to":"n/2"}`: func() error { return c.Transfer(clienttest.Context(t), "n/2") },
		`POST /v1/cluster/transfer {}`:           func() error { return c.Transfer(clienttest.Context(t), "") },
		`DELETE /v1/cluster/members/n%2F2 `:      func() error { return c.Remove(clienttest.Context(t), "n/2") },
		`PUT /v1/cluster/size {"size":5}`:        func() error { return c.Resize(clienttest.Context(t), 5) },
		`POST /v1/cluster/upgrade {}`:            func() error { return c.Upgrade(clienttest.Context(t)) },
		`POST /v1/cluster/upgrade {"hold":true}`: func() error { return c.HoldUpgrade(clienttest.Context(t)) },
		`GET /readyz `:                           func() error { return c.Ready(clienttest.Context(t)) },
	} {
		if err := call(); err != nil || got != want {
			t.Errorf("got %s, %v; want %s", got, err, want)
		}
	}
}

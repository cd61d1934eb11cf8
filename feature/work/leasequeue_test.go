package work_test

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"cairn/client/api"
	"cairn/event"
	"cairn/feature/task"
	"cairn/feature/work"
	"cairn/feature/work/dispatch"
	"cairn/internal/testutil/eventually"
	"cairn/server/node/nodetest"
)

// team runs workers for the group orders on several nodes. Each worker acknowledges an event with an append, and retries on
// another node if its node stops.
type team struct {
	t     *testing.T
	nodes []atomic.Pointer[string] // the nodes' URLs
	ctx   context.Context
	all   sync.WaitGroup
}

// post tries the nodes, starting with the given one, until one responds. It returns "" once the workers are stopped.
func (m *team) post(node int, path, key, body string) (status int, answer string) {
	for m.ctx.Err() == nil {
		req, err := http.NewRequestWithContext(m.ctx, http.MethodPost, *m.nodes[node%len(m.nodes)].Load()+path, strings.NewReader(body))
		if err != nil {
			m.t.Error(err)
			return 0, ""
		}
		req.Header.Set("Content-Type", "application/json")
		req.Header.Set("Idempotency-Key", key)
		if resp, err := http.DefaultClient.Do(req); err == nil {
			b, err := io.ReadAll(resp.Body)
			resp.Body.Close()
			if err == nil && resp.StatusCode < 500 {
				return resp.StatusCode, string(b)
			}
		}
		node++
		time.Sleep(5 * time.Millisecond)
	}
	return 0, ""
}

func (m *team) work(worker int) {
	for n := 0; ; n++ {
		status, body := m.post(worker, "/v1/groups/orders/lease", fmt.Sprintf("%d-%d", worker, n), `{"max":3,"wait":"20s"}`)
		var l struct {
			Deliveries []struct {
				Event struct {
					Position uint64
					Stream   string
				}
				Fence uint64
			}
		}
		if body == "" {
			return
		}
		if err := json.Unmarshal([]byte(body), &l); err != nil || status != 200 {
			m.t.Errorf("%d %s: %v", status, body, err)
			return
		}
		for _, d := range l.Deliveries {
			answer := fmt.Sprintf(`{"events":[{"stream":"answer-%s","type":"Answered","data":%d}],"settles":[{"group":"orders","position":%d,"fence":%d}]}`,
				d.Event.Stream, d.Event.Position, d.Event.Position, d.Fence)
			if status, body := m.post(worker, "/v1/append", fmt.Sprintf("%d-%d-%d", worker, n, d.Event.Position), answer); body != "" && status >= 300 {
				m.t.Errorf("answer to %d: %d %s", d.Event.Position, status, body)
			}
		}
	}
}

// Twenty workers poll three nodes while the leader restarts. Every event is acknowledged once, in stream order.
func TestLeaseQueue_LeaderRestarts(t *testing.T) {
	t.Parallel()
	reserved := nodetest.OnReservedPort(t) // the workers keep connecting to the stopped node
	first := nodetest.Start(t, "n1", reserved)
	nodes := []*nodetest.Node{first, nodetest.Start(t, "n2", reserved, first.Gossip), nodetest.Start(t, "n3", reserved, first.Gossip)}
	eventually.True(t, "three voters", func() bool { return first.Voters() == 3 })
	for _, n := range nodes { // a follower forwards the request to the leader
		eventually.True(t, "the group", func() bool { return n.Ask(t, "PUT", "/v1/groups/orders", `{"match":{"category":"order"}}`, nil) < 300 })
	}
	ctx, cancel := context.WithCancel(t.Context())
	m := &team{t: t, ctx: ctx, nodes: make([]atomic.Pointer[string], len(nodes))}
	for i, n := range nodes {
		url := n.URL()
		m.nodes[i].Store(&url)
	}
	for worker := range 20 {
		m.all.Go(func() { m.work(worker) })
	}
	defer m.all.Wait()
	defer cancel()
	want := map[string][]string{}
	add := func(through *nodetest.Node, events int) {
		for i := range events {
			stream := fmt.Sprintf("order-%d", i%7)
			o := through.Propose(stream, "OrderPlaced", i)
			want["answer-"+stream] = append(want["answer-"+stream], fmt.Sprint(o.First))
		}
	}
	add(first, 20)
	leader := -1
	eventually.True(t, "a leader", func() bool {
		l, _ := first.Cluster().Leader()
		leader = slices.IndexFunc(nodes, func(n *nodetest.Node) bool { return n.Server() == l })
		return leader >= 0
	})
	others := slices.Delete(slices.Clone(nodes), leader, leader+1)
	nodes[leader].Stop()
	add(others[0], 20)
	nodes[leader].Start()
	url := nodes[leader].URL()
	m.nodes[leader].Store(&url)
	add(others[1], 20)
	var g api.Group
	eventually.True(t, "all to be settled", func() bool {
		return others[0].Ask(t, "GET", "/v1/groups/orders", "", &g) == 200 && g.UnderWay+g.Waiting == 0
	})
	got := map[string][]string{}
	for stream := range want {
		var page struct {
			Events []struct{ Data json.RawMessage }
		}
		others[0].Ask(t, "GET", "/v1/streams/"+stream+"/events?limit=1000", "", &page)
		for _, e := range page.Events {
			got[stream] = append(got[stream], string(bytes.TrimSpace(e.Data)))
		}
	}
	if !maps.EqualFunc(got, want, slices.Equal[[]string]) {
		t.Errorf("answered %v, want %v", got, want)
	}
}

// After a restore, no events are delivered until an operator resumes work.
func TestLeaseQueue_HeldAfterRestore(t *testing.T) {
	t.Parallel()
	old := nodetest.Start(t, "n1", nil)
	eventually.True(t, "the group", func() bool { return old.Ask(t, "PUT", "/v1/groups/orders", `{}`, nil) < 300 })
	old.Propose("order-1", "OrderPlaced", 1)
	dir, _ := old.Save()
	old.Stop()
	w, _ := nodetest.Restore(t, "r1", dir)
	var l struct{ Deliveries []json.RawMessage }
	held := func(want bool) {
		t.Helper()
		var status api.Cluster
		var groups api.Groups
		if w.Ask(t, "GET", "/v1/cluster", "", &status) != 200 || w.Ask(t, "GET", "/v1/groups", "", &groups) != 200 ||
			status.Held != want || groups.Held != want || len(groups.Groups) != 1 || groups.Groups[0].Held != want || groups.Groups[0].Waiting != 1 {
			t.Errorf("want held %v: %+v, %+v", want, status, groups)
		}
	}
	held(true)
	if status := w.Ask(t, "POST", "/v1/groups/orders/lease", `{"wait":"100ms"}`, &l); status != 200 || len(l.Deliveries) != 0 {
		t.Errorf("status %d, %s", status, l.Deliveries)
	}
	waits := make(chan int)
	go func() { waits <- w.Ask(t, "POST", "/v1/groups/orders/lease", `{"wait":"1m"}`, &l) }()
	if status := w.Ask(t, "POST", "/v1/cluster/resume", `{}`, nil); status != 204 {
		t.Errorf("resume: %d", status)
	}
	if status := <-waits; status != 200 || len(l.Deliveries) != 1 {
		t.Errorf("after resume: %d, %s", status, l.Deliveries)
	}
	w.Stop()
	w.Start()
	eventually.True(t, "it to be ready", func() bool { return w.Ask(t, "GET", "/readyz", "", nil) == 200 })
	if w.Machine().Groups().StoppedByRestore() {
		t.Error("held again after a start")
	}
}

// A waiting worker receives events as soon as a timed pause expires.
func TestLeaseQueue_PauseEnds(t *testing.T) {
	t.Parallel()
	w := nodetest.Start(t, "n1", nil)
	eventually.True(t, "the group", func() bool { return w.Ask(t, "PUT", "/v1/groups/orders", `{}`, nil) < 300 })
	pause := event.GroupPaused{Name: "orders", Paused: true, For: int64(2 * time.Second)}
	c, err := event.SystemCommand(event.StreamGroups, event.TypeGroupPaused, pause)
	if err != nil {
		t.Fatal(err)
	}
	paused, err := w.Cluster().ProposeSystem(t.Context(), c)
	if err != nil || !paused.OK() {
		t.Fatalf("%+v, %v", paused, err)
	}
	w.Propose("order-1", "OrderPlaced", 1)
	l, err := w.Parts().Leases.Lease(t.Context(), "orders", dispatch.Request{Max: 1, Run: 1}, eventually.Limit)
	if end := paused.Time + pause.For; err != nil || l == nil || l.Time < end {
		t.Errorf("got %+v, %v, want a lease at the log time %d or later", l, err, end)
	}
}

// Waiting workers cause no searches while the log is idle.
func TestLeaseQueue_IdleWaits(t *testing.T) {
	t.Parallel()
	w := nodetest.Start(t, "n1", nil)
	const groups = 50
	for i := range groups {
		eventually.True(t, "a group", func() bool {
			return w.Ask(t, "PUT", fmt.Sprintf("/v1/groups/g%d", i), `{"match":{"category":"order"}}`, nil) < 300
		})
	}
	ctx, cancel := context.WithCancel(t.Context())
	var all sync.WaitGroup
	defer all.Wait()
	defer cancel()
	for i := range groups {
		all.Go(func() {
			if l, err := w.Parts().Leases.Lease(ctx, fmt.Sprintf("g%d", i), dispatch.Request{Max: 1, Run: 1}, time.Hour); l != nil || err != nil {
				t.Errorf("%+v, %v", l, err)
			}
		})
	}
	waiting := func() (n int) {
		for _, name := range w.Parts().Leases.Waiting() {
			if w.Machine().Idle(w.Machine().Groups().Find(name)).At > 0 {
				n++
			}
		}
		return n
	}
	eventually.True(t, "all to wait", func() bool { return waiting() == groups })
	eventually.True(t, "a second in which it looks once at most", func() bool { // each search postpones the next one further
		looks := w.Parts().Leases.Steps()
		time.Sleep(time.Second)
		return w.Parts().Leases.Steps()-looks <= 1
	})
}

// Pending lease requests return as soon as their group is deleted.
func TestLeaseQueue_GroupDeleted(t *testing.T) {
	t.Parallel()
	w := nodetest.Start(t, "n1", nil)
	eventually.True(t, "the group", func() bool { return w.Ask(t, "PUT", "/v1/groups/orders", `{}`, nil) < 300 })
	began, ended := time.Now(), make(chan int)
	go func() { ended <- w.Ask(t, "POST", "/v1/groups/orders/lease", `{"wait":"1m"}`, nil) }()
	eventually.True(t, "a worker to wait", func() bool { return slices.Contains(w.Parts().Leases.Waiting(), "orders") })
	if status := w.Ask(t, "DELETE", "/v1/groups/orders", "", nil); status != 204 {
		t.Fatalf("delete: %d", status)
	}
	if status := <-ended; status != 200 || time.Since(began) > time.Minute {
		t.Errorf("after %v: %d", time.Since(began), status)
	}
	if status := w.Ask(t, "POST", "/v1/groups/orders/lease", `{"wait":"1m"}`, nil); status != 404 {
		t.Errorf("asked again: %d", status)
	}
}

// lostLeader is a cluster whose leader breaks every connection.
type lostLeader struct {
	work.Cluster
	called func()
}

func (lostLeader) Leader() (id, httpURL string) { return "lost", "" }

func (l lostLeader) AskServer(context.Context, string, string, []byte) ([]byte, error) {
	l.called()
	return nil, io.ErrUnexpectedEOF
}

// The API responds to an expired deadline with status 503, but to a bare network error with 500.
func TestLeaseQueue_UnreachableLeaderIsTimeout(t *testing.T) {
	t.Parallel()
	w := nodetest.Start(t, "n1", nil)
	// The group must exist, because the queue otherwise completes the request as it does after a deletion, without an error.
	eventually.True(t, "the group", func() bool { return w.Ask(t, "PUT", "/v1/groups/orders", `{}`, nil) < 300 })
	ctx, cancel := context.WithCancelCause(t.Context())
	defer cancel(nil)
	cluster := lostLeader{Cluster: w.Cluster(), called: func() { cancel(context.DeadlineExceeded) }}
	q := work.StartLeaseQueue(task.NewRunner(slog.New(slog.DiscardHandler)), w.Machine(), cluster, nil, w.Server())
	defer q.Close()

	_, err := q.Lease(ctx, "orders", dispatch.Request{Max: 1, Run: 1}, 0)
	if !errors.Is(err, context.DeadlineExceeded) || !errors.Is(err, io.ErrUnexpectedEOF) {
		t.Errorf("Lease returned %v, want both the deadline and the network error", err)
	}
}

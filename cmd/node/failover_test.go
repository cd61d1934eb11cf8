package main

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"cairn/internal/testutil/eventually"
	"cairn/internal/testutil/sample"
)

// appendOnce appends one event with an id and reports whether it is in the log.
func (p *process) appendOnce(stream, id string, limit time.Duration) (answer, bool) {
	ctx, cancel := context.WithTimeout(context.Background(), limit)
	defer cancel()
	a, err := p.request(ctx, http.MethodPost, "/v1/streams/"+stream+"/events", fmt.Sprintf(`{"type":"Tick","id":%q,"data":{}}`, id))
	if err != nil {
		return answer{}, false
	}
	return a, a.status == http.StatusCreated || a.status == http.StatusOK
}

// appendUntil repeats one append on the nodes in turn until it is in the log,
// and returns how long that took.
func appendUntil(t *testing.T, nodes []*process, stream, id string) time.Duration {
	t.Helper()
	begin := time.Now()
	last := answer{}
	i := 0
	eventually.TrueOr(t, func() bool {
		a, ok := nodes[i%len(nodes)].appendOnce(stream, id, max(time.Second, time.Since(begin)/4)) // a busy machine may need longer
		last, i = a, i+1
		return ok
	}, func() string { return fmt.Sprintf("no append succeeds: %s", last) })
	return time.Since(begin)
}

// others returns the running nodes except p.
func (c *group) others(p *process) []*process {
	return slices.DeleteFunc(slices.Clone(c.nodes), func(o *process) bool { return o == p || !o.running() })
}

// Appends resume after the leader is killed. The delay depends on the machine, so it is only logged; TestFailover_KilledLeader in
// package cluster checks it in virtual time.
func TestProcess_Failover(t *testing.T) {
	sample.Long(t)
	t.Parallel()
	rounds := sample.Size(3, 10)
	c := newCluster(t, 3)
	c.up()
	var took []time.Duration
	for i := range rounds {
		leader := c.leader()
		appendUntil(t, c.nodes, "failover", fmt.Sprintf("before-%d", i))
		leader.kill()
		took = append(took, appendUntil(t, c.others(leader), "failover", fmt.Sprintf("after-%d", i)))
		leader.start()
		leader.waitReady()
	}
	slices.Sort(took)
	t.Logf("SIGKILL of the leader to the next append: median %s, all %s", took[len(took)/2], took)
}

// A leader transfers leadership before it shuts down, so appends continue. TestClose_HandsOver in package cluster checks the
// length of the gap.
func TestProcess_StopHandsOver(t *testing.T) {
	sample.Long(t)
	t.Parallel()
	rounds := sample.Size(2, 5)
	c := newCluster(t, 3)
	c.up()
	var gaps []time.Duration
	handed := 0
	for i := range rounds {
		leader := c.leader()
		nodes := c.others(leader)
		longest := time.Duration(0)
		done := make(chan struct{})
		go func() {
			defer close(done)
			sleep(t.Context(), 200*time.Millisecond)
			leader.stop()
		}()
		for k, stopped := 0, false; !stopped; k++ {
			select {
			case <-done:
				stopped = true
			default:
			}
			longest = max(longest, appendUntil(t, nodes[k%2:k%2+1], "handover", fmt.Sprintf("gap-%d-%d", i, k)))
		}
		gaps = append(gaps, longest)
		if strings.Contains(leader.out(), `reason="it transferred leadership"`) {
			handed++
		}
		leader.start()
		leader.waitReady()
	}
	slices.Sort(gaps)
	t.Logf("longest gap of a stop: median %s, all %s", gaps[len(gaps)/2], gaps)
	if handed != rounds {
		t.Errorf("%d of %d leaders that were stopped handed leadership over, want all", handed, rounds)
	}
}

// A leader that is paused and resumed must not serve stale reads. It logs why it lost leadership.
func TestProcess_PausedLeader(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 3)
	c.up()
	leader := c.leader()
	appendUntil(t, c.nodes, "pause", "before")
	pause(leader)
	appendUntil(t, c.others(leader), "pause", "during")
	resume(leader)
	// The node may still consider itself the leader, but a linearizable read must include the new event.
	var a answer
	eventually.TrueOr(t, func() bool {
		var err error
		a, err = leader.get("/v1/streams/pause/events")
		return err == nil && a.status == http.StatusOK
	}, func() string { return "no read: " + a.String() })
	if v := a.header.Get("ETag"); v != `"2"` && !containsVersion(a, 2) {
		t.Errorf("the woken leader answers from the past: %s", a)
	}
	leader.waitLine(`reason="its process did not run for at least `)
}

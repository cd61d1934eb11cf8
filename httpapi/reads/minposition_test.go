package reads_test

import (
	"testing"
	"testing/synctest"
	"time"

	"cairn/cluster"
	"cairn/event"
	"cairn/httpapi/apitest"
)

// A line cannot say whether it is a session read, so the client must repeat a read that would wait long.
func TestReadLines_RedirectsLongWait(t *testing.T) {
	ts := apitest.Serve(t, apitest.Filled(9))
	c := openReads(ts, t, ts.HTTP2, "")
	if a := c.ask("/v1/streams/a-1/events?consistency=local&timeout=1m&min_position=11"); a.Status != 303 {
		t.Errorf("status = %d, want 303", a.Status)
	}
}

// The log ends at position 10. Each case reads in virtual time, and something may happen after three seconds.
func TestRead_WaitsForPosition(t *testing.T) {
	const (
		session = "Cairn-Session: true"
		brief   = 500 * time.Millisecond
		later   = 3 * time.Second
	)
	healthy := func(*apitest.Node) {}
	slow := func(n *apitest.Node) { n.SetLimit(5) }
	behind := func(n *apitest.Node) {
		n.SetLimit(5)
		n.Set(func() { n.Behind = time.Minute })
	}
	starting := func(n *apitest.Node) {
		behind(n)
		n.Set(func() { n.NotYet = cluster.ErrTimeout })
	}
	leaderless := func(n *apitest.Node) { n.Set(func() { n.Indexed = cluster.ErrNoLeader }) }
	catchUp := func(n *apitest.Node) { n.SetLimit(0) }
	write := func(n *apitest.Node) { n.AddEvents(event.Event{Stream: "a", Type: "T"}) }

	for _, c := range []struct {
		name, query string
		headers     []string
		begin, then func(*apitest.Node)
		status      int
		body        string
		takes       time.Duration
	}{
		{"behind", "min_position=10", nil, behind, catchUp, 200, `"head":10`, later},
		{"behind since its start", "min_position=10", []string{session}, starting, catchUp, 503, "is behind other nodes", brief},
		{"behind, but far enough", "min_position=5", []string{session}, behind, catchUp, 200, `"head":5`, 0},
		{"behind, with a timeout", "min_position=10&timeout=1m", nil, behind, catchUp, 200, `"head":10`, later},
		{"behind, until the timeout", "min_position=10&timeout=2s", nil, behind, catchUp, 503, "within 2s: it is behind other nodes", 2 * time.Second},
		{"behind, in a session", "min_position=10&timeout=1m", []string{session}, behind, catchUp, 503, "is behind other nodes: it is at position 5", brief},
		{"slow", "min_position=10", nil, slow, catchUp, 200, `"head":10`, later},
		{"slow, in a session", "min_position=10", []string{session}, slow, catchUp, 503, "is slow", brief + time.Second},
		{"about to be written", "min_position=11", nil, healthy, write, 200, `"head":11`, later},
		{"never written", "min_position=12", nil, healthy, write, 503, "min_position 12 does not exist yet", 5 * time.Second},
		{"lost, in a session", "min_position=11", []string{session}, healthy, write, 409, `"last_position":10`, brief},
		{"lost, with a short timeout", "min_position=11&timeout=400ms", []string{session}, healthy, write, 409, `"last_position":10`, 200 * time.Millisecond},
		{"never written, with a short timeout", "min_position=11&timeout=400ms", nil, healthy, write, 503, "does not exist yet", 400 * time.Millisecond},
		{"unconfirmed, in a session", "min_position=11", []string{session}, leaderless, write, 503, "cannot reach the leader", brief},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				store := apitest.Filled(9)
				c.begin(store)
				ts := apitest.ServeInBubble(t, store)
				defer time.AfterFunc(later, func() { c.then(store) }).Stop()
				begun := time.Now()
				ts.Get("/v1/events?consistency=local&"+c.query, c.headers...).Check(t, c.status, c.body)
				if took := time.Since(begun); took != c.takes {
					t.Errorf("the read took %s, want %s", took, c.takes)
				}
			})
		})
	}
}

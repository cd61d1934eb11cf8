package processes_test

import (
	"context"
	"fmt"
	"sync/atomic"
	"testing"

	"cairn/event"
	"cairn/httpapi"
	"cairn/httpapi/apitest"
)

// counted counts the calls that cost a real node a round trip to a quorum. Leases bypass it.
type counted struct {
	*apitest.Node
	rounds atomic.Int64
}

func (n *counted) ReadIndex(ctx context.Context) error {
	n.rounds.Add(1)
	return n.Node.ReadIndex(ctx)
}

func (n *counted) Propose(ctx context.Context, a *event.Append) (event.Outcome, error) {
	n.rounds.Add(1)
	return n.Node.Propose(ctx, a)
}

func (n *counted) ProposeSystem(ctx context.Context, c event.Command) (event.Outcome, error) {
	n.rounds.Add(1)
	return n.Node.ProposeSystem(ctx, c)
}

const timedWait = `"waits":{"for":["Paid"],"limit":"1h"}`

func TestReport_RoundTrips(t *testing.T) {
	for version, withTimer := range map[uint32]int64{event.ClusterVersionTimeouts - 1: 2, event.ClusterVersionTimeouts: 1} {
		n := &counted{Node: apitest.NewNodeAt(version)}
		s := shop{apitest.Serve(t, n.Node, func(o *httpapi.Options) { o.Cluster = n }), t}
		s.put(fulfil, definition).Check(t, 204)
		costs := func(want int64, r *run, what, reply string) {
			t.Helper()
			n.rounds.Store(0)
			r.report(what).Check(t, 200, reply)
			if got := n.rounds.Load(); got != want {
				t.Errorf("version %d, %s: got %d round trips, want %d", version, what, got, want)
			}
		}
		s.add("Placed", 1)
		r := s.lease()
		costs(0, r, `"opens":true`, "begun")
		costs(withTimer, r, timedWait, "settled")
		s.Get("/v1/timers").Check(t, 200, "fulfil.Woken")

		s.add("Paid", 1)
		r = s.lease()
		costs(0, r, `"opens":true`, "begun")
		costs(withTimer, r, timedWait, `"type":"Paid"`)
		s.Get("/v1/timers").Check(t, 200, `"timers":[]`)
		costs(1, r, fmt.Sprintf(`"at":%d,"did":{"type":"Shipped"}`, r.last), `"ahead":true`)
		costs(1, r, fmt.Sprintf(`"at":%d,"ends":{}`, r.last), "settled")
	}
}

// Workers from before release 0.4 set the timer of a wait in a request of its own.
func TestReport_TimerSetSimultaneously(t *testing.T) {
	s := serveShop(t)
	s.add("Placed", 1)
	r := s.lease()
	setFirst := func(ctx context.Context, a *event.Append) error {
		s.Store.Set(func() { s.Store.Hook = nil })
		_, attached := a.SplitTimers()
		c, err := event.DecodeCommand(attached)
		if err == nil {
			_, err = s.Store.ProposeSystem(ctx, c)
		}
		return err
	}
	s.Store.Set(func() { s.Store.Hook = setFirst })
	r.report(timedWait).Check(t, 200, `"how":"retry"`)
	r.report(timedWait).Check(t, 200, `"how":"settled"`)
}

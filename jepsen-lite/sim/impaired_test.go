package sim

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"cairn/client"
	"cairn/event"
	"cairn/jepsen-lite/history"
)

// TestImpairedNode checks that a follower with a slow disk turns away clients, but not its own background tasks. Those cannot
// use another node, and an erasure waits for them.
func TestImpairedNode(t *testing.T) {
	place := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		e := newErasureRun(1, place)
		for _, h := range e.hosts {
			h.start(0)
		}
		defer e.stopAll(&history.History{})
		if err := e.awaitReady(formTime); err != nil {
			t.Fatalf("the cluster did not form: %v", err)
		}
		slow := e.hosts[0]
		if e.leader().host == slow {
			slow = e.hosts[1]
		}
		slow.stall.Store(int64(1500 * time.Millisecond))
		defer slow.stall.Store(0)
		r := slow.current()
		for begun := time.Now(); !isSlowDisk(r.node.Established()); time.Sleep(time.Second) { // the time is virtual
			if time.Since(begun) > time.Minute {
				t.Fatalf("the node reports %v after a minute, want a slow disk", r.node.Established())
			}
		}

		named := func(id string) event.Append {
			return event.Append{Events: []event.Event{{Stream: "person-1", Type: "Named", ID: id, Data: []byte("{}")}}}
		}
		for name, request := range map[string]func(context.Context, *client.Client) error{
			"read": func(ctx context.Context, c *client.Client) error {
				_, err := c.ReadStream(ctx, "person-1", client.ReadOptions{})
				return err
			},
			"append": func(ctx context.Context, c *client.Client) error {
				_, err := c.AppendMany(ctx, named("client"))
				return err
			},
			"timer": func(ctx context.Context, c *client.Client) error {
				_, err := c.AppendIn(ctx, time.Hour, named("")) // an event ID would require a read barrier first
				return err
			},
			"streaming append": func(ctx context.Context, c *client.Client) (failure error) {
				lines := []event.Append{named("a"), named("b"), named("c")} // several, so that the node proposes a batch
				for outcome, err := range c.AppendStream(ctx, slices.Values(lines), client.PipelineOptions{}) {
					failure = errors.Join(failure, err, outcome.Err)
				}
				return failure
			},
		} {
			// A deadline would interrupt the last attempt, and make the outcome unknown.
			err := r.ask(3*time.Second, func(_ context.Context, c *client.Client) error { return request(t.Context(), c) })
			if !isSlowDisk(err) {
				t.Errorf("a client's %s returned %v, want a rejection because of the slow disk", name, err)
			}
		}

		if _, err := r.node.Cluster().Propose(t.Context(), new(named("task"))); err != nil {
			t.Errorf("a background task's proposal returned %v, want success", err)
		}
		if err := r.node.Cluster().ReadIndex(t.Context()); err != nil {
			t.Errorf("a background task's read barrier returned %v, want success", err)
		}
		if err := r.node.Established(); !isSlowDisk(err) {
			t.Errorf("the node reports %v at the end, want a slow disk throughout", err)
		}
	})
}

func isSlowDisk(err error) bool {
	return err != nil && strings.Contains(err.Error(), "slow or hung disk")
}

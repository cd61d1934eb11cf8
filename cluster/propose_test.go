package cluster

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"cairn/cluster/wire"
	"cairn/event"
)

// The leader checks append conditions against its applied state before it proposes, also for forwarded appends. The command
// records the position up to which it checked.
func TestPropose_Precheck(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newMemCluster(t, 3, nil)
		defer c.closeAll()
		l := c.leader()
		broken := errors.New("segment is damaged")
		for i := range c.machines {
			c.machines[i].precheck = func(a *event.Append) (uint64, *event.Outcome, error) {
				if i != l {
					t.Errorf("%s checks, which does not lead", nodeID(i))
				}
				switch a.Events[0].ID {
				case "refused":
					return 0, &event.Outcome{Code: event.ConditionFailed, Conflict: &event.Conflict{Position: 7}}, nil
				case "outrun":
					return 0, &event.Outcome{Code: event.ConditionFailed, Conflict: &event.Conflict{Kind: event.StreamAtVersion, Actual: 3}}, nil
				case "broken":
					return 0, nil, broken
				case "long":
					time.Sleep(time.Second)
					return 0, nil, context.DeadlineExceeded
				}
				return 1234, nil, nil
			}
		}
		for i, n := range c.nodes {
			out, err := n.Propose(context.Background(), one("refused"))
			if err != nil || out.Code != event.ConditionFailed || out.Conflict.Position != 7 {
				t.Errorf("refused through %s: %+v, %v", nodeID(i), out, err)
			}
			// A rejection through a follower includes the position up to which the caller must read to see the conflicting event.
			out, err = n.Propose(context.Background(), one("outrun"))
			if _, at := c.machines[l].Applied(); err != nil || i != l && out.Conflict.Position != at {
				t.Errorf("outrun through %s: %+v, %v, want position %d", nodeID(i), out.Conflict, err, at)
			}
			_, err = n.Propose(context.Background(), one("broken"))
			if peer := (*wire.PeerError)(nil); !errors.Is(err, broken) && !errors.As(err, &peer) {
				t.Errorf("broken through %s: %v", nodeID(i), err)
			}
			if unknown := (*wire.UnknownError)(nil); errors.As(err, &unknown) {
				t.Errorf("broken through %s: the outcome is known: %v", nodeID(i), err)
			}
			c.propose(i, "good")
		}
		// If the context ends first, the caller knows that nothing was written.
		short, cancel := context.WithTimeout(context.Background(), 100*time.Millisecond)
		defer cancel()
		if _, err := c.nodes[l].Propose(short, one("long")); !errors.Is(err, wire.ErrTimeout) {
			t.Errorf("when the conditions took too long: %v", err)
		}
		if got := c.machines[l].verified; !slices.Equal(got, []uint64{1234, 1234, 1234}) {
			t.Errorf("verified to %v", got)
		}
	})
}

// Without free disk space the leader proposes nothing, whichever node got the append, except for
// what frees space. Once there is space again, it accepts appends by itself.
func TestPropose_DiskFull(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newMemCluster(t, 3, nil)
		defer c.closeAll()
		deletion, err := event.SystemCommand(event.StreamProjections, event.TypeProjectionDeleted, event.ProjectionDeleted{Name: "p"})
		if err != nil {
			t.Fatal(err)
		}
		definition, err := event.SystemCommand(event.StreamProjections, event.TypeProjectionDefined, struct{}{})
		if err != nil {
			t.Fatal(err)
		}
		c.book.full.Store(&wire.DiskFullError{Detail: "node-1 has no room"})
		last := c.nodes[c.leader()].raft.LastIndex()
		for i, n := range c.nodes {
			var full *wire.DiskFullError
			if _, err := n.Propose(t.Context(), one("a")); !errors.As(err, &full) || full.Detail != "node-1 has no room" {
				t.Errorf("through %s: %v", nodeID(i), err)
			}
			if _, err := n.ProposeSystem(t.Context(), definition); !errors.As(err, &full) {
				t.Errorf("a definition through %s: %v", nodeID(i), err)
			}
		}
		if now := c.nodes[c.leader()].raft.LastIndex(); now != last {
			t.Errorf("Raft's log has grown from %d to %d", last, now)
		}
		for i, n := range c.nodes {
			if _, err := n.ProposeSystem(t.Context(), deletion); err != nil {
				t.Errorf("a deletion through %s: %v", nodeID(i), err)
			}
		}
		c.book.full.Store(nil)
		for i := range c.nodes {
			c.propose(i, nodeID(i))
		}
	})
}

// The first release knows only five forwarding errors, so a full disk is sent as "overloaded".
func TestForward_DiskFullToOldNodes(t *testing.T) {
	if got := statusOf(&wire.DiskFullError{}); got != forwardOverloaded {
		t.Errorf("status %d, which they may take for an unknown outcome", got)
	}
	if err := forwardOverloaded.err("overloaded"); !errors.Is(err, wire.ErrOverloaded) {
		t.Errorf("an overloaded leader: %v", err)
	}
}

// A node catches up and checks again before it rejects an append for a schema violation.
func TestPropose_Check(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newMemCluster(t, 3, nil)
		defer c.closeAll()
		for i, n := range c.nodes {
			asked := 0
			c.machines[i].check = func(a *event.Append) (*event.Outcome, error) {
				asked++
				if a.Events[0].ID == "behind" && asked > 1 {
					return nil, nil
				}
				return &event.Outcome{Code: event.SchemaViolation, Violation: &event.Violation{Type: "T"}}, nil
			}
			if out, err := n.Propose(context.Background(), one("behind")); err != nil || !out.OK() || asked != 2 {
				t.Errorf("%s, which is behind: %+v, %v, asked %d times", nodeID(i), out, err, asked)
			}
			if out, err := n.Propose(context.Background(), one("bad")); err != nil || out.Code != event.SchemaViolation {
				t.Errorf("%s: %+v, %v", nodeID(i), out, err)
			}
			c.machines[i].check = nil
		}
		// A node that is cut off can't know which schemas are current.
		alone := 1 - min(c.leader(), 1)
		c.machines[alone].check = func(*event.Append) (*event.Outcome, error) {
			return &event.Outcome{Code: event.SchemaViolation, Violation: &event.Violation{Type: "T"}}, nil
		}
		for i := range c.nodes {
			if i != alone {
				c.stop(i)
			}
		}
		ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
		defer cancel()
		if out, err := c.nodes[alone].Propose(ctx, one("alone")); err == nil {
			t.Errorf("a node that is alone refuses by its schemas: %+v", out)
		} else if unknown := (*wire.UnknownError)(nil); errors.As(err, &unknown) {
			t.Errorf("a node that is alone: the outcome is known: %v", err)
		}
	})
}

// Appends that are proposed together are decided in order, each one separately.
func TestProposeAll_KeepsOrder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newMemCluster(t, 3, nil)
		defer c.closeAll()
		l := c.leader()
		var want []string
		for i, n := range c.nodes {
			var appends []*event.Append
			for k := range 50 {
				appends = append(appends, bigAppend(fmt.Sprintf("%d-%d", i, k), 20<<10)) // large enough to need two Raft entries in total
			}
			appends[7].Events[0].ID = "refused"
			c.machines[l].precheck = func(a *event.Append) (uint64, *event.Outcome, error) {
				if a.Events[0].ID == "refused" {
					return 0, &event.Outcome{Code: event.Refused}, nil
				}
				return 0, nil, nil
			}
			outcomes, err := n.ProposeAll(context.Background(), appends, event.KindAppend)
			if err != nil {
				t.Fatalf("through %s: %v", nodeID(i), err)
			}
			for k, o := range outcomes {
				if o.OK() == (k == 7) {
					t.Errorf("append %d through %s: %+v", k, nodeID(i), o)
				}
				if k != 7 {
					want = append(want, appends[k].Events[0].ID)
				}
			}
		}
		if got := c.machines[l].events(); !slices.Equal(got, want) {
			t.Errorf("the log has %v", got)
		}
	})
}

// If an append depends on the one before it and the leader refuses that one, it is not proposed
// either, whichever node they came through.
func TestProposeAll_Dependent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newMemCluster(t, 3, nil)
		defer c.closeAll()
		l := c.leader()
		c.machines[l].precheck = func(a *event.Append) (uint64, *event.Outcome, error) {
			switch a.Events[0].ID {
			case "refused":
				return 0, &event.Outcome{Code: event.IDReused}, nil
			case "broken":
				return 0, nil, errors.New("unreadable")
			}
			return 0, nil, nil
		}
		before := len(c.machines[l].events())
		for i, n := range c.nodes {
			ids := []string{fmt.Sprint("a", i), "refused", fmt.Sprint("b", i), fmt.Sprint("c", i)}
			var appends []*event.Append
			for _, id := range ids {
				appends = append(appends, one(id))
			}
			for link, want := range map[event.CommandKind][]event.OutcomeCode{
				event.KindDependent: {event.Accepted, event.IDReused, event.NotAttempted, event.NotAttempted},
				event.KindFollowing: {event.Accepted, event.IDReused, event.Accepted, event.Accepted},
			} {
				var got []event.OutcomeCode
				outcomes, err := n.ProposeAll(context.Background(), appends, link)
				if err != nil {
					t.Error(err)
				}
				for _, o := range outcomes {
					got = append(got, o.Code)
				}
				if !slices.Equal(got, want) {
					t.Errorf("through %s, kind %d: %v, want %v", nodeID(i), link, got, want)
				}
			}
			appends[1] = one("broken")
			events := len(c.machines[l].events())
			outcomes, err := n.ProposeAll(context.Background(), appends, event.KindFollowing)
			unknown := (*wire.UnknownError)(nil)
			if wrote := len(c.machines[l].events()) - events; err == nil || wrote > 1 || wrote > 0 && !errors.As(err, &unknown) {
				t.Errorf("through %s: %d events, although the second append failed: %+v, %v", nodeID(i), wrote, outcomes, err)
			}
		}
		if got := len(c.machines[l].events()) - before; got < 3*4 {
			t.Errorf("%d events", got)
		}
	})
}

// If one of several appends can't be checked, none is written, and the error says so. Regression
// test: the refused append used to keep its own outcome, so that it looked as if some had been
// written.
func TestProposeAll_NothingWritten(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newMemCluster(t, 1, nil)
		defer c.closeAll()
		broken := errors.New("unreadable")
		c.machines[0].precheck = func(a *event.Append) (uint64, *event.Outcome, error) {
			switch a.Events[0].ID {
			case "refused":
				return 0, &event.Outcome{Code: event.IDReused}, nil
			case "broken":
				return 0, nil, broken
			}
			return 0, nil, nil
		}
		for _, ids := range [][]string{{"refused", "good", "broken"}, {"good", "refused", "good", "broken", "good"}} {
			var appends []*event.Append
			for _, id := range ids {
				appends = append(appends, one(id))
			}
			r := &request{appends: appends, commands: make([][]byte, len(appends)), link: event.KindAppend}
			for i, got := range c.nodes[0].propose(t.Context(), r) {
				if !errors.Is(got.err, broken) {
					t.Errorf("%v: append %d: %+v", ids, i, got)
				}
			}
			if _, err := c.nodes[0].ProposeAll(t.Context(), appends, event.KindAppend); !errors.Is(err, broken) || isUnknown(err) {
				t.Errorf("%v: %v", ids, err)
			}
		}
		if got := c.machines[0].events(); len(got) != 0 {
			t.Errorf("the log has %v", got)
		}
	})
}

// Appends that were proposed together return one error. It says "not written" only if that is
// certain for all of them.
func TestJoinResults(t *testing.T) {
	accepted, refused := result{outcome: event.Outcome{Code: event.Accepted}}, result{outcome: event.Outcome{Code: event.Refused}}
	unknown, timeout := result{err: &wire.UnknownError{Cause: context.Canceled}}, result{err: wire.ErrTimeout}
	for name, tt := range map[string]struct {
		results         []result
		failed, unknown bool
	}{
		"decided":                  {[]result{accepted, refused}, false, false},
		"refused, not sent":        {[]result{refused, timeout}, true, false},
		"accepted, not sent":       {[]result{accepted, timeout}, true, true},
		"sent, not sent":           {[]result{unknown, timeout}, true, true},
		"not sent, sent":           {[]result{timeout, unknown}, true, true},
		"accepted, sent, not sent": {[]result{accepted, unknown, timeout}, true, true},
	} {
		outcomes, err := joinResults(tt.results)
		if (err != nil) != tt.failed || isUnknown(err) != tt.unknown || err == nil && len(outcomes) != len(tt.results) {
			t.Errorf("%s: %v, %v", name, outcomes, err)
		}
	}
}

// An append that can't be written in time leaves the queue and is not written later.
func TestPropose_TimesOutInQueue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newMemCluster(t, 3, withPatientLeader)
		defer c.closeAll()
		l := c.leader()
		n, m := c.nodes[l], c.machines[l]
		hold := make(chan struct{})
		m.mu.Lock()
		m.hold = hold
		m.mu.Unlock()
		var running sync.WaitGroup
		running.Go(func() { // without a distance, only this entry may be in flight
			if _, err := n.Propose(context.Background(), one("first")); err != nil {
				t.Error(err)
			}
		})
		synctest.Wait()
		ctx, cancel := context.WithTimeout(context.Background(), time.Second)
		defer cancel()
		_, err := n.Propose(ctx, one("late"))
		if unknown := (*wire.UnknownError)(nil); !errors.Is(err, wire.ErrTimeout) || errors.As(err, &unknown) {
			t.Errorf("an append that waited in the queue: %v", err)
		}
		m.mu.Lock()
		m.hold = nil
		m.mu.Unlock()
		close(hold)
		running.Wait()
		c.propose(l, "next")
		if got := m.events(); slices.Contains(got, "late") || len(got) != 2 {
			t.Errorf("the log has %v", got)
		}
	})
}

func TestReady(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newMemCluster(t, 3, nil)
		defer c.closeAll()
		l := c.leader()
		back := (l + 1) % 3
		c.stop(back)
		for i := range 10 {
			c.propose(l, fmt.Sprint(i))
		}
		c.machines[back] = newMachine()
		c.machines[back].hold = make(chan struct{})
		c.start(back)
		time.Sleep(time.Second)
		if err := c.nodes[back].Ready(); !errors.Is(err, errStarting) {
			t.Errorf("ready before it has applied what was committed when it started: %v", err)
		}
		hold := c.machines[back].hold
		c.machines[back].mu.Lock()
		c.machines[back].hold = nil
		c.machines[back].mu.Unlock()
		close(hold)
		time.Sleep(time.Second)
		if err := c.nodes[back].Ready(); err != nil {
			t.Errorf("not ready: %v", err)
		}
		if got := len(c.machines[back].events()); got != 10 {
			t.Errorf("ready with %d events", got)
		}
		if id, url := c.nodes[back].Leader(); id != nodeID(l) || url != "http://"+nodeID(l) {
			t.Errorf("the leader is %s at %s, want %s", id, url, nodeID(l))
		}
	})
}

func TestMetrics_Registered(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := prometheus.NewRegistry()
		c := newMemCluster(t, 1, func(_ int, cfg *Config) { cfg.Registerer = r })
		c.propose(0, "x")
		families, err := r.Gather()
		if err != nil {
			t.Fatal(err)
		}
		values := map[string]float64{}
		for _, f := range families {
			m := f.GetMetric()[0]
			values[f.GetName()] = m.GetCounter().GetValue() + m.GetGauge().GetValue() + float64(m.GetHistogram().GetSampleCount())
		}
		for _, name := range []string{
			"cairn_proposed_entries_total", "cairn_commit_seconds", "cairn_raft_log_write_seconds", "cairn_leader",
			"cairn_raft_term", "cairn_applied_index", "cairn_raft_log_cache_bytes", "cairn_leadership_changes_total",
		} {
			if values[name] <= 0 {
				t.Errorf("%s is %v", name, values[name])
			}
		}
		c.closeAll()
		if families, err := r.Gather(); err != nil || len(families) != 0 {
			t.Errorf("a closed node leaves %d metrics, %v", len(families), err)
		}
	})
}

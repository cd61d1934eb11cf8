package node_test

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"cairn/client"
	"cairn/event"
	"cairn/feature/work"
	"cairn/feature/work/dispatch"
	"cairn/fsm"
	"cairn/fsm/fsmtest"
	"cairn/httpapi/memserver"
	"cairn/httpapi/request"
	"cairn/internal/testutil/eventually"
	"cairn/internal/testutil/sample"
	"cairn/server/node/nodetest"
)

// contractNode is the part of a node that package memnode, the in-memory node for tests, imitates.
type contractNode struct {
	request.Cluster
	work.Leaser
	machine    *fsm.Machine
	client     *client.Client
	fireTimers func() error // a real node fires them in the background
}

// Most tests of the API, the clients and the CLI use the in-memory node, so it must behave like a real one.
func TestContract(t *testing.T) {
	t.Parallel()
	t.Run("memory", func(t *testing.T) {
		s := memserver.New(t, nil)
		s.Now = func() int64 { return time.Now().UnixNano() }
		checkContract(t, s.URL, contractNode{Cluster: s.Node, Leaser: s.Node, machine: s.Machine, fireTimers: s.FireTimers})
	})
	t.Run("real", func(t *testing.T) {
		w := nodetest.Start(t, "n1", nil)
		w.AwaitIdle()
		checkContract(t, w.URL(), contractNode{Cluster: w.Cluster(), Leaser: w.Parts().Leases, machine: w.Machine(), fireTimers: func() error { return nil }})
	})
}

func checkContract(t *testing.T, url string, n contractNode) {
	var err error
	n.client, err = client.New(client.Config{Nodes: []string{url}, Fixed: true, AttemptTimeout: eventually.Limit, RetryFor: eventually.Limit})
	noError(t, err)
	defer n.client.Close()
	for _, c := range []struct {
		name  string
		check func(context.Context, *testing.T)
	}{
		{"outcomes", n.checkOutcomes}, {"batches", n.checkBatches}, {"activation", n.checkActivation},
		{"concurrent schemas", n.checkConcurrentSchemas}, {"leases", n.checkLeases}, {"read barrier", n.checkReadBarrier},
		{"timers", n.checkTimers},
	} {
		t.Run(c.name, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), eventually.Limit)
			defer cancel()
			c.check(ctx, t)
		})
	}
}

// expect proposes an append and checks the code of its outcome.
func (n contractNode) expect(ctx context.Context, t *testing.T, a event.Append, want event.OutcomeCode) event.Outcome {
	t.Helper()
	got, err := n.Propose(ctx, &a)
	if err != nil || got.Code != want {
		t.Fatalf("got %+v, %v; want code %v", got, err, want)
	}
	return got
}

// creating returns an append that succeeds only if the stream does not exist.
func creating(stream string) event.Append {
	a := fsmtest.One(stream, "T")
	a.Conditions = []event.Condition{{Kind: event.StreamMissing, Stream: stream}}
	return a
}

func (n contractNode) checkOutcomes(ctx context.Context, t *testing.T) {
	id := fsmtest.WithID("1")
	first := n.expect(ctx, t, fsmtest.One("a", "T", id), event.Accepted)
	if retry := n.expect(ctx, t, fsmtest.One("a", "T", id), event.Duplicate); retry.First != first.First {
		t.Errorf("the retry has position %d, want %d", retry.First, first.First)
	}
	n.expect(ctx, t, fsmtest.One("a", "Other", id), event.IDReused)
	n.expect(ctx, t, creating("a"), event.ConditionFailed)
	n.expect(ctx, t, fsmtest.One("a", "T", func(e *event.Event) { e.Compensates = "missing" }), event.Refused) // rejected before the proposal
}

// checkBatches rejects the second of three appends, once before the proposal and once in Apply.
func (n contractNode) checkBatches(ctx context.Context, t *testing.T) {
	for link, third := range map[event.CommandKind]event.OutcomeCode{
		event.KindAppend: event.Accepted, event.KindFollowing: event.Accepted, event.KindDependent: event.NotAttempted,
	} {
		for _, second := range []event.OutcomeCode{event.Refused, event.ConditionFailed} {
			stream := fmt.Sprintf("batch-%d-%d", link, second)
			a, b, c := creating(stream), creating(stream), fsmtest.One(stream, "T")
			if second == event.Refused {
				b.Events[0].Compensates = "missing"
			}
			outcomes, err := n.ProposeAll(ctx, []*event.Append{&a, &b, &c}, link)
			noError(t, err)
			got := []event.OutcomeCode{outcomes[0].Code, outcomes[1].Code, outcomes[2].Code}
			if want := []event.OutcomeCode{event.Accepted, second, third}; !slices.Equal(got, want) {
				t.Errorf("link %d: got the codes %v, want %v", link, got, want)
			}
		}
	}
}

// checkActivation defines a guard over an existing event, and then a schema whose upcast rebuilds the guard's rows.
func (n contractNode) checkActivation(ctx context.Context, t *testing.T) {
	n.expect(ctx, t, fsmtest.Amount("account-1", "Deposited", "5"), event.Accepted)
	defined, err := n.client.DefineProjection(ctx, "account", []byte(nodetest.Accounts))
	noError(t, err)
	noError(t, n.client.WaitLive(ctx, "account", defined.Generation, nil))
	n.expect(ctx, t, fsmtest.Amount("account-1", "Withdrawn", "6"), event.GuardFailed)
	_, err = n.client.RegisterSchema(ctx, "Deposited", 1, []byte(`{"schema":{"required":["amount"]},
		"upcast":"{'amount': data.amount * 2}","examples":[{"old":{"amount":1},"new":{"amount":2}}]}`))
	noError(t, err)
	n.expect(ctx, t, fsmtest.Amount("account-1", "Withdrawn", "6"), event.Accepted)
	n.expect(ctx, t, fsmtest.One("account-1", "Deposited"), event.SchemaViolation)
}

// whileRunning calls repeated in a loop on another goroutine, until it fails or main returns.
func whileRunning(t *testing.T, repeated func() error, main func()) {
	var done atomic.Bool
	var loop sync.WaitGroup
	defer loop.Wait()
	defer done.Store(true)
	loop.Go(func() {
		for !done.Load() {
			if err := repeated(); err != nil {
				t.Error(err)
				return
			}
		}
	})
	main()
}

// checkConcurrentSchemas requires the node to retry an append if a schema arrives between its validation and Apply.
func (n contractNode) checkConcurrentSchemas(ctx context.Context, t *testing.T) {
	var current atomic.Int64
	typ := func() string { return fmt.Sprint("Racing", current.Load()) }
	whileRunning(t, func() error {
		a := fsmtest.One("racing", typ())
		got, err := n.Propose(ctx, &a)
		if err == nil && !got.OK() {
			err = fmt.Errorf("got %+v, want the append to be accepted", got)
		}
		return err
	}, func() {
		for current.Add(1) < int64(sample.Size(8, 20)) {
			_, err := n.client.RegisterSchema(ctx, typ(), 1, []byte(`{"schema":{}}`))
			noError(t, err)
		}
	})
}

// defineGroup defines a consumer group for the category of the same name, and returns a function that leases one event.
func (n contractNode) defineGroup(ctx context.Context, t *testing.T, name string) (lease func(id string) *dispatch.Lease) {
	_, err := n.client.DefineGroup(ctx, name, client.GroupDefinition{Match: fmt.Appendf(nil, `{"category":%q}`, name), Lease: "1h"})
	noError(t, err)
	return func(id string) *dispatch.Lease {
		l, err := n.Lease(ctx, name, dispatch.Request{ID: id, Max: 1, Run: 1}, 0)
		noError(t, err)
		return l
	}
}

func (n contractNode) checkLeases(ctx context.Context, t *testing.T) {
	lease := n.defineGroup(ctx, t, "job")
	if l := lease(""); l != nil {
		t.Errorf("an empty group leased %+v", l)
	}
	position := n.expect(ctx, t, fsmtest.One("job-1", "T"), event.Accepted).First
	n.expect(ctx, t, fsmtest.One("job-1", "T"), event.Accepted)
	first := lease("request")
	if first == nil || first.Again || !slices.Equal(first.Keys[0].Positions, []uint64{position}) {
		t.Fatalf("got %+v, want a new lease of position %d", first, position)
	}
	if retry := lease("request"); retry == nil || !retry.Again || retry.Fence != first.Fence {
		t.Errorf("the retry got %+v, want the lease with fence %d", retry, first.Fence)
	}
	if l := lease(""); l != nil {
		t.Errorf("a key was leased twice: %+v", l)
	}
}

// checkReadBarrier requires ReadIndex to wait for a Raft entry that is being applied. It detects such an entry by a
// consumer group's cursor, which advances before the event that records the lease becomes visible.
func (n contractNode) checkReadBarrier(ctx context.Context, t *testing.T) {
	lease := n.defineGroup(ctx, t, "barrier")
	g := n.machine.Groups().Find("barrier")
	whileRunning(t, func() error {
		state, err := dispatch.StateOf(ctx, n.machine, g, time.Now().UnixNano())
		if err != nil || state.Cursor <= g.Begin {
			return err
		}
		err = n.ReadIndex(ctx)
		if _, applied := n.machine.Applied(); err == nil && applied <= state.Cursor {
			err = fmt.Errorf("position %d is leased, but the log ends at %d after ReadIndex", state.Cursor, applied)
		}
		return err
	}, func() {
		for i := range 50 {
			n.expect(ctx, t, fsmtest.One(fmt.Sprint("barrier-", i), "T"), event.Accepted)
			lease("")
		}
	})
}

// checkTimers requires a due timer to end, whether or not its append is accepted.
func (n contractNode) checkTimers(ctx context.Context, t *testing.T) {
	for _, want := range []string{event.TimerFired, event.TimerRefused} {
		set, err := n.client.AppendAt(ctx, time.Now(), creating("timed"))
		noError(t, err)
		var timer work.Timer
		eventually.True(t, "the timer to end", func() bool {
			noError(t, n.fireTimers())
			timer, err = work.TimerByID(n.machine, set.Timer)
			return err == nil && timer.Result != ""
		})
		if timer.Result != want {
			t.Errorf("the timer is %s, want %s", timer.Result, want)
		}
	}
}

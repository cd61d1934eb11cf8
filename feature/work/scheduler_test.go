package work_test

import (
	"context"
	"fmt"
	"log/slog"
	"net/url"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/hashicorp/raft"

	"cairn/client/api"
	"cairn/event"
	"cairn/feature/work"
	"cairn/fsm/fsmtest"
	"cairn/internal/testutil/eventually"
	"cairn/server/node/nodetest"
)

// Scheduled appends (timers) fire in order and never early. Their append conditions are evaluated when they fire.
func TestTimers_Fire(t *testing.T) {
	t.Parallel()
	leader := nodetest.Start(t, "n1", nil)
	eventually.True(t, "it to lead", func() bool { return leader.Cluster().Ready() == nil })
	w := nodetest.Start(t, "n2", nil, leader.Gossip) // followers also accept these requests
	eventually.True(t, "the second node", func() bool { return w.Cluster().Ready() == nil })
	var later, sooner, never api.TimerSet
	for _, set := range []struct {
		body string
		to   *api.TimerSet
	}{
		{`{"in":"3s","events":[{"stream":"order-2","type":"Late","data":{}}]}`, &later},
		{`{"in":"1s","events":[{"stream":"order-1","type":"Soon","data":{}}],"conditions":[{"stream":"order-1","exists":false}]}`, &sooner},
		{`{"in":"1h","events":[{"stream":"order-1","type":"Never","data":{}}]}`, &never},
	} {
		if status := w.Ask(t, "POST", "/v1/append", set.body, set.to); status != 202 {
			t.Fatalf("%s: status %d", set.body, status)
		}
	}
	first, second := awaitTimer(w, sooner.Timer), awaitTimer(w, later.Timer)
	if first.State != api.TimerFired || second.State != api.TimerFired || (first.Position < second.Position) != sooner.At.Before(later.At) {
		t.Errorf("fired %+v and %+v", first, second)
	}
	var e struct{ Time time.Time }
	if w.Ask(t, "GET", "/v1/streams/order-1/events/1", "", &e); e.Time.Before(sooner.At) {
		t.Errorf("fired at %v, before %v", e.Time, sooner.At)
	}
	var refused api.TimerSet
	w.Ask(t, "POST", "/v1/append", `{"in":"1ms","events":[{"stream":"order-1","type":"Again","data":{}}],"conditions":[{"stream":"order-1","exists":false}]}`, &refused)
	if got := awaitTimer(w, refused.Timer); got.State != api.TimerRefused || got.Reason == "" {
		t.Errorf("a timer whose condition doesn't hold: %+v", got)
	}
	const warning = "a timer's append was refused"
	warned := func() int { return leader.Log.Count(warning) + w.Log.Count(warning) } // either node may be the leader
	if warned() > 0 {
		t.Error("it warns of a condition")
	}
	w.Ask(t, "POST", "/v1/append", `{"in":"1ms","events":[{"stream":"order-3","compensates":"a","type":"Other","data":{}}]}`, &refused)
	if got := awaitTimer(w, refused.Timer); got.State != api.TimerRefused || !got.Unexpected || warned() == 0 {
		t.Errorf("a timer that compensates an unknown event: %+v, and %d warnings", got, warned())
	}
	if status := w.Ask(t, "DELETE", "/v1/timers/"+url.PathEscape(never.Timer), "", nil); status != 200 {
		t.Errorf("cancel: status %d", status)
	}
	if status := w.Ask(t, "DELETE", "/v1/timers/"+url.PathEscape(later.Timer), "", nil); status != 409 {
		t.Errorf("cancel a timer that has fired: status %d", status)
	}
	var list api.Timers
	if w.Ask(t, "GET", "/v1/timers", "", &list); len(list.Timers) != 0 {
		t.Errorf("there still wait %+v", list.Timers)
	}
}

// awaitTimer waits until a timer (scheduled append) is no longer pending, and returns it.
func awaitTimer(w *nodetest.Node, id string) (timer api.Timer) {
	w.T.Helper()
	eventually.True(w.T, "timer "+id+" to end", func() bool {
		if status := w.Ask(w.T, "GET", "/v1/timers/"+url.PathEscape(id), "", &timer); status != 200 {
			w.T.Fatalf("timer %s: status %d", id, status)
		}
		return timer.State != api.TimerWaiting
	})
	return timer
}

// soleLeader applies each proposal as one Raft entry.
type soleLeader struct {
	work.Cluster
	t            *testing.T
	node         *fsmtest.Node
	ledger       *fsmtest.Ledger
	beforeSystem func()
}

func (l *soleLeader) Leader() (id, httpURL string) { return "n1", "" }
func (l *soleLeader) Clock() int64                 { return int64(l.ledger.Index) }

func (l *soleLeader) ProposeAll(_ context.Context, appends []*event.Append, _ event.CommandKind) ([]event.Outcome, error) {
	var commands []event.Command
	for _, a := range appends {
		commands = append(commands, fsmtest.Appended(*a))
	}
	return fsmtest.Outcomes(l.t, l.node, []*raft.Log{l.ledger.Add(commands...)}), nil
}

func (l *soleLeader) ProposeSystem(_ context.Context, c event.Command) (event.Outcome, error) {
	l.beforeSystem()
	return fsmtest.Decided(l.t, l.node, l.ledger.Add(c)), nil
}

// Obsolete timers end in a few Raft entries, each with its own reason, even if a client cancels one at the same time.
func TestScheduler_EndsObsoleteTimersTogether(t *testing.T) {
	const timers = 300
	for _, c := range []struct {
		version    uint32
		cancelled  int // index of the timer that is cancelled meanwhile, or -1
		maxEntries uint64
	}{
		{event.ClusterVersionNewest, -1, 6},
		{event.ClusterVersionNewest, 77, 21},
		{event.ClusterVersionTimeouts, -1, 6},
		{event.ClusterVersionTimeouts - 1, -1, timers + 3},
	} {
		l := &soleLeader{t: t, node: fsmtest.OpenMachine(t, vfs.NewMem(), nil), ledger: fsmtest.NewLedgerAt(t, c.version)}
		fsmtest.Outcomes(t, l.node, l.ledger.Logs)
		apply := func(command event.Command, err error) event.Outcome {
			if err != nil {
				t.Fatal(err)
			}
			return fsmtest.Decided(t, l.node, l.ledger.Add(command))
		}
		var positions []uint64
		for i := range timers {
			a := fsmtest.One("hold", "Expired")
			a.Conditions = []event.Condition{{Kind: event.StreamExists, Stream: fmt.Sprint("hold-", i)}}
			positions = append(positions, apply(work.TimerCommand(&a, fmt.Sprint(i), event.TimerSet{Due: 1})).First)
		}
		isCancelling := c.cancelled >= 0
		l.beforeSystem = func() {
			if isCancelling {
				apply(work.EndTimerCommand(positions[c.cancelled], event.TimerCancelled, ""))
			}
			isCancelling = false
		}

		before := l.ledger.Index
		scheduler := work.NewScheduler(l.node.Machine, l, "n1", slog.New(slog.DiscardHandler))
		for range 4 {
			if _, err := scheduler.Step(t.Context()); err != nil {
				t.Fatal(err)
			}
		}
		if got := l.ledger.Index - before; got > c.maxEntries {
			t.Errorf("%+v: got %d Raft entries", c, got)
		}
		for i := range timers {
			wantResult, wantReason := event.TimerRefused, fmt.Sprintf(`stream "hold-%d" does not exist`, i)
			if i == c.cancelled {
				wantResult, wantReason = event.TimerCancelled, ""
			}
			got, err := work.TimerByID(l.node.Machine, fmt.Sprint(i))
			if err != nil || got.Result != wantResult || got.Reason != wantReason {
				t.Fatalf("%+v: timer %d is %q (%s), %v, want %q (%s)", c, i, got.Result, got.Reason, err, wantResult, wantReason)
			}
		}
		if err := l.node.Close(); err != nil {
			t.Fatal(err)
		}
	}
}

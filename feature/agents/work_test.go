package agents

import (
	"encoding/json"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"cairn/client"
	"cairn/event"
	"cairn/httpapi/memserver"
)

const lease = time.Second

// board appends task events and defines a consumer group that delivers them.
func board(t *testing.T, n *memserver.Server, tasks ...string) *memserver.Server {
	t.Helper()
	c, err := client.New(client.Config{Nodes: []string{n.URL}, Fixed: true})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	if _, err := c.DefineGroup(t.Context(), "agents", client.GroupDefinition{Match: []byte(`{"types":["TaskAdded"]}`), Start: "beginning", Lease: lease.String()}); err != nil {
		t.Fatal(err)
	}
	for _, task := range tasks {
		n.Add(event.Event{Stream: task, Type: "TaskAdded", ID: task, IDChosen: true, CorrelationID: "trip", Data: []byte(`{"title":"paint"}`)})
	}
	return n
}

// A language model may take longer than the lease duration, so the stdio server extends its leases. Unsettled events are
// redelivered when the server exits.
func TestWork_ExtendsLeasesUntilExit(t *testing.T) {
	var now atomic.Int64
	now.Store(time.Now().UnixNano())
	n := board(t, nodeAt(t, now.Load), "task-1", "task-2")
	slow, other := overStdio(t, n, Options{Append: []string{"task-*"}}), overHTTP(t, n, "?append=task-*")
	first := slow.ask("take_work", arguments{"as": "Ada", "group": "agents"})
	second := slow.ask("take_work", arguments{"as": "Ada", "group": "agents"})
	if !strings.Contains(first, "task-1@1 TaskAdded") || !strings.Contains(second, "task-2@1 TaskAdded") {
		t.Fatalf("%s%s", first, second)
	}
	for step := range 4 {
		at := now.Add(int64(lease / 2))
		awaitLonger(t, n, at, 2) // on a busy machine that may take longer than a lease
		if s := other.ask("take_work", arguments{"as": "Grace", "group": "agents", "wait": 0}); !strings.HasPrefix(s, "There is no work") {
			t.Fatalf("after %d half leases another agent got the work: %s", step+1, s)
		}
	}
	done := slow.ask("settle_work", arguments{"as": "Ada", "delivery": value(t, first, "delivery"), "result": "done",
		"events": []any{arguments{"stream": "task-1", "type": "TaskCompleted"}}})
	if !strings.Contains(done, "Settled.") || value(t, done, "correlation_id") != "trip" {
		t.Errorf("%s", done)
	}
	if last := n.All()[len(n.All())-1]; last.Type != "TaskCompleted" && last.Type != event.TypeSettled {
		t.Errorf("the last event is %s", last.Type)
	}
	if again := slow.ask("settle_work", arguments{"as": "Ada", "delivery": value(t, first, "delivery"), "result": "done"}); !strings.Contains(again, "settled already") {
		t.Errorf("%s", again)
	}
	if err := slow.Close(); err != nil {
		t.Error(err)
	}
	if s := other.ask("take_work", arguments{"as": "Grace", "group": "agents", "wait": 25}); !strings.Contains(s, "task-2@1 TaskAdded") {
		t.Errorf("after the program has ended: %s", s)
	}
}

// awaitLonger waits until the given number of leases have been extended at node time at.
func awaitLonger(t *testing.T, n *memserver.Server, at int64, deliveries int) {
	t.Helper()
	longer := map[uint64]bool{}
	for begun := time.Now(); len(longer) < deliveries; time.Sleep(10 * time.Millisecond) {
		if time.Since(begun) > time.Minute {
			t.Fatalf("%d of %d leases were lengthened", len(longer), deliveries)
		}
		for _, e := range n.All() {
			var s event.Settled
			if e.Type != event.TypeSettled || e.Time != at || json.Unmarshal(e.Data, &s) != nil {
				continue
			}
			for _, r := range s.Results {
				if r.Result == event.ResultExtend {
					longer[r.Position] = true
				}
			}
		}
	}
}

// Over HTTP, the node cannot detect that an agent has exited, so the lease lasts the full hour. An agent that reports its result
// too late is told which agent has the event now.
func TestWork_OverHTTP(t *testing.T) {
	var now atomic.Int64
	now.Store(time.Now().UnixNano())
	n := board(t, nodeAt(t, now.Load), "task-1")
	a := overHTTP(t, n, "?append=task-*")
	taken := a.ask("take_work", arguments{"as": "Ada", "group": "agents"})
	if !strings.Contains(taken, "for up to an hour") || strings.Contains(taken, "may have started it") {
		t.Errorf("%s", taken)
	}
	now.Add(int64(maxLease - time.Minute))
	if s := a.ask("take_work", arguments{"as": "Grace", "group": "agents"}); !strings.HasPrefix(s, "There is no work") || !strings.Contains(s, "leased to other workers: 1.") {
		t.Fatalf("%s", s)
	}
	mine := arguments{"as": "Ada", "delivery": value(t, taken, "delivery"), "result": "extend"}
	if s := a.ask("settle_work", mine); !strings.Contains(s, "lease was renewed") {
		t.Errorf("%s", s)
	}
	now.Add(int64(maxLease - time.Minute))
	if s := a.ask("take_work", arguments{"as": "Grace", "group": "agents"}); !strings.HasPrefix(s, "There is no work") {
		t.Fatalf("%s", s)
	}
	now.Add(int64(2 * time.Minute))
	if s := a.ask("take_work", arguments{"as": "Grace", "group": "agents", "wait": 20}); !strings.Contains(s, "at attempt 2") || !strings.Contains(s, "may have started it") {
		t.Fatalf("%s", s)
	}
	mine["result"], mine["events"] = "done", []any{arguments{"stream": "task-1", "type": "TaskCompleted"}}
	if s := a.ask("settle_work", mine); !strings.Contains(s, "Nothing was written: Grace has this work now") {
		t.Errorf("%s", s)
	}
	for _, e := range n.All() {
		if e.Type == "TaskCompleted" {
			t.Error("who was too late has written all the same")
		}
	}
}

// A waiting find_events call returns only for an event that matches its filter.
func TestFind_Waits(t *testing.T) {
	each(t, func(t *testing.T, n *memserver.Server, a *agent) {
		begun := time.Now()
		looked := value(t, a.ask("find_events", arguments{"stream": "task-1", "wait": 1}), "looked_at")
		if took := time.Since(begun); took < time.Second {
			t.Errorf("it waited for %s", took)
		}
		got := make(chan string)
		go func() {
			got <- a.ask("find_events", arguments{"stream": "task-1", "types": []string{"B"}, "after": looked, "wait": 25})
		}()
		n.Add(event.Event{Stream: "task-1", Type: "A"}, event.Event{Stream: "task-2", Type: "B"})
		select {
		case s := <-got: // the event of another type must not end the wait
			t.Fatal(s)
		case <-time.After(4 * batchDelay):
		}
		n.Add(event.Event{Stream: "task-1", Type: "B"})
		s := <-got
		if !strings.Contains(s, "task-1@2 B") || strings.Count(s, quotePrefix) != 1 {
			t.Errorf("%s", s)
		}
		if s := a.ask("find_events", arguments{"after": value(t, s, "looked_at")}); !strings.HasPrefix(s, "No such event") {
			t.Errorf("%s", s)
		}
	})
}

// Paging in either direction returns every event exactly once.
func TestFind_Pages(t *testing.T) {
	n := node(t)
	for range 100 {
		n.Add(event.Event{Stream: "a", Type: "X", Data: []byte(`"` + strings.Repeat("x", 1000) + `"`)}, event.Event{Stream: "a", Type: "Y"})
	}
	a := overStdio(t, n, Options{})
	for _, args := range []arguments{{"stream": "a", "types": []string{"X"}, "after": 0}, {"types": []string{"X"}, "after": 0}, {"stream": "a*", "types": []string{"X"}}, {"stream": "a", "types": []string{"X"}}} {
		seen := map[string]bool{}
		for calls := 0; calls < 100; calls++ {
			s := a.ask("find_events", args)
			for line := range strings.Lines(s) {
				if position, _, _ := strings.Cut(strings.TrimPrefix(line, quotePrefix), " "); strings.HasPrefix(line, quotePrefix) {
					if seen[position] {
						t.Fatalf("%v: position %s came twice", args, position)
					}
					seen[position] = true
				}
			}
			_, next, more := strings.Cut(s, "call ")
			if !more {
				break
			}
			next = strings.Fields(next)[2]
			name, place, _ := strings.Cut(strings.TrimSuffix(next, "."), "=")
			args[name] = place
		}
		if len(seen) != 100 {
			t.Errorf("%v: %d events", args, len(seen))
		}
	}
}

// read_state returns current and past states, and the event that set each field.
func TestState(t *testing.T) {
	each(t, func(t *testing.T, n *memserver.Server, a *agent) {
		n.Add(event.Event{Stream: "task-1", Type: "A", Data: []byte(`{"title":"paint","price":1}`)}, event.Event{Stream: "task-1", Type: "B", Data: []byte(`{"price":2}`)})
		now := a.ask("read_state", arguments{"stream": "task-1", "why": true})
		for _, part := range []string{"at version 2", `{"price":2,"title":"paint"}`, "task-1@2 B: /price\n", "task-1@1 A: /title\n"} {
			if !strings.Contains(now, part) {
				t.Errorf("no %s in %s", part, now)
			}
		}
		if then := a.ask("read_state", arguments{"stream": "task-1", "as_of": "2"}); !strings.Contains(then, `"price":1`) || strings.Contains(then, "Set by") {
			t.Errorf("%s", then)
		}
		if s, failed := a.try("read_state", arguments{"projection": "tasks", "key": "task-1"}); !failed || !strings.Contains(s, "no projection tasks") {
			t.Errorf("%s", s)
		}
		if s := a.ask("find_events", arguments{"stream": "task"}); !strings.Contains(s, "end the name with *") {
			t.Errorf("%s", s)
		}
		if none := a.ask("read_state", arguments{"stream": "task-9"}); !strings.HasPrefix(none, "There is no stream task-9") {
			t.Errorf("%s", none)
		}
	})
}

// If events are blocked behind a parked event, take_work reports this, because it requires manual intervention.
func TestWork_BlockedByParkedEvent(t *testing.T) {
	each(t, func(t *testing.T, n *memserver.Server, a *agent) {
		board(t, n, "task-1")
		n.Add(event.Event{Stream: "task-1", Type: "TaskAdded"})
		taken := a.ask("take_work", arguments{"as": "Ada", "group": "agents"})
		a.ask("settle_work", arguments{"as": "Ada", "delivery": value(t, taken, "delivery"), "result": "park", "reason": "no paint"})
		if s := a.ask("take_work", arguments{"as": "Ada", "group": "agents"}); !strings.Contains(s, "Parked events: 1. Waiting events: 1.") || !strings.Contains(s, "cairn group parked") {
			t.Errorf("%s", s)
		}
	})
}

// Models often pass event data as a JSON-encoded string. The tool rejects it, because it would be stored permanently as a string.
func TestAppend_TextWithJSON(t *testing.T) {
	each(t, func(t *testing.T, n *memserver.Server, a *agent) {
		add := func(data any) (string, bool) {
			return a.try("append_events", arguments{"as": "Ada", "looked_at": "0", "events": []any{arguments{"stream": "task-9", "type": "TaskAdded", "data": data}}})
		}
		for _, data := range []string{`{"owner":"Bob"}`, ` [1]`} {
			if s, failed := add(data); !failed || !strings.Contains(s, "pass the JSON itself") {
				t.Errorf("%s", s)
			}
		}
		if s, failed := add("{paint it}"); failed {
			t.Errorf("%s", s)
		}
	})
}

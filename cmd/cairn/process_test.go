package main

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"cairn/client"
	"cairn/client/process"
	"cairn/event"
	"cairn/internal/testutil/eventually"
)

func TestProcess(t *testing.T) {
	t.Parallel()
	n := newTestNode(t)
	n.Now = func() int64 { return time.Now().UnixNano() }
	ok := func(want string, args ...string) {
		t.Helper()
		if out := n.ok(t, "", append(append([]string{"process"}, args...), "-o", "text")...); !strings.Contains(out, want) {
			t.Errorf("%q printed %s, without %q", args, out, want)
		}
	}
	fails := func(want string, args ...string) {
		t.Helper()
		if code, _, errs := n.run(t, "", append([]string{"process"}, args...)...); code != 1 || !strings.Contains(errs, want) {
			t.Errorf("%q: exit %d, %s", args, code, errs)
		}
	}
	fails("there are no workflows fulfil: start a worker or run 'cairn workflow define'", "list", "fulfil")
	fails("Begins is missing", "define", "fulfil", "--key", "order")
	ok("cairn workflow list fulfil", "define", "fulfil", "--key", "order", "--begins", "OrderPlaced", "--hears", "Paid")

	c, err := client.New(client.Config{Nodes: []string{n.url}, Fixed: true})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	var booked atomic.Int32
	var busy atomic.Bool
	fulfil := process.Definition{Name: "fulfil", Key: "order", Begins: "OrderPlaced", Hears: []string{"Paid"}, Run: func(p *process.Process) error {
		if _, many := strings.CutPrefix(p.Begun.Tags[0], "order:many"); many {
			_, err := process.Do(p, "Asked", func(context.Context, *process.Step) (any, error) {
				if busy.Load() {
					return nil, client.RetryIn(time.Hour, "busy")
				}
				return nil, nil
			})
			return err
		}
		if p.WaitFor(time.Hour, "Paid") == nil {
			return process.Failure("not paid")
		}
		_, err := process.DoOnce(p, "Booked", func(context.Context, *process.Step) (string, error) {
			if booked.Add(1) < 3 {
				return "", errors.New("no answer")
			}
			return "14A", nil
		})
		if err == nil {
			p.Wait("Paid")
		}
		return err
	}}
	ctx, stop := context.WithCancel(t.Context())
	done := make(chan error)
	go func() { done <- fulfil.Work(ctx, c, client.WorkOptions{}) }()
	defer func() { stop(); <-done }()
	add := func(typ string, tags ...string) {
		t.Helper()
		if _, err := c.Append(ctx, "order", []event.Event{{Type: typ, Tags: tags}}); err != nil {
			t.Fatal(err)
		}
	}
	soon := func(want string) {
		t.Helper()
		out := ""
		eventually.TrueOr(t, func() bool {
			out = n.ok(t, "", "process", "list", "fulfil", "-o", "text")
			return strings.Contains(out, want)
		},
			func() string { return "the list has no " + want + ":\n" + out })
	}

	add("OrderPlaced", "order:7", "customer:1")
	soon("waits for Paid until 20")
	fails("order:7 has nothing to be tried again: waits for Paid", "retry", "fulfil", "order:7")
	add("Paid", "order:7")
	soon("order:7  ")
	soon("needs intervention: nobody knows whether Booked has happened: no answer. Find out, and type cairn workflow retry fulfil order:7 with its --result, or with --not-done")
	fails("give its --result, or --not-done", "retry", "fulfil", "order:7")
	fails("must be JSON", "retry", "fulfil", "order:7", "--result", "14A")
	fails("doesn't sleep", "wake", "fulfil", "order:7")
	ok("order:7 goes on", "retry", "fulfil", "order:7", "--not-done")
	eventually.True(t, "the step is done again", func() bool { return booked.Load() == 2 })
	soon("needs intervention")
	ok("order:7 goes on", "retry", "fulfil", "order:7", "--result", `"15B"`)
	soon("Booked      waits for Paid\n")
	ok("runs up to its wait again", "wake", "fulfil", "order:7")
	ok("order:7 has ended", "end", "fulfil", "order:7", "--reason", "Ann has called")
	fails("order:7 has no workflow that has not ended", "end", "fulfil", "order:7")
	if out := n.ok(t, "", "read", "fulfil-7", "-o", "text"); !strings.Contains(out, `Booked          "15B" #order:7 #customer:1`) || !strings.Contains(out, `{"failure":"Ann has called"} #order:7 #customer:1`) {
		t.Errorf("the stream has\n%s", out)
	}

	add("OrderPlaced", "order:8")
	soon("order:8")
	ok("as if the time of its wait were up", "wake", "fulfil", "order:8")
	eventually.True(t, "the process fails", func() bool { return strings.Contains(n.ok(t, "", "read", "fulfil-8"), `{"failure":"not paid"}`) })

	// An outage delays many workflows. Each is listed as waiting, and can be retried.
	busy.Store(true)
	var placed []event.Event
	for i := range 102 { // more than the 100 that a group's status includes
		placed = append(placed, event.Event{Type: "OrderPlaced", Tags: []string{fmt.Sprint("order:many", i)}})
	}
	if _, err := c.Append(ctx, "many", placed); err != nil {
		t.Fatal(err)
	}
	eventually.True(t, "all wait after a failure", func() bool {
		return strings.Count(n.ok(t, "", "process", "list", "fulfil", "-o", "text"), "next retry at") == len(placed)
	})
	busy.Store(false)
	for i := range placed {
		ok("goes on", "retry", "fulfil", fmt.Sprint("order:many", i))
	}
	eventually.True(t, "all end", func() bool { return !strings.Contains(n.ok(t, "", "process", "list", "fulfil"), "many") })

	// Workflows that could not start are also listed.
	add("OrderPlaced", "order:9", "order:10")
	add("OrderPlaced", "customer:1")
	soon("needs intervention: the event has the tags order:9 and order:10")
	ok("-", "list", "fulfil", "--parked")
	ok("order:9 has not begun", "end", "fulfil", "order:9")
	add("OrderPlaced", "order:9")
	soon("waits for Paid")
	fails("have tags such as order:71", "end", "fulfil", "9")
	if timers := n.ok(t, "", "timer", "list"); strings.Count(timers, "\n") != 1 {
		t.Errorf("timers of processes that have ended are left: %s", timers)
	}
}

// During a deploy, events that old workers do not know wait for a newer worker. The list omits those whose workflow has ended or
// never started.
func TestProcessList_Deploy(t *testing.T) {
	t.Parallel()
	n := newTestNode(t)
	n.Now = func() int64 { return time.Now().UnixNano() }
	c, err := client.New(client.Config{Nodes: []string{n.url}, Fixed: true})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	old := process.Definition{Name: "fulfil", Key: "order", Begins: "OrderPlaced", Run: func(p *process.Process) error {
		if p.Begun.Tags[0] == "order:8" {
			p.Sleep(time.Hour)
		}
		return nil
	}}
	newer := old
	newer.Hears = []string{"Cancelled"}
	if err := newer.Define(t.Context(), c); err != nil {
		t.Fatal(err)
	}
	ctx, stop := context.WithCancel(t.Context())
	done := make(chan error)
	go func() { done <- old.Work(ctx, c, client.WorkOptions{}) }()
	defer func() { stop(); <-done }()
	if _, err := c.Append(ctx, "order", []event.Event{
		{Type: "OrderPlaced", Tags: []string{"order:7"}}, {Type: "OrderPlaced", Tags: []string{"order:8"}},
		{Type: "Cancelled", Tags: []string{"order:7"}}, {Type: "Cancelled", Tags: []string{"order:8"}}, {Type: "Cancelled"},
	}); err != nil {
		t.Fatal(err)
	}
	eventually.True(t, "three events wait for a newer worker", func() bool {
		delayed := 0
		for _, err := range c.Delayed(ctx, "fulfil") {
			if err != nil {
				t.Fatal(err)
			}
			delayed++
		}
		return delayed == 3
	})
	if list := n.ok(t, "", "process", "list", "fulfil"); strings.Count(list, "\n") != 1 || !strings.Contains(list, `"order:8"`) {
		t.Errorf("order:8 is the only process that has not ended, and the list has\n%s", list)
	}
}

package workload

import (
	"context"
	"errors"
	"fmt"
	"time"

	"cairn/client"
	"cairn/client/process"
	"cairn/event"
	"cairn/internal/sleep"
	"cairn/jepsen-lite/history"
)

// Each order runs a workflow named orderGroup. The checker repeats this name and both durations.
const (
	orderGroup = "fulfil"
	orderWait  = 2 * time.Second // payment deadline
	// orderPause is how long a paid order sleeps. Any code version may resume it, and must replay the same result for the wait.
	orderPause    = time.Second
	orderVersions = 3
)

// orders returns one code version of the order workflow. Each deployment adds a step; the first also adds a type to the wait, and the
// second reorders the types. Each call of the workflow function calls watch, and reports its steps to the returned function.
func orders(version int, watch func(tag string) (begins func(step string))) process.Definition {
	hears := [orderVersions][]string{{"Paid"}, {"Paid", "Cancelled"}, {"Cancelled", "Paid"}}[version]
	d := process.Definition{Name: orderGroup, Key: "order", Begins: "OrderPlaced", Hears: hears}
	d.Run = func(p *process.Process) (err error) {
		begins := watch(p.Begun.Tags[0])
		step := func(typ string) func(context.Context, *process.Step) (string, error) {
			return func(_ context.Context, s *process.Step) (string, error) {
				begins(typ)
				return s.Key, nil
			}
		}
		do := func(typ string, minVersion int) {
			if err == nil && version >= minVersion {
				_, err = process.Do(p, typ, step(typ))
			}
		}
		if p.Begun.Type != d.Begins { // the second instalment, after the restart
			do("Thanked", 2)
			do("Charged", 0)
			return err
		}
		do("Charged", 0)
		if err != nil {
			return err
		}
		process.OnFailure(p, "Refunded", step("Refunded"))
		do("Checked", 1)
		if err != nil {
			return err
		}
		if paid := p.WaitFor(orderWait, hears...); paid == nil || paid.Type != "Paid" {
			return process.Failure("not paid")
		}
		p.Sleep(orderPause)
		do("Shipped", 0)
		if err == nil {
			p.Restart("shipped")
		}
		return err
	}
	return d
}

// stepProcess places an order, pays or cancels one, stops a process, or works on orders for a while, with one of the versions of the program.
func (a *Actor) stepProcess(ctx context.Context) {
	node := a.AnyNode()
	if !a.shares {
		_, err := a.of.clients[node].DefineGroup(ctx, orderGroup, client.GroupDefinition{
			Match:    []byte(`{"types":["OrderPlaced","` + orderGroup + `.Woken","Paid"]}`),
			Key:      "tag:order",
			Lease:    jobLease,
			Attempts: 1000,
			Replaces: new(uint64),
		})
		a.shares = err == nil || client.IsConflict(err) // or another client has done that
		return
	}
	appendToOrder := func(typ string, order int) history.Outcome {
		e := a.Event(fmt.Sprintf("order-%d", order), typ, 0, 0)
		e.Tags = []string{fmt.Sprintf("order:%d", order)}
		_, outcome := a.Append(ctx, node, event.Append{Events: []event.Event{e}})
		return outcome
	}
	switch n := a.rng.IntN(11); {
	case n == 10:
		a.stopOrder(ctx, node)
	case n < 4:
		order := a.group.next()
		if appendToOrder("OrderPlaced", order) == history.OK {
			a.order = order
		}
	case n < 7:
		typ := []string{"Paid", "Paid", "Cancelled"}[a.rng.IntN(3)]
		recentOrder := max(int(a.group.count.Load())-a.rng.IntN(5), 1)
		appendToOrder(typ, recentOrder)
	default:
		ctx, crash := context.WithTimeout(ctx, time.Duration(a.rng.IntN(4000))*time.Millisecond)
		defer crash()
		// Work always returns an error, because ctx is done or the node is unreachable.
		_ = orders(a.rng.IntN(orderVersions), a.watchSteps(node)).Work(ctx, a.of.clients[node], client.WorkOptions{Parallel: 1 + a.rng.IntN(5), Grace: -1})
	}
}

// UnderWay returns a position at which workflows were running, or 0. It directly precedes a shipment, so at least that order repeats steps
// after a restore. It is early in the log, to keep the restore short.
func UnderWay(log []history.Event) uint64 {
	const latest = 20 // of the shipments
	var shipped []uint64
	for i := range log {
		if log[i].Type == "Shipped" {
			shipped = append(shipped, log[i].Position)
		}
	}
	if len(shipped) == 0 {
		return 0
	}
	return shipped[min(len(shipped)/2, latest)] - 1
}

// finishOrders works on orders until ctx ends.
func finishOrders(ctx context.Context, c *client.Client) {
	unwatched := func(string) func(string) { return func(string) {} }
	for ctx.Err() == nil {
		if err := orders(orderVersions-1, unwatched).Work(ctx, c, client.WorkOptions{Parallel: 20, Grace: -1}); !errors.Is(err, context.Canceled) {
			_ = sleep.For(ctx, 100*time.Millisecond)
		}
	}
}

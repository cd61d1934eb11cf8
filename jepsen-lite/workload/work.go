package workload

import (
	"context"
	"fmt"
	"sync"
	"time"

	"cairn/client"
	"cairn/event"
	"cairn/internal/sleep"
	"cairn/jepsen-lite/history"
)

// The consumer group jobGroup delivers the events of jobCategory.
const (
	jobCategory = "job"
	jobGroup    = "jobs"
	// jobLease is shorter than most faults, so that leases expire.
	jobLease = "2s"
)

// stepWork appends an event to be handled, sets a timer that does so, or works. In a cluster that is being
// upgraded there may be no groups yet.
func (a *Actor) stepWork(ctx context.Context) {
	node := a.AnyNode()
	if !a.shares {
		_, err := a.of.clients[node].DefineGroup(ctx, jobGroup, client.GroupDefinition{
			Match: []byte(`{"category":"` + jobCategory + `"}`), Start: "beginning", Lease: jobLease, Attempts: 1000,
		})
		a.shares = err == nil
	}
	stream := fmt.Sprintf("%s-%d", jobCategory, a.rng.IntN(8))
	roll := a.rng.IntN(10)
	switch {
	case roll < 4 || !a.shares:
		a.Append(ctx, node, event.Append{Events: []event.Event{a.Event(stream, "Asked", 0, ballast)}})
	case roll == 4:
		a.setTimer(ctx, node, event.Append{Events: []event.Event{a.Event(stream, "Reminded", 0, ballast)}})
	default:
		a.work(ctx, node)
	}
}

// setTimer schedules an append. Its outcome is recorded as unknown, and the final log decides it.
func (a *Actor) setTimer(ctx context.Context, node int, request event.Append) {
	op := a.begin(node)
	op.Append = &history.Append{Events: []history.Event{Seen(&request.Events[0])}}
	delay := time.Duration(a.rng.IntN(5000)) * time.Millisecond
	_, err := a.of.clients[node].AppendAt(ctx, time.Now().Add(delay), request)
	op.End = a.of.opts.Recorder.Now()
	op.Outcome, op.Code, op.Detail = outcome(err)
	if err == nil {
		op.Outcome = history.Unknown
	}
	a.of.opts.Recorder.Op(op)
}

// work leases events and settles them with an append, with a result, after the lease has expired, or not at all.
func (a *Actor) work(ctx context.Context, node int) {
	deliveries, err := a.of.clients[node].Lease(ctx, jobGroup, client.LeaseOptions{
		Worker: fmt.Sprint(a.number),
		Max:    1 + a.rng.IntN(4),
		Run:    1 + a.rng.IntN(2),
	})
	if err != nil {
		return // the log shows whether it happened
	}

	for i, delivery := range deliveries {
		roll := a.rng.IntN(20)
		switch {
		case roll == 0:
			return // simulate a crash
		case roll == 1:
			time.Sleep(2500 * time.Millisecond) // longer than its lease
		case roll == 2 && i == len(deliveries)-1:
			_ = a.of.clients[a.AnyNode()].Extend(ctx, delivery)
		case roll == 3:
			_ = a.of.clients[a.AnyNode()].Settle(ctx, delivery, client.RetryIn(100*time.Millisecond, "again"))
			return
		case roll < 8:
			if a.of.clients[a.AnyNode()].Settle(ctx, delivery, nil) != nil {
				return
			}
			continue
		}
		// All workers use the same ID for their response to an event.
		answer := a.Event(fmt.Sprintf("answer-%d", delivery.Event.Position), "Answered", 0, 0)
		answer.ID = fmt.Sprintf("answer-%d", delivery.Event.Position)
		answer.Data = []byte(`{"n":1,"amount":0,"ballast":""}`)
		request := event.Append{Events: []event.Event{answer}, Settles: []event.Settlement{delivery.Settlement()}}
		if _, outcome := a.Append(ctx, a.AnyNode(), request); outcome != history.OK {
			return // later events of the stream must wait
		}
	}
}

// awaitTimers waits until no timer fires in the next minute. The nodes are stopped one after the other, and the
// others would append its events meanwhile.
func awaitTimers(ctx context.Context, c *client.Client) error {
	for {
		soon := false
		for t, err := range c.Timers(ctx) {
			if err != nil {
				return err
			}
			soon = soon || time.Until(t.At) < time.Minute
		}
		if !soon {
			return nil
		}
		if sleep.For(ctx, time.Second) != nil {
			return ctx.Err()
		}
	}
}

// FinishWork drains all pending events and timers. It returns false if the run had no such workload, or if the log's time is ahead of the
// clocks, because leases then cannot expire. It regularly passes the number of pending events and timers to remaining.
func FinishWork(ctx context.Context, c *client.Client, remaining func(int)) (bool, error) {
	newest, err := c.Events(ctx, event.Filter{}, client.ReadOptions{Descending: true, Limit: 1})
	if err != nil {
		return false, err
	}
	if len(newest.Events) > 0 && time.Until(time.Unix(0, newest.Events[0].Time)) > time.Second {
		return false, awaitTimers(ctx, c)
	}

	working, stop := context.WithCancel(ctx)
	var workers sync.WaitGroup
	defer workers.Wait()
	defer stop()
	finishers := map[string]func(context.Context, *client.Client){jobGroup: finishJobs, orderGroup: finishOrders}
	for name, finish := range finishers {
		_, err := c.Group(ctx, name)
		if client.IsNotFound(err) {
			continue
		}
		if err != nil {
			return false, err
		}
		workers.Go(func() { finish(working, c) })
	}

	for {
		before, _, err := c.Position(ctx)
		if err != nil {
			return false, err
		}
		pending := 0
		groups := 0
		for g, err := range c.Groups(ctx) {
			if err != nil {
				return false, err
			}
			pending += g.UnderWay + g.Waiting
			groups++
			if g.Name == orderGroup && g.Parked > 0 {
				helped, err := helpOrders(ctx, c)
				if err != nil {
					return false, err
				}
				pending += helped
			}
			if g.Delayed > 0 { // a worker with older code has returned them
				if _, err := c.RetryParked(ctx, g.Name); err != nil {
					return false, err
				}
			}
		}
		for _, err := range c.Timers(ctx) {
			if err != nil {
				return false, err
			}
			pending++
		}
		after, _, err := c.Position(ctx) // a timer that fires between the two lists is in neither
		if err != nil {
			return false, err
		}
		drained := pending == 0 && after == before
		if drained || groups == 0 {
			return groups > 0, nil
		}
		remaining(pending)
		if sleep.For(ctx, 100*time.Millisecond) != nil {
			return false, fmt.Errorf("%d events and timers still wait: %w", pending, ctx.Err())
		}
	}
}

// finishJobs settles events until ctx ends.
func finishJobs(ctx context.Context, c *client.Client) {
	for sleep.For(ctx, 100*time.Millisecond) == nil {
		deliveries, _ := c.Lease(ctx, jobGroup, client.LeaseOptions{Worker: "last", Max: 100, Run: 100, Wait: time.Second})
		for _, d := range deliveries {
			_ = c.Settle(ctx, d, nil) // on failure, the event is redelivered
		}
	}
}

package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"time"

	"cairn/client"
	"cairn/event"
)

// situation is what an agent must know to claim a task.
type situation struct {
	budget, cost int
	outcome      string // the type of an earlier decision on this task
}

// claim charges a task's cost to the budget that all agents of the tenant share, or declines the task.
func (b board) claim(ctx context.Context, stream, agent string) (claimed bool, err error) {
	budget := []event.QueryItem{{Types: []string{"BudgetFunded", "TaskClaimed", "CostRefunded"}}}
	made, err := client.Decide(ctx, b.c, client.Decider[situation]{
		Streams:      []string{stream},
		Query:        event.Query{StreamPrefix: b.prefix, Items: budget},
		FailOnErased: true,
		Fold: func(s *situation, e *event.Event) error {
			var f fact
			err := json.Unmarshal(e.Data, &f)
			s.budget += f.Amount
			s.cost += f.Cost
			if e.Stream == stream && (e.Type == "TaskClaimed" || e.Type == "TaskDeclined" || e.Type == "TaskWithdrawn") {
				s.outcome = e.Type
			}
			return err
		},
		Decide: func(s *situation) ([]event.Event, error) {
			switch {
			case s.outcome != "": // the task was withdrawn, or the previous agent crashed after its decision
				return nil, nil
			case s.cost > s.budget:
				return fact{By: agent}.as("TaskDeclined"), nil
			}
			return fact{By: agent, Amount: -s.cost}.as("TaskClaimed"), nil
		},
	})
	if len(made.Events) > 0 {
		return made.Events[0].Type == "TaskClaimed", err
	}
	return made.State.outcome == "TaskClaimed", err
}

// work completes tasks until ctx is cancelled. The consumer group leases each task to one agent at a time.
func (b board) work(ctx context.Context, agent string, pace time.Duration, stdout io.Writer) error {
	return b.c.Work(ctx, b.group, func(ctx context.Context, d *client.Delivery) error {
		claimed, err := b.claim(ctx, d.Event.Stream, agent)
		if err != nil || !claimed {
			return err
		}
		fmt.Fprintf(stdout, "%s: %s %s, attempt %d\n", agent, d.Key, d.Event.Data, d.Attempt)
		return b.complete(ctx, d, agent, func() error {
			select {
			case <-time.After(pace): // simulate a call to a language model
				return nil
			case <-ctx.Done(): // the lease was lost, or the agent is stopping
				return context.Cause(ctx)
			}
		})
	}, client.WorkOptions{Worker: agent})
}

// complete reads a task, thinks, and appends the result only if the agent has seen all of the task's events.
func (b board) complete(ctx context.Context, d *client.Delivery, agent string, think func() error) error {
	t, read, err := client.LoadRead(ctx, b.c, client.Decider[task]{Streams: []string{d.Event.Stream}, Fold: (*task).fold})
	if err != nil || t.finished {
		return err
	}
	if err := think(); err != nil {
		return err
	}
	for !t.finished {
		_, err := b.c.AppendOn(ctx, read, client.Writes{Events: fact{By: agent}.as("TaskCompleted")}, client.Settles(d))
		if p, ok := errors.AsType[*client.Problem](err); !ok || p.Code != client.CodeConditionFailed {
			return err
		}
		var missed []event.Event
		if missed, read, err = b.c.Missed(ctx, read); err != nil {
			return err // for example after an erasure; the group redelivers the task
		}
		for i := range missed { // a refund does not affect the result, but a withdrawal does
			if err := t.fold(&missed[i]); err != nil {
				return err
			}
		}
	}
	return nil
}

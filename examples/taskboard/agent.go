package main

import (
	"context"
	"encoding/json"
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
func (b board) claim(ctx context.Context, task, agent string) (claimed bool, err error) {
	budget := []event.QueryItem{{Types: []string{"BudgetFunded", "TaskClaimed", "CostRefunded"}}}
	made, err := client.Decide(ctx, b.c, client.Decider[situation]{
		Streams:      []string{task},
		Query:        event.Query{StreamPrefix: b.prefix, Items: budget},
		FailOnErased: true,
		Fold: func(s *situation, e *event.Event) error {
			var f fact
			err := json.Unmarshal(e.Data, &f)
			s.budget += f.Amount
			s.cost += f.Cost
			if e.Stream == task && (e.Type == "TaskClaimed" || e.Type == "TaskDeclined") {
				s.outcome = e.Type
			}
			return err
		},
		Decide: func(s *situation) ([]event.Event, error) {
			switch {
			case s.outcome != "": // the previous agent crashed after its decision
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
		select {
		case <-time.After(pace): // simulate work
		case <-ctx.Done(): // the lease was lost, or the agent is stopping
			return context.Cause(ctx)
		}
		_, err = b.c.Append(ctx, d.Event.Stream, fact{By: agent}.as("TaskCompleted"), client.Settles(d))
		return err
	}, client.WorkOptions{Worker: agent})
}

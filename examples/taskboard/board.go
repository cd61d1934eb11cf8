package main

import (
	"context"
	_ "embed"
	"encoding/json"
	"fmt"
	"regexp"

	"cairn/client"
	"cairn/event"
	"cairn/examples/internal/define"
)

//go:embed definitions/projections/task.yaml
var taskYAML []byte

// board is the tasks and the budget of one tenant.
type board struct {
	c      *client.Client
	prefix string // begins all of the tenant's streams and row keys
	group  string // the consumer group of its agents
}

// tenantID excludes dots, so that no tenant's prefix includes another tenant.
var tenantID = regexp.MustCompile(`^[a-z0-9]{1,32}$`)

func newBoard(c *client.Client, tenant string) (board, error) {
	if !tenantID.MatchString(tenant) {
		return board{}, fmt.Errorf("tenant %q: use 1 to 32 lower-case letters and digits", tenant)
	}
	return board{c: c, prefix: tenant + ".", group: "agents-" + tenant}, nil
}

// fact is the data of the board's events.
type fact struct {
	Title  string `json:"title,omitzero"`
	Cost   int    `json:"cost,omitzero"`
	Amount int    `json:"amount,omitzero"` // the change of the budget
	By     string `json:"by,omitzero"`
}

func (f fact) as(typ string) []event.Event {
	data, _ := json.Marshal(f) // strings and integers always encode
	return []event.Event{{Type: typ, Data: data}}
}

// setUp defines the shared projection and the tenant's consumer group. Only this needs an administrator.
func (b board) setUp(ctx context.Context) error {
	if err := define.Apply(ctx, b.c, taskYAML); err != nil {
		return err
	}
	match := fmt.Appendf(nil, `{"types":["TaskAdded"],"stream_prefix":%q}`, b.prefix)
	_, err := b.c.DefineGroup(ctx, b.group, client.GroupDefinition{Match: match, Start: "beginning", Lease: "5s"})
	return err
}

func (b board) fund(ctx context.Context, amount int) error {
	_, err := b.c.Append(ctx, b.prefix+"budget", fact{Amount: amount}.as("BudgetFunded"))
	return err
}

func (b board) add(ctx context.Context, id string, cost int, title string) error {
	_, err := b.c.Append(ctx, b.prefix+"task-"+id, fact{Title: title, Cost: cost}.as("TaskAdded"), client.ExpectVersion(0))
	return err
}

// task is the state of one task.
type task struct{ added, finished bool }

func (t *task) fold(e *event.Event) error {
	switch e.Type {
	case "TaskAdded":
		t.added = true
	case "TaskDeclined", "TaskWithdrawn", "TaskCompleted":
		t.finished = true
	}
	return nil
}

func (b board) withdraw(ctx context.Context, id string) error {
	_, err := client.Decide(ctx, b.c, client.Decider[task]{
		Streams: []string{b.prefix + "task-" + id},
		Fold:    (*task).fold,
		Decide: func(t *task) ([]event.Event, error) {
			if !t.added || t.finished {
				return nil, fmt.Errorf("task %s does not exist, or has finished", id)
			}
			return fact{}.as("TaskWithdrawn"), nil
		},
	})
	return err
}

// search returns a page of the tasks whose titles contain text, and their total.
func (b board) search(ctx context.Context, text, after string) (client.RowPage, error) {
	return b.c.RowsPage(ctx, "task", client.RowsOptions{
		Prefix: b.prefix,
		Where:  "has(state.title) && nocase(state.title).contains(nocase(params.text))",
		Params: map[string]string{"text": text},
		After:  after,
		Limit:  15,
		Count:  true,
	})
}

// refund compensates all claims of one agent. It can be repeated, because each correction's ID derives from its claim.
func (b board) refund(ctx context.Context, agent string) error {
	claims := event.Query{StreamPrefix: b.prefix, Items: []event.QueryItem{{Types: []string{"TaskClaimed"}}}}
	for e, err := range b.c.AllOfQuery(ctx, claims, client.ReadOptions{}) {
		if err != nil {
			return err
		}
		var claim fact
		if err := json.Unmarshal(e.Data, &claim); err != nil {
			return err
		}
		if e.Erased || claim.By != agent {
			continue
		}
		correction := fact{Amount: -claim.Amount}.as("CostRefunded")
		correction[0].ID = client.ReactionID(&e, "refund", 0)
		correction[0].Compensates = e.ID
		if _, err := b.c.Append(ctx, e.Stream, correction); err != nil {
			return err
		}
	}
	return nil
}

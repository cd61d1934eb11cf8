package main

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"

	"cairn/bench/shop"
	"cairn/bench/turn"
	"cairn/client"
	"cairn/client/process"
	"cairn/event"
)

// The event types of jobs and workflows. The data of each is a number.
const (
	requestedType = "TaskRequested"
	signalType    = "TaskApproved"
	resultType    = "TaskComputed"
)

// tasks runs the jobs or workflows of package shop in Cairn. bench/peers/engines does the same with River and DBOS.
type tasks struct {
	client *client.Client
	name   string // of the consumer group or workflow, and the category of the streams with the results

	waiting turn.Milestone // the workflow has stored the steps before its signal
	ended   turn.Milestone // the end of the task is stored
}

// prepareTasks starts a worker, and returns after its first tasks. The work removes its definitions.
func prepareTasks(ctx context.Context, o *turn.Order) (turn.Work, error) {
	c, err := connectCairn(o, o.Nodes, o.Fixed)
	if err != nil {
		return nil, err
	}
	t := &tasks{client: c, name: fmt.Sprint("task", o.First)}
	all := &turn.Tasks{Order: o, Do: t.doJob, Stored: t.stored}
	define := t.defineGroup
	if o.Work == turn.Workflow {
		all.Do = t.doWorkflow
		define = t.defineWorkflow
	}
	// The cluster would retry a failed handler, which would hide the failure in a low rate.
	failures := make(chan error, 1)
	workers, err := define(ctx, client.WorkOptions{Parallel: o.Callers, Failed: func(_ *client.Delivery, err error) { offer(failures, err) }})
	if err != nil {
		return nil, err
	}
	workers = append(workers, func(ctx context.Context) error {
		select {
		case err := <-failures:
			return err
		case <-ctx.Done():
			return nil
		}
	})
	working, stop := startWorkers(ctx, c, t.name, o.Work == turn.Workflow, workers...)
	if err := all.Prime(working); err != nil {
		return nil, errors.Join(err, stop())
	}
	return func(_ context.Context, p turn.Period) (turn.Outcome, error) {
		outcome, err := all.Run(working, p)
		return outcome, errors.Join(err, stop())
	}, nil
}

func numberEvent(typ string, number int, tags ...string) []event.Event {
	return []event.Event{{Type: typ, Tags: tags, Data: strconv.AppendInt(nil, int64(number), 10)}}
}

// taskOf returns the number of the task that a stream with results belongs to.
func (t *tasks) taskOf(stream string) (int, error) {
	return strconv.Atoi(strings.TrimPrefix(stream, t.name+"-"))
}

func (t *tasks) stored(ctx context.Context) (map[int][]int, error) {
	stored := map[int][]int{}
	for e, err := range t.client.AllEvents(ctx, t.filter(resultType), client.ReadOptions{}) {
		if err != nil {
			return nil, err
		}
		task, err := t.taskOf(e.Stream)
		if err != nil {
			return nil, err
		}
		result, err := strconv.Atoi(string(e.Data))
		if err != nil {
			return nil, err
		}
		stored[task] = append(stored[task], result)
	}
	return stored, nil
}

func (t *tasks) filter(typ string) event.Filter {
	return event.Filter{Category: t.name, Query: event.Query{Items: []event.QueryItem{{Types: []string{typ}}}}}
}

// defineGroup creates the consumer group of the jobs, and returns its worker.
func (t *tasks) defineGroup(ctx context.Context, o client.WorkOptions) ([]func(context.Context) error, error) {
	match := fmt.Appendf(nil, `{"category":%q,"types":[%q]}`, t.name, requestedType)
	_, err := t.client.DefineGroup(ctx, t.name, client.GroupDefinition{Match: match})
	work := func(ctx context.Context) error { return t.client.Work(ctx, t.name, t.handleJob, o) }
	return []func(context.Context) error{work}, err
}

func (t *tasks) doJob(ctx context.Context, task int) error {
	if _, err := t.client.Append(ctx, fmt.Sprintf("%s-%d", t.name, task), numberEvent(requestedType, task)); err != nil {
		return err
	}
	return t.ended.Await(ctx, task)
}

// handleJob stores the answer and acknowledges the delivery in one commit.
func (t *tasks) handleJob(ctx context.Context, d *client.Delivery) error {
	task, err := strconv.Atoi(string(d.Event.Data))
	if err != nil {
		return err
	}
	if _, err := t.client.Append(ctx, d.Event.Stream, numberEvent(resultType, shop.Step(task)), client.Settles(d)); err != nil {
		return err
	}
	t.ended.Reach(task)
	return nil
}

// defineWorkflow defines the workflow. It returns its worker, and a subscriber that reports the ends of workflows.
func (t *tasks) defineWorkflow(ctx context.Context, o client.WorkOptions) ([]func(context.Context) error, error) {
	d := process.Definition{Name: t.name, Key: t.name, Begins: requestedType, Hears: []string{signalType}, Run: t.workflow}
	work := func(ctx context.Context) error { return d.Work(ctx, t.client, o) }
	return []func(context.Context) error{work, t.followEnds}, d.Define(ctx, t.client)
}

func (t *tasks) followEnds(ctx context.Context) error {
	for e, err := range t.client.Follow(ctx, client.FollowOptions{Filter: t.filter(t.name + ".Ended")}) {
		if err != nil {
			return err
		}
		task, err := t.taskOf(e.Stream)
		if err != nil {
			return err
		}
		t.ended.Reach(task)
	}
	return nil
}

func (t *tasks) doWorkflow(ctx context.Context, task int) error {
	stream := fmt.Sprintf("request-%s-%d", t.name, task)
	tag := fmt.Sprintf("%s:%d", t.name, task)
	if _, err := t.client.Append(ctx, stream, numberEvent(requestedType, task, tag)); err != nil {
		return err
	}
	if err := t.waiting.Await(ctx, task); err != nil {
		return err
	}
	if _, err := t.client.Append(ctx, stream, numberEvent(signalType, shop.Signal(task), tag)); err != nil {
		return err
	}
	return t.ended.Await(ctx, task)
}

func (t *tasks) workflow(p *process.Process) error {
	step := func(input int) (int, error) {
		return process.Do(p, resultType, func(context.Context, *process.Step) (int, error) { return shop.Step(input), nil })
	}
	task, err := strconv.Atoi(string(p.Begun.Data))
	if err != nil {
		return err
	}
	value := task
	for range shop.StepsBeforeSignal {
		if value, err = step(value); err != nil {
			return err
		}
	}
	t.waiting.Reach(task)
	approved := p.WaitFor(shop.SignalTimeout, signalType)
	if approved == nil {
		return errors.New("the wait for the signal timed out")
	}
	signal, err := strconv.Atoi(string(approved.Data))
	if err != nil {
		return err
	}
	_, err = step(value + signal)
	return err
}

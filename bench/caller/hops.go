package main

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"cairn/bench/measure"
	"cairn/bench/turn"
	"cairn/client"
	"cairn/client/process"
	"cairn/event"
)

// hops measures the time from the call of Append until a worker starts the handler or the workflow step for that event.
// Each of the order's callers is one key of the consumer group, or one workflow.
type hops struct {
	client  *client.Client
	name    string                   // of the consumer group or workflow, and the type of the measured events
	idle    chan string              // tags that are ready for an event, longest idle first
	started map[string]chan struct{} // by tag; receives a value when the worker starts on an event
}

// prepareHops starts a worker, and returns after its first hop. The work removes its definitions, which would slow later turns.
func prepareHops(ctx context.Context, o *turn.Order) (turn.Work, error) {
	c, err := connectCairn(o, o.Nodes, o.Fixed)
	if err != nil {
		return nil, err
	}
	h := &hops{client: c, name: fmt.Sprint("hop", o.First), idle: make(chan string, o.Callers), started: map[string]chan struct{}{}}
	for i := range o.Callers {
		h.started[fmt.Sprintf("%s:%d", h.name, i)] = make(chan struct{}, 1)
	}
	define := h.defineGroup
	if o.Work == "workflow" {
		define = h.defineWorkflows
	}
	runWorker, err := define(ctx, client.WorkOptions{Parallel: o.Callers})
	if err != nil {
		return nil, err
	}
	working, stop := startWorkers(ctx, c, h.name, o.Work == "workflow", runWorker)
	if err := h.hop(working); err != nil {
		return nil, errors.Join(err, stop())
	}
	return func(_ context.Context, p turn.Period) (turn.Outcome, error) {
		took, err := measure.Arrivals(working, o.Rate, p.Begin, p.End, h.hop)
		return turn.Outcome{Took: took}, errors.Join(err, stop())
	}, nil
}

// startWorkers runs the workers of a consumer group or workflow. The context ends when one of them fails. stop ends the
// workers, removes the definitions and returns any failure.
func startWorkers(ctx context.Context, c *client.Client, name string, isWorkflow bool, workers ...func(context.Context) error) (_ context.Context, stop func() error) {
	working, cancel := context.WithCancelCause(ctx)
	var running sync.WaitGroup
	for _, run := range workers {
		running.Go(func() { cancel(run(working)) })
	}
	return working, func() error {
		failure := context.Cause(working)
		cancel(nil)
		running.Wait()
		if isWorkflow {
			failure = errors.Join(failure, c.DeleteProjection(ctx, name))
		}
		return errors.Join(failure, c.DeleteGroup(ctx, name))
	}
}

// defineGroup creates the consumer group, and returns its worker.
func (h *hops) defineGroup(ctx context.Context, o client.WorkOptions) (func(context.Context) error, error) {
	for tag := range h.started {
		h.idle <- tag
	}
	handle := func(_ context.Context, d *client.Delivery) error {
		offer(h.started[d.Event.Tags[0]], struct{}{})
		offer(h.idle, d.Event.Tags[0])
		return nil
	}
	match := fmt.Appendf(nil, `{"types":[%q]}`, h.name)
	_, err := h.client.DefineGroup(ctx, h.name, client.GroupDefinition{Match: match, Key: "tag:" + h.name})
	return func(ctx context.Context) error { return h.client.Work(ctx, h.name, handle, o) }, err
}

// defineWorkflows appends the start events of the workflows, and returns their worker.
func (h *hops) defineWorkflows(ctx context.Context, o client.WorkOptions) (func(context.Context) error, error) {
	d := process.Definition{Name: h.name, Key: h.name, Begins: "Opened", Hears: []string{h.name}, Run: h.workflow}
	if err := d.Define(ctx, h.client); err != nil {
		return nil, err
	}
	var starts []event.Event
	for tag := range h.started {
		starts = append(starts, event.Event{Type: d.Begins, Tags: []string{tag}})
	}
	_, err := h.client.Append(ctx, "hops", starts)
	return func(ctx context.Context) error { return d.Work(ctx, h.client, o) }, err
}

// workflow waits for an event with a timeout, runs a step, and restarts, so that every hop has the same history.
func (h *hops) workflow(p *process.Process) error {
	tag := p.Begun.Tags[0]
	isSuspended := true
	defer func() {
		if isSuspended {
			offer(h.idle, tag)
		}
	}()
	p.WaitFor(24*time.Hour, h.name)
	isSuspended = false
	_, err := process.Do(p, "Handled", func(context.Context, *process.Step) (any, error) {
		offer(h.started[tag], struct{}{})
		return nil, nil
	})
	if err == nil {
		p.Restart(nil)
	}
	return err
}

// offer sends a value unless the channel is full, so that a redelivery cannot block the worker.
func offer[T any](to chan<- T, value T) {
	select {
	case to <- value:
	default:
	}
}

// hop appends one event, and waits until the worker has started on it.
func (h *hops) hop(ctx context.Context) error {
	var tag string
	select {
	case tag = <-h.idle:
	case <-ctx.Done():
		return ctx.Err()
	}
	if _, err := h.client.Append(ctx, "hops", []event.Event{{Type: h.name, Tags: []string{tag}}}); err != nil {
		return err
	}
	select {
	case <-h.started[tag]:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

package process

import (
	"context"
	"encoding/json/v2"
	"errors"
	"fmt"

	"cairn/client"
	"cairn/client/api"
	"cairn/event"
	rules "cairn/feature/process"
	"cairn/feature/process/memory"
)

// worker executes the instances of one workflow definition.
type worker struct {
	def           *Definition
	report        reporter
	id            string // random ID that lets nodes distinguish a deployment from a nondeterministic function
	callSequences *callSequences
	logsErrors    bool // the worker has a client, but no Failed callback

	// Deciding steps read from one of these.
	client    *client.Client
	simulated *memory.Cluster
}

// reporter sends a report to a node, or to the cluster of a [Test].
type reporter func(ctx context.Context, d *client.Delivery, r *api.ProcessReport) (api.ProcessReply, error)

func newWorker(d *Definition, report reporter) *worker {
	return &worker{def: d, report: report, id: event.NewID(), callSequences: &callSequences{of: map[instanceID][]string{}}}
}

// Work runs a worker for this workflow until ctx is done. Instances are distributed among all workers of the
// definition, as with [client.Client.Work].
//
// Work first calls [Definition.Define]. If the consumer group must be changed and the client's token lacks the
// permission, the error includes the command for an administrator to run.
func (d Definition) Work(ctx context.Context, c *client.Client, o client.WorkOptions) error {
	if err := d.check(true); err != nil {
		return err
	}
	if err := d.Define(ctx, c); err != nil {
		return err
	}
	o.Erased = true // the node decides how to handle erased events
	w := newWorker(&d, c.ReportProcess)
	w.client = c
	w.logsErrors = o.Failed == nil
	return c.Work(ctx, d.Name, w.handle, o)
}

// Define creates the workflow's consumer group and the projection that lists its instances. If the group exists, Define
// adds any missing event types and keeps its other settings. Run may be nil for this call. If it is set, the caller is a
// worker, and Define logs a warning about added types or another start type, because the worker differs from the released definition.
//
// Events appended before the first definition do not start instances. If you run [Definition.Work] in a goroutine, call
// Define before the application accepts requests.
func (d Definition) Define(ctx context.Context, c *client.Client) error {
	if err := d.check(false); err != nil {
		return err
	}
	added, oldStart, err := d.changes(ctx, c)
	if err != nil {
		return err
	}
	err = c.DefineProcesses(ctx, d.Name, *d.form())
	if err == nil && d.Run != nil && len(added) > 0 {
		c.Logger().Warn("cairn worker changed a workflow definition; update your definitions folder, if any", "process", d.Name, "added_types", added)
	}
	if err == nil && d.Run != nil && oldStart != "" && oldStart != d.Begins {
		c.Logger().Warn("cairn worker changed the start type of a workflow; update your definitions folder, if any", "process", d.Name, "from", oldStart, "to", d.Begins)
	}
	if client.IsNotFound(err) {
		return fmt.Errorf("the nodes are older than this client and do not support workflows yet: upgrade them first: %w", err)
	}
	return err
}

// changes returns the event types that d would add to an existing definition, and the start type of that definition, if it is known.
func (d *Definition) changes(ctx context.Context, c *client.Client) (added []string, oldStart string, err error) {
	g, err := c.Group(ctx, d.Name)
	if p, ok := errors.AsType[*client.Problem](err); ok && (p.Code == client.CodeNotFound || p.Code == client.CodeForbidden) {
		return nil, "", nil // the definition request reports any permission that it lacks
	}
	if err != nil {
		return nil, "", err
	}
	var match struct {
		Types []string `json:"types"`
	}
	if err := json.Unmarshal(g.Match, &match); err != nil {
		return nil, "", fmt.Errorf("decode group %s: %w", d.Name, err)
	}
	return rules.Types(d.Name, d.form(), match.Types)[len(match.Types):], g.Begins, nil
}

func (d *Definition) form() *api.ProcessDefinition {
	return &api.ProcessDefinition{Key: d.Key, Begins: d.Begins, Hears: d.Hears}
}

// check validates the definition. If runs is true, Run must be set.
func (d *Definition) check(runs bool) error {
	err := rules.Check(d.Name, d.form())
	if runs && d.Run == nil {
		err = errors.Join(err, errors.New("there is no Run"))
	}
	if err != nil {
		return fmt.Errorf("definition of workflow %s: %w", d.Name, err)
	}
	return nil
}

// handle is the consumer group handler, called for each event that starts or wakes an instance.
func (w *worker) handle(ctx context.Context, d *client.Delivery) error {
	p := &Process{run: run{w: w, ctx: ctx, delivery: d}}
	p.report = api.ProcessReport{
		Begins:   w.def.Begins,
		Hears:    w.def.Hears,
		Worker:   w.id,
		Position: d.Event.Position,
		Fence:    d.Fence,
		Attempt:  uint32(d.Attempt),
	}
	return p.handle()
}

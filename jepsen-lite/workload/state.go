package workload

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"cairn/client"
	"cairn/jepsen-lite/history"
)

// patience is how long a workload may need to set up its projections or schemas.
const patience = 30 * time.Second

// readState reads rows of a projection and records the result.
func (a *Actor) readState(ctx context.Context, node int, what history.StateRead) {
	op := a.begin(node)
	c, _ := a.via(node)
	err := answerState(ctx, c, &what)
	what.Local = what.Local || a.session != nil
	var absent *client.Problem
	if client.IsNotFound(err) && errors.As(err, &absent) && absent.Position > 0 {
		what.Missing = true
		what.AsOf = absent.Position
		err = nil
	}
	op.State = &what
	a.end(op, err)
}

// answerState reads rows and adds them to the request.
func answerState(ctx context.Context, c *client.Client, what *history.StateRead) error {
	o := client.StateOptions{AtPosition: what.AtPosition, AtVersion: what.AtVersion, Local: what.Local, MinPosition: what.MinPosition}
	if what.AtTime > 0 {
		o.AtTime = time.Unix(0, what.AtTime)
	}
	switch {
	case what.History:
		asked := client.HistoryOptions{After: what.After, Limit: what.Limit, Local: what.Local, MinPosition: what.MinPosition}
		for change, err := range c.RowHistory(ctx, what.Projection, what.Key, asked) {
			if err != nil {
				return err
			}
			what.Rows = append(what.Rows, history.Row{Key: what.Key, State: string(change.State), Position: change.Position})
			what.AsOf, what.Generation = change.AsOf, change.Generation
		}
	case what.Key != "":
		row, err := c.Row(ctx, what.Projection, what.Key, o)
		if err != nil {
			return err
		}
		what.Rows = []history.Row{Row(&row)}
		what.AsOf = row.AsOf
		what.Generation = row.Generation
		what.Final = row.Final
	default:
		for row, err := range c.Rows(ctx, what.Projection, client.RowsOptions{Prefix: what.Prefix, Limit: what.Limit, StateOptions: o}) {
			if err != nil {
				return err
			}
			what.Rows = append(what.Rows, Row(&row))
			what.AsOf = row.AsOf
			what.Generation = row.Generation
		}
	}
	return nil
}

// Row converts a row for the history.
func Row(r *client.Row) history.Row {
	row := history.Row{Key: r.Key, State: string(r.State), Events: r.Events, Position: r.Position}
	if r.Failed != nil {
		row.Failed = r.Failed.Position
	}
	return row
}

// define defines a projection and records the result.
func (a *Actor) define(ctx context.Context, node int, name, definition string) (generation uint64, err error) {
	op := a.begin(node)
	op.Define = &history.Define{Projection: name, Body: json.RawMessage(definition)}
	d, err := a.of.clients[node].DefineProjection(ctx, name, []byte(definition))
	// The model expects a redefinition to drop deleted events. Consent is given only on request, because older nodes reject it.
	if problem, ok := errors.AsType[*client.Problem](err); ok && problem.Code == client.CodeDropsDeleted {
		d, _, err = a.of.clients[node].DefineProjectionWith(ctx, name, []byte(definition), client.DefineOptions{DropDeleted: true})
	}
	op.Define.Generation = d.Generation
	a.end(op, err)
	return d.Generation, err
}

// remove deletes a projection and records the result.
func (a *Actor) remove(ctx context.Context, node int, name string) {
	op := a.begin(node)
	op.Define = &history.Define{Projection: name, Deleted: true}
	a.end(op, a.of.clients[node].DeleteProjection(ctx, name))
}

// Register registers a schema, waits until it is active or times out, and records the result.
func (a *Actor) Register(ctx context.Context, node int, typ string, number uint32, registration string) error {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	op := a.begin(node)
	op.Define = &history.Define{Type: typ, Number: number, Body: json.RawMessage(registration)}
	_, err := a.of.clients[node].RegisterSchema(ctx, typ, number, []byte(registration))
	a.end(op, err)
	return err
}

// begin starts an operation; end records it with its result.
func (a *Actor) begin(node int) history.Op {
	_, name := a.via(node)
	return history.Op{Client: a.number, Workload: a.workload, Node: name, Start: a.of.opts.Recorder.Now()}
}

func (a *Actor) end(op history.Op, err error) history.Op {
	op.End = a.of.opts.Recorder.Now()
	op.Outcome, op.Code, op.Detail = outcome(err)
	a.of.opts.Recorder.Op(op)
	return op
}

// projections lists the projections with which a workload begins.
type projections []struct{ name, definition string }

func (all projections) define(a *Actor, ctx context.Context) error {
	for _, p := range all {
		if err := a.defineLive(ctx, p.name, p.definition); err != nil {
			return err
		}
	}
	return nil
}

// defineLive defines a projection and returns when it is live.
func (a *Actor) defineLive(ctx context.Context, name, definition string) error {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	for {
		node := a.AnyNode()
		generation, err := a.define(ctx, node, name, definition)
		if err == nil {
			err = a.of.clients[node].WaitLive(ctx, name, generation, nil)
		}
		if err == nil {
			return nil
		}
		if ctx.Err() != nil || client.IsBadDefinition(err) {
			return fmt.Errorf("projection %s: %w", name, err)
		}
		time.Sleep(100 * time.Millisecond)
	}
}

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
func (a *Actor) readState(ctx context.Context, node int, request history.StateRead) {
	op := a.begin(node)
	c, _ := a.via(node)
	err := answerState(ctx, c, &request)
	request.Local = request.Local || a.session != nil
	var absent *client.Problem
	if client.IsNotFound(err) && errors.As(err, &absent) && absent.Position > 0 {
		request.Missing = true
		request.AsOf = absent.Position
		err = nil
	}
	op.State = &request
	a.end(op, err)
}

// answerState reads rows and adds them to the request.
func answerState(ctx context.Context, c *client.Client, request *history.StateRead) error {
	o := client.StateOptions{AtPosition: request.AtPosition, AtVersion: request.AtVersion, Local: request.Local, MinPosition: request.MinPosition}
	if request.AtTime > 0 {
		o.AtTime = time.Unix(0, request.AtTime)
	}
	switch {
	case request.History:
		asked := client.HistoryOptions{After: request.After, Limit: request.Limit, Local: request.Local, MinPosition: request.MinPosition}
		for change, err := range c.RowHistory(ctx, request.Projection, request.Key, asked) {
			if err != nil {
				return err
			}
			request.Rows = append(request.Rows, history.Row{Key: request.Key, State: string(change.State), Position: change.Position})
			request.AsOf, request.Generation = change.AsOf, change.Generation
		}
	case request.Key != "":
		row, err := c.Row(ctx, request.Projection, request.Key, o)
		if err != nil {
			return err
		}
		request.Rows = []history.Row{Row(&row)}
		request.AsOf = row.AsOf
		request.Generation = row.Generation
		request.Final = row.Final
	default:
		for row, err := range c.Rows(ctx, request.Projection, client.RowsOptions{Prefix: request.Prefix, Limit: request.Limit, StateOptions: o}) {
			if err != nil {
				return err
			}
			request.Rows = append(request.Rows, Row(&row))
			request.AsOf = row.AsOf
			request.Generation = row.Generation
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

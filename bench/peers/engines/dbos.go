//go:build engines

package main

import (
	"context"
	"fmt"
	"log/slog"

	"github.com/dbos-inc/dbos-transact-golang/dbos"
	"github.com/jackc/pgx/v5/pgxpool"

	"cairn/bench/shop"
	"cairn/bench/turn"
)

const (
	stepName    = "compute"
	signalTopic = "approved"

	// selectSteps returns the results of the steps of a turn's successful workflows. DBOS stores them as JSON in base64.
	selectSteps = `SELECT split_part(workflow_uuid, '-', 2)::bigint, convert_from(decode(step.output, 'base64'), 'UTF8')::bigint
		FROM dbos.operation_outputs step JOIN dbos.workflow_status workflow USING (workflow_uuid)
		WHERE starts_with(workflow_uuid, $1) AND function_name = $2 AND status = 'SUCCESS' ORDER BY function_id`
)

type workflows struct {
	engine  dbos.Context
	prefix  string         // of the IDs of the turn's workflows
	waiting turn.Milestone // the workflow has stored the steps before its signal
}

func startDBOS(ctx context.Context, o *turn.Order, db *pgxpool.Pool, logger *slog.Logger) (*turn.Tasks, error) {
	engine, err := dbos.NewContext(ctx, dbos.Config{AppName: "bench", SystemDBPool: db, Logger: logger})
	if err != nil {
		return nil, err
	}
	w := &workflows{engine: engine, prefix: fmt.Sprintf("task%d-", o.First)}
	dbos.RegisterWorkflow(engine, w.workflow)
	stored := func(ctx context.Context) (map[int][]int, error) {
		return selectResults(ctx, db, selectSteps, w.prefix, stepName)
	}
	return &turn.Tasks{Order: o, Do: w.do, Stored: stored}, dbos.Launch(engine)
}

func (w *workflows) do(ctx context.Context, task int) error {
	id := fmt.Sprint(w.prefix, task)
	handle, err := dbos.RunWorkflow(w.engine, w.workflow, task, dbos.WithWorkflowID(id))
	if err != nil {
		return err
	}
	if err := w.waiting.Await(ctx, task); err != nil {
		return err
	}
	if err := dbos.Send(w.engine, id, shop.Signal(task), signalTopic); err != nil {
		return err
	}
	_, err = handle.GetResult()
	return err
}

func (w *workflows) workflow(ctx dbos.Context, task int) (value int, err error) {
	defer w.waiting.Reach(task) // so that the caller also learns of a failure before the wait
	step := func(input int) (int, error) {
		return dbos.RunAsStep(ctx, func(context.Context) (int, error) { return shop.Step(input), nil }, dbos.WithStepName(stepName))
	}
	value = task
	for range shop.StepsBeforeSignal {
		if value, err = step(value); err != nil {
			return 0, err
		}
	}
	w.waiting.Reach(task)
	signal, err := dbos.Recv[int](ctx, signalTopic, shop.SignalTimeout)
	if err != nil {
		return 0, err
	}
	return step(value + signal)
}

//go:build engines

package main

import (
	"context"
	"log/slog"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/riverqueue/river"
	"github.com/riverqueue/river/riverdriver/riverpgxv5"
	"github.com/riverqueue/river/rivermigrate"

	"cairn/bench/shop"
	"cairn/bench/turn"
)

const (
	// fetchCooldown is the lowest that River allows. Its default of 100 ms would limit a caller to ten jobs per second.
	fetchCooldown = time.Millisecond
	// pollInterval bounds the delay of a job whose notification River has suppressed during the cooldown.
	pollInterval = 20 * time.Millisecond
)

type jobArgs struct {
	Turn int `json:"turn"`
	Task int `json:"task"`
}

func (jobArgs) Kind() string { return "task" }

// jobWorker stores the answer and completes the job in one transaction.
type jobWorker struct {
	river.WorkerDefaults[jobArgs]
	db    *pgxpool.Pool
	ended turn.Milestone
}

func (w *jobWorker) Work(ctx context.Context, job *river.Job[jobArgs]) error {
	err := pgx.BeginFunc(ctx, w.db, func(tx pgx.Tx) error {
		if _, err := tx.Exec(ctx, `INSERT INTO answers VALUES ($1, $2, $3)`, job.Args.Turn, job.Args.Task, shop.Step(job.Args.Task)); err != nil {
			return err
		}
		_, err := river.JobCompleteTx[*riverpgxv5.Driver](ctx, tx, job)
		return err
	})
	if err == nil {
		w.ended.Reach(job.Args.Task)
	}
	return err
}

func startRiver(ctx context.Context, o *turn.Order, db *pgxpool.Pool, logger *slog.Logger) (*turn.Tasks, error) {
	driver := riverpgxv5.New(db)
	migrator, err := rivermigrate.New(driver, &rivermigrate.Config{Logger: logger})
	if err != nil {
		return nil, err
	}
	if _, err := migrator.Migrate(ctx, rivermigrate.DirectionUp, nil); err != nil {
		return nil, err
	}
	if _, err := db.Exec(ctx, `CREATE TABLE IF NOT EXISTS answers (turn bigint, task bigint, result bigint NOT NULL, PRIMARY KEY (turn, task))`); err != nil {
		return nil, err
	}
	worker := &jobWorker{db: db}
	workers := river.NewWorkers()
	river.AddWorker(workers, worker)
	queue, err := river.NewClient(driver, &river.Config{
		Queues:            map[string]river.QueueConfig{river.QueueDefault: {MaxWorkers: o.Callers}},
		Workers:           workers,
		FetchCooldown:     fetchCooldown,
		FetchPollInterval: pollInterval,
		Logger:            logger,
	})
	if err != nil {
		return nil, err
	}
	do := func(ctx context.Context, task int) error {
		if _, err := queue.Insert(ctx, jobArgs{Turn: o.First, Task: task}, nil); err != nil {
			return err
		}
		return worker.ended.Await(ctx, task)
	}
	stored := func(ctx context.Context) (map[int][]int, error) {
		return selectResults(ctx, db, `SELECT task, result FROM answers WHERE turn = $1`, o.First)
	}
	return &turn.Tasks{Order: o, Do: do, Stored: stored}, queue.Start(ctx)
}

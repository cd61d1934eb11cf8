//go:build engines

// Command bench-engines runs the jobs of package shop with River, and its workflows with DBOS, for bench/peers. Both keep
// their state in Postgres, and run their workers in the callers' process.
//
// The build tag keeps both libraries out of the module's tests and lint, so 'make bench-programs' vets this command.
package main

import (
	"context"
	"fmt"
	"log/slog"
	"os"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"

	"cairn/bench/turn"
	"cairn/bench/turn/pool"
)

func main() {
	if err := turn.Serve(context.Background(), os.Stdin, os.Stdout, prepare); err != nil {
		fmt.Fprintf(os.Stderr, "bench-engines: %v\n", err)
		os.Exit(1)
	}
}

// spareConnections are for an engine's listener, fetches and maintenance, which a single caller would otherwise wait for.
const spareConnections = 4

// prepare starts an engine, which ends with the program, and returns after its first tasks.
func prepare(ctx context.Context, o *turn.Order) (turn.Work, error) {
	db, err := pool.Open(ctx, o.Postgres, min(o.Callers, o.Pool)+spareConnections)
	if err != nil {
		return nil, err
	}
	start := startRiver
	if o.Work == turn.Workflow {
		start = startDBOS
	}
	tasks, err := start(ctx, o, db, slog.New(slog.NewTextHandler(os.Stderr, &slog.HandlerOptions{Level: slog.LevelWarn})))
	if err != nil {
		return nil, err
	}
	if err := tasks.Prime(ctx); err != nil {
		return nil, err
	}
	// Autovacuum runs only once a minute, so the engine would work with dead rows and with the plans for empty tables.
	_, err = db.Exec(ctx, `VACUUM (ANALYZE) `+tablesOf[o.Work])
	return tasks.Run, err
}

var tablesOf = map[string]string{
	turn.Job:      "river_job, answers",
	turn.Workflow: "dbos.workflow_status, dbos.operation_outputs, dbos.notifications",
}

// selectResults returns the results by task from a query whose columns are a task and one of its results.
func selectResults(ctx context.Context, db *pgxpool.Pool, query string, args ...any) (map[int][]int, error) {
	rows, err := db.Query(ctx, query, args...)
	if err != nil {
		return nil, err
	}
	stored := map[int][]int{}
	var task, result int
	_, err = pgx.ForEachRow(rows, []any{&task, &result}, func() error {
		stored[task] = append(stored[task], result)
		return nil
	})
	return stored, err
}

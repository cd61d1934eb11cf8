package projections

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/spf13/cobra"

	"cairn/cmd/cairn/cli"
	"cairn/cmd/cairn/mirror"
)

func NewMirror(a *cli.App) *cobra.Command {
	var once bool
	cmd := &cobra.Command{
		Use:   "mirror DATABASE PROJECTION...",
		Short: "Mirror projections to Postgres or SQLite tables",
		Long: `Maintain one table per projection, with a key column and a column for each row field.
DATABASE is postgres://USER@HOST/DATABASE, or a file ending in .sqlite, .sqlite3 or .db.

The tables are updated until Ctrl-C. Each is always consistent as of one log position, even
after a crash. Existing tables, columns, types, indexes, views and grants are preserved. The
Postgres password can be set in PGPASSWORD or ~/.pgpass.

A failure stops only the affected table. The table cairn_tables records the state of each,
and --output json prints a line for every state change. With --once, the exit code is 1 if a
table or any of its rows has stopped, or if a column has lost values.

  complete    the table contains all data of the projection
  incomplete  rows have stopped, or a new definition or schema has emptied a column
  waiting     a possibly transient error occurred; it is retried every 30 seconds
  stopped     manual intervention is required; see the reason column

Postgres columns have the type text, numeric, boolean, timestamptz (UTC times, to the
microsecond), date, or jsonb for all other values. SQLite rounds non-integers to about 16
digits unless you declare the column as TEXT. If a field's type changes, its column is
widened. Fields whose names differ only in case share a column. Fields beyond the first 100,
and those with reserved names such as rowid, share the column "more". A table that you create
yourself needs a unique column named "key".

A second mirror of the same table waits until the first exits. Behind a connection pooler
such as PgBouncer, set search_path with ALTER ROLE. After a new definition, an erasure or a
restore, all rows are resynchronized, and readers see the old rows until that finishes. Erased
data is removed from the tables and the SQLite file, but not from database backups or free
space in Postgres. The token needs --projection for each table.`,
		Example: `  cairn mirror shop.sqlite orders customers
  cairn mirror postgres://shop@db.example.org/shop orders
  cairn mirror --once shop.sqlite orders    # exit when the table has caught up`,
		RunE: func(cmd *cobra.Command, args []string) error { return runMirror(a, cmd, args, once) },
	}
	cmd.Flags().BoolVar(&once, "once", false, "exit when the tables have caught up")
	return cmd
}

func runMirror(a *cli.App, cmd *cobra.Command, args []string, once bool) error {
	if len(args) < 2 || slices.Contains(args, "") {
		return cli.Usagef(cmd, "specify a database and at least one projection")
	}
	if err := mirror.CheckTables(args[1:]); err != nil {
		return cli.Usagef(cmd, "%s", err)
	}
	ctx := cmd.Context()
	db, err := mirror.Open(ctx, args[0])
	if err != nil {
		return err
	}
	defer func() { _ = db.Close() }()
	c, _, err := a.Connect(ctx)
	if err != nil {
		return err
	}
	defer c.Close()
	var printing sync.Mutex
	logf := func(format string, args ...any) {
		printing.Lock()
		defer printing.Unlock()
		fmt.Fprintf(a.Stderr, "cairn: "+format+"\n", args...)
	}
	var mirrors []*mirror.Mirror
	for _, projection := range args[1:] {
		m := &mirror.Mirror{Client: c, Database: db, Projection: projection, Logf: logf, Explain: cli.ExplainProjection}
		if a.Output == "json" { // only on request, not for every pipe, because only state changes produce output
			m.Changed = func(s mirror.Status) {
				printing.Lock()
				defer printing.Unlock()
				_ = a.PrintJSON(s) // keep mirroring even if stdout cannot be written
			}
		}
		mirrors = append(mirrors, m)
	}
	err = mirror.RunAll(ctx, mirrors, once)
	if cmd.Context().Err() != nil && errors.Is(err, context.Canceled) {
		return nil // Ctrl-C is the normal way to stop mirroring
	}
	return err
}

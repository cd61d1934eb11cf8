package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/spf13/cobra"

	"cairn/cmd/cairn/mirror"
)

func (a *app) newMirror() *cobra.Command {
	var once bool
	cmd := &cobra.Command{
		Use:   "mirror DATABASE PROJECTION...",
		Short: "Keep the rows of projections in tables of Postgres or SQLite",
		Long: `Keep a table for each projection: key, and a column for each field of its rows. DATABASE is
postgres://USER@HOST/DATABASE, or a file that ends with .sqlite, .sqlite3 or .db.

The tables follow the log until Ctrl-C. Each always has the rows as of one position, whatever
is killed. Tables, columns and types that you made before are kept, as are indexes, views and
rights. The password for Postgres can be in PGPASSWORD or in ~/.pgpass.

A fault stops one table alone. The state of each table is in the table cairn_tables, and with
--output json each change of it is a line. With --once the exit code is 1 if a table has
stopped, rows have stopped, or a column has lost values.

  complete    the table has all that the projection has
  incomplete  rows have stopped, or a new definition or schema has emptied a column
  waiting     there is an error that may pass; it is tried again every 30 seconds
  stopped     somebody must change something, and the column reason says what

Columns get these types in Postgres: text, numeric, boolean, timestamptz for times in UTC
(with six of nine digits), date, and jsonb for the rest. SQLite rounds numbers to about 16
digits, unless they are whole or you declare their column as TEXT. If a field gets values
of another kind, its column gets a wider type. Fields whose names differ only in case share
a column. Fields beyond the first 100, and those with names such as rowid, share the column
more. A table that you make yourself needs a unique column key.

A second mirror of a table waits for the first. Behind a pooler such as PgBouncer, set
search_path with ALTER ROLE. After a new definition, an erasure or a restore, all rows are
compared, and until then readers see the old ones. Erased data leaves the tables and the
SQLite file, but not the database's backups, nor free space in Postgres. The token needs
--projection for each table.`,
		Example: `  cairn mirror shop.sqlite orders customers
  cairn mirror postgres://shop@db.example.org/shop orders
  cairn mirror --once shop.sqlite orders    # and end when the table has everything`,
		RunE: func(cmd *cobra.Command, args []string) error { return a.mirror(cmd, args, once) },
	}
	cmd.Flags().BoolVar(&once, "once", false, "end when the tables have all changes")
	return cmd
}

func (a *app) mirror(cmd *cobra.Command, args []string, once bool) error {
	if len(args) < 2 || slices.Contains(args, "") {
		return usagef(cmd, "give a database and at least one projection")
	}
	if err := mirror.CheckTables(args[1:]); err != nil {
		return usagef(cmd, "%s", err)
	}
	ctx := cmd.Context()
	db, err := mirror.Open(ctx, args[0])
	if err != nil {
		return err
	}
	defer func() { _ = db.Close() }()
	c, _, err := a.connect(ctx)
	if err != nil {
		return err
	}
	defer c.Close()
	var printing sync.Mutex
	logf := func(format string, args ...any) {
		printing.Lock()
		defer printing.Unlock()
		fmt.Fprintf(a.stderr, "cairn: "+format+"\n", args...)
	}
	var mirrors []*mirror.Mirror
	for _, projection := range args[1:] {
		m := &mirror.Mirror{Client: c, Database: db, Projection: projection, Logf: logf, Explain: explainProjection}
		if a.output == "json" { // not by itself: without a change there is nothing to read
			m.Changed = func(s mirror.Status) {
				printing.Lock()
				defer printing.Unlock()
				_ = a.printJSON(s) // the tables go on, whoever reads
			}
		}
		mirrors = append(mirrors, m)
	}
	err = mirror.RunAll(ctx, mirrors, once)
	if cmd.Context().Err() != nil && errors.Is(err, context.Canceled) {
		return nil // Ctrl-C is the normal way to end it
	}
	return err
}

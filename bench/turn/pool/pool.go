// Package pool connects the programs that bench/peers measures to Postgres.
package pool

import (
	"context"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"golang.org/x/sync/errgroup"
)

// Open opens all connections to Postgres and prepares the statements on each, so that neither happens during the measurement.
func Open(ctx context.Context, url string, connections int, statements ...string) (*pgxpool.Pool, error) {
	cfg, err := pgxpool.ParseConfig(url)
	if err != nil {
		return nil, err
	}
	cfg.MaxConns = int32(connections)
	// Neither a ping nor preparing a statement may add a round trip to a measured call.
	cfg.ShouldPing = func(context.Context, pgxpool.ShouldPingParams) bool { return false }
	cfg.AfterConnect = func(ctx context.Context, conn *pgx.Conn) error {
		for _, statement := range statements {
			if _, err := conn.Prepare(ctx, statement, statement); err != nil {
				return err
			}
		}
		return nil
	}
	pool, err := pgxpool.NewWithConfig(ctx, cfg)
	if err != nil {
		return nil, err
	}
	opened := make([]*pgxpool.Conn, connections)
	var opening errgroup.Group
	for i := range opened {
		opening.Go(func() (err error) {
			opened[i], err = pool.Acquire(ctx)
			return err
		})
	}
	if err := opening.Wait(); err != nil {
		return nil, err
	}
	for _, conn := range opened {
		conn.Release()
	}
	return pool, nil
}

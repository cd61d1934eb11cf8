package main

import (
	"context"
	"errors"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgtype"
	"github.com/jackc/pgx/v5/pgxpool"
	"golang.org/x/sync/errgroup"
)

// pgx prepares each statement once for a connection. None needs a transaction, so each takes one round trip.
const (
	columns     = `SELECT position, version, id, type, time, data FROM events `
	selectAfter = columns + `WHERE stream = $1 AND version > $2 ORDER BY version`
	selectRange = columns + `WHERE position > $1 ORDER BY position LIMIT $2`
	insertAt    = `INSERT INTO events (stream, version, type, data) VALUES ($1, $2, $3, $4) ON CONFLICT (stream, version) DO NOTHING`
	// An append that asks nothing takes a version that no other has, and need not look for the last one.
	insertAny = `INSERT INTO events (stream, version, type, data) VALUES ($1, nextval('versions'), $2, $3)`
)

// postgres uses the table that bench/peers makes.
type postgres struct{ pool *pgxpool.Pool }

// connectPostgres opens all connections, so that none is opened during the measurement.
func connectPostgres(ctx context.Context, url string, connections int) (store, error) {
	cfg, err := pgxpool.ParseConfig(url)
	if err != nil {
		return nil, err
	}
	cfg.MaxConns = int32(connections)
	// Neither a ping nor preparing a statement may add a round trip to a measured call.
	cfg.ShouldPing = func(context.Context, pgxpool.ShouldPingParams) bool { return false }
	cfg.AfterConnect = func(ctx context.Context, conn *pgx.Conn) error {
		for _, statement := range []string{selectAfter, insertAt, insertAny} {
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
	return postgres{pool}, nil
}

// each calls a function for the events that a statement selects. The data are valid until it returns.
func (s postgres) each(ctx context.Context, f func(version uint64, data []byte) error, statement string, args ...any) error {
	rows, err := s.pool.Query(ctx, statement, args...)
	if err != nil {
		return err
	}
	return eachRow(rows, f)
}

func eachRow(rows pgx.Rows, f func(version uint64, data []byte) error) error {
	var (
		position, version int64
		id                pgtype.UUID
		typ               string
		at                time.Time
		data              pgtype.DriverBytes
	)
	_, err := pgx.ForEachRow(rows, []any{&position, &version, &id, &typ, &at, &data}, func() error { return f(uint64(version), data) })
	return err
}

// load adds the events that the cart does not have yet.
func (s postgres) load(ctx context.Context, c *cart) error {
	return s.each(ctx, c.add, selectAfter, c.stream(), c.items)
}

func (s postgres) decide(ctx context.Context, c *cart, items []string) error {
	for {
		if err := s.load(ctx, c); err != nil {
			return err
		}
		done, err := s.pool.Exec(ctx, insertAt, c.stream(), c.items+1, eventType, c.next(items))
		if err != nil || done.RowsAffected() == 1 {
			return err
		}
	}
}

// decideByTag uses the stream column as the tag, because a B-tree is the cheapest index for it. Only serializable
// isolation detects conflicts. Pipelining limits each attempt to two round trips.
func (s postgres) decideByTag(ctx context.Context, c *cart, items []string) error {
	const serializationFailure = "40001" // SQLSTATE
	return s.pool.AcquireFunc(ctx, func(conn *pgxpool.Conn) error {
		for ; ; c.items = 0 {
			var read, write pgx.Batch
			read.Queue(`BEGIN ISOLATION LEVEL SERIALIZABLE`)
			read.Queue(selectAfter, c.stream(), 0).Query(func(rows pgx.Rows) error {
				return eachRow(rows, func(_ uint64, data []byte) error { return c.add(uint64(c.items+1), data) })
			})
			err := conn.SendBatch(ctx, &read).Close()
			if err == nil {
				write.Queue(insertAny, c.stream(), eventType, c.next(items))
				write.Queue(`COMMIT`)
				err = conn.SendBatch(ctx, &write).Close()
			}
			if e, ok := errors.AsType[*pgconn.PgError](err); !ok || e.Code != serializationFailure {
				return err
			}
			if _, err := conn.Exec(ctx, `ROLLBACK`); err != nil {
				return err
			}
		}
	})
}

func (s postgres) append(ctx context.Context, stream string, data []byte) error {
	_, err := s.pool.Exec(ctx, insertAny, stream, eventType, data)
	return err
}

func (s postgres) scan(ctx context.Context, after, events int) (n int, err error) {
	count := func(_ uint64, data []byte) error {
		if len(data) > 0 {
			n++
		}
		return nil
	}
	err = s.each(ctx, count, selectRange, after, events)
	return n, err
}

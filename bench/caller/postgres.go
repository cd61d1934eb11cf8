package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgtype"
	"github.com/jackc/pgx/v5/pgxpool"

	"cairn/bench/shop"
	"cairn/bench/turn"
	"cairn/bench/turn/pool"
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

// The statements for orders. selectRow and selectPage have one for each read model.
var (
	insertOrdered = orderStatement()
	selectRow     = forEachModel(`WHERE key = $1`)
	selectPage    = forEachModel(fmt.Sprintf(`WHERE region = $1 ORDER BY updated DESC, key DESC LIMIT %d`, shop.PageRows))
)

// orderStatement returns insertAt with the updates of all read models, as one statement and so one transaction. $5 is the
// cost. After a conflict, it changes no row.
func orderStatement() string {
	const update = `UPDATE %s SET items = items + 1, total = total + $5, updated = event.time FROM event WHERE key = $1`
	statement := `WITH event AS (` + insertAt + ` RETURNING time)`
	for _, model := range shop.Models[1:] {
		statement += fmt.Sprintf(`, new_%s AS (`+update+`)`, model, model)
	}
	return statement + " " + fmt.Sprintf(update, shop.Models[0])
}

func forEachModel(clauses string) (statements []string) {
	for _, model := range shop.Models {
		statements = append(statements, `SELECT key, region, items, total, updated FROM `+model+" "+clauses)
	}
	return statements
}

// postgres uses the tables that bench/peers makes.
type postgres struct{ pool *pgxpool.Pool }

func connectPostgres(ctx context.Context, o *turn.Order, connections int) (store, error) {
	statements := []string{selectAfter, insertAt, insertAny}
	if len(o.Models) > 0 {
		statements = slices.Concat([]string{selectAfter, insertOrdered}, selectRow, selectPage)
	}
	opened, err := pool.Open(ctx, o.Postgres, connections, statements...)
	return postgres{opened}, err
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
		statement := insertAt
		args := []any{c.stream(), c.items + 1, c.eventType(), c.next(items)}
		if c.isOrder {
			statement = insertOrdered
			args = append(args, shop.Cost(c.number))
		}
		done, err := s.pool.Exec(ctx, statement, args...)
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

func (s postgres) row(ctx context.Context, model int, key string) (r shop.Row, err error) {
	err = s.pool.QueryRow(ctx, selectRow[model], key).Scan(&r.Key, &r.Region, &r.Items, &r.Total, &r.Updated)
	return r, err
}

func (s postgres) page(ctx context.Context, model int, region string) ([]shop.Row, error) {
	rows, err := s.pool.Query(ctx, selectPage[model], region)
	if err != nil {
		return nil, err
	}
	page := make([]shop.Row, 0, shop.PageRows)
	var r shop.Row
	_, err = pgx.ForEachRow(rows, []any{&r.Key, &r.Region, &r.Items, &r.Total, &r.Updated}, func() error {
		page = append(page, r)
		return nil
	})
	return page, err
}

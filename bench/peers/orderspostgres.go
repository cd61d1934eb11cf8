package main

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"strings"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgconn"

	"cairn/bench/shop"
)

// createModel builds the table of a read model from the events. Its index returns a page without sorting.
const createModel = `
	CREATE TABLE %[1]s (
		key     text COLLATE "C" PRIMARY KEY,
		region  text COLLATE "C" NOT NULL,
		items   bigint NOT NULL,
		total   bigint NOT NULL,
		updated timestamptz NOT NULL);
	INSERT INTO %[1]s SELECT stream, min(data->>'region'), count(*), sum((data->>'cost')::bigint), max(time)
		FROM events WHERE type = '%[2]s' GROUP BY stream;
	CREATE INDEX ON %[1]s (region, updated, key)`

// withPrimary calls use with a new connection, so that none is open during a turn.
func (p *postgres) withPrimary(ctx context.Context, use func(*pgx.Conn) error) error {
	conn, err := pgx.Connect(ctx, p.url(p.settings.https, false))
	if err != nil {
		return err
	}
	defer conn.Close(ctx)
	return use(conn)
}

func (p *postgres) fillOrders(ctx context.Context, batches iter.Seq[[]cartEvent]) error {
	return p.withPrimary(ctx, func(conn *pgx.Conn) error {
		for batch := range batches {
			var rows [][]any
			for _, e := range batch {
				rows = append(rows, []any{e.stream, e.version, shop.EventType, e.data})
			}
			if _, err := conn.CopyFrom(ctx, pgx.Identifier{"events"}, []string{"stream", "version", "type", "data"}, pgx.CopyFromRows(rows)); err != nil {
				return err
			}
		}
		for _, model := range shop.Models {
			if _, err := conn.Exec(ctx, fmt.Sprintf(createModel, model, shop.EventType)); err != nil {
				return err
			}
		}
		return limitCredit(ctx, conn)
	})
}

// limitCredit adds the constraint that corresponds to Cairn's guard, and checks that it holds.
func limitCredit(ctx context.Context, conn *pgx.Conn) error {
	const checkViolation = "23514" // SQLSTATE
	if _, err := conn.Exec(ctx, fmt.Sprintf(`ALTER TABLE %s ADD CHECK (total <= %d)`, shop.Models[0], shop.CreditLimit)); err != nil {
		return err
	}
	_, err := conn.Exec(ctx, `UPDATE `+shop.Models[0]+` SET total = total + $1 WHERE key = $2`, shop.CreditLimit, shop.Key(0))
	if e, ok := errors.AsType[*pgconn.PgError](err); !ok || e.Code != checkViolation {
		return errors.Join(errors.New("a total above the credit limit was not rejected"), err)
	}
	return nil
}

// selectAll returns the rows of a query, whose columns are the fields of T in order.
func selectAll[T any](ctx context.Context, p *postgres, query string, args ...any) (all []T, err error) {
	err = p.withPrimary(ctx, func(conn *pgx.Conn) error {
		rows, err := conn.Query(ctx, query, args...)
		if err != nil {
			return err
		}
		all, err = pgx.CollectRows(rows, pgx.RowToStructByPos[T])
		return err
	})
	return all, err
}

func (p *postgres) orderEvents(ctx context.Context, after uint64) ([]orderEvent, error) {
	const query = `SELECT position, stream, version, time FROM events WHERE position > $1 AND type = $2 ORDER BY position`
	return selectAll[orderEvent](ctx, p, query, after, shop.EventType)
}

func (p *postgres) orderRows(ctx context.Context, model string) ([]shop.Row, error) {
	return selectAll[shop.Row](ctx, p, `SELECT key, region, items, total, updated FROM `+model)
}

func (p *postgres) vacuum(ctx context.Context) error {
	return p.withPrimary(ctx, func(conn *pgx.Conn) error {
		_, err := conn.Exec(ctx, `VACUUM (ANALYZE) events, `+strings.Join(shop.Models[:], ", "))
		return err
	})
}

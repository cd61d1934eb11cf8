package main

import (
	"context"
	"encoding/json"
	"fmt"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgtype"
)

// replayPostgres is one server without standbys. It stores the log twice, so that each way reads the type that is faster for it:
// a client reads json from the table events, and a statement reads jsonb from the table parsed_events.
type replayPostgres struct {
	*postgres
	conn *pgx.Conn

	hasParsedEvents bool
	hasExpired      bool
}

func startReplayPostgres(ctx context.Context, s *settings, c *agedCluster) (_ *replayPostgres, err error) {
	if c.tls, err = newCertificate(s.data); err != nil {
		return nil, err
	}
	p := &replayPostgres{postgres: newPostgres(s, c, min(2*s.replay.log.events*600>>20, 4096))}
	c.server = p
	p.conn, err = p.startPrimary(ctx, false)
	return p, err
}

func (p *replayPostgres) stop() {
	if p.conn != nil {
		_ = p.conn.Close(context.Background()) // the server is stopped anyway
	}
	p.postgres.stop()
}

// replayer returns the way with a name. It must be called before load.
func (p *replayPostgres) replayer(name string) replayer {
	if name == postgresFold {
		return pgxReplayer{p}
	}
	p.hasParsedEvents = true
	return sqlReplayer{p}
}

func (p *replayPostgres) exec(ctx context.Context, statements ...string) error {
	for _, statement := range statements {
		if _, err := p.conn.Exec(ctx, statement); err != nil {
			return fmt.Errorf("%s: %w", statement, err)
		}
	}
	return nil
}

func (p *replayPostgres) load(ctx context.Context) error {
	if err := p.exec(ctx, createTable, `SET work_mem = '256MB'`, `SET maintenance_work_mem = '256MB'`); err != nil {
		return err
	}
	log := p.settings.replay.log
	for version := 1; version <= log.versions(); version++ {
		for batch := range log.batches(version) {
			rows := pgx.CopyFromSlice(len(batch), func(i int) ([]any, error) {
				return []any{batch[i].stream, version, cartType, batch[i].data}, nil
			})
			if _, err := p.conn.CopyFrom(ctx, pgx.Identifier{"events"}, []string{"stream", "version", "type", "data"}, rows); err != nil {
				return fmt.Errorf("load %s: %w", postgresName, err)
			}
		}
	}
	parse := `CREATE TABLE parsed_events AS SELECT position, stream, version, id, type, time, data::jsonb FROM events`
	if !p.hasParsedEvents {
		parse += ` WITH NO DATA`
	}
	if err := p.exec(ctx, createIndexes, parse, `VACUUM (FREEZE, ANALYZE) events, parsed_events`, `CHECKPOINT`); err != nil {
		return err
	}
	return p.conn.QueryRow(ctx, `SELECT split_part(current_setting('server_version'), ' ', 1)`).Scan(&p.version)
}

func (p *replayPostgres) prepare(ctx context.Context, j *replayJob) error {
	if j.kind == expiredBuild && !p.hasExpired {
		p.hasExpired = true
		for _, table := range []string{"events", "parsed_events"} {
			if err := p.exec(ctx, `DELETE FROM `+table+` WHERE stream LIKE '`+guestCategory+`-%'`, `VACUUM ANALYZE `+table); err != nil {
				return err
			}
		}
	}
	return p.exec(ctx, `DROP SCHEMA IF EXISTS models CASCADE`, `CREATE SCHEMA models`)
}

// where returns the clause that selects the events of a job.
func (p *replayPostgres) where(j *replayJob) string {
	clause := ` WHERE type = '` + cartType + `'`
	if log := p.settings.replay.log; j.kind == pastRows {
		clause += fmt.Sprint(` AND position <= `, log.pastVersion()*log.streams)
	}
	return clause
}

// index gives the filled table of a read model the same access paths and invariant as its projection.
func (p *replayPostgres) index(ctx context.Context, m *readModel) error {
	constraints := `ALTER TABLE models.` + m.name + ` ADD PRIMARY KEY (key)`
	if m.isGuarded {
		constraints += `, ADD CHECK (total <= ` + totalLimit + `)`
	}
	return p.exec(ctx, constraints, `CREATE INDEX ON models.`+m.name+` (region, updated, key)`)
}

func (p *replayPostgres) stored(ctx context.Context, j *replayJob) (got digest, _ error) {
	for _, m := range j.models {
		if err := p.readRows(ctx, &got, m.name, `TABLE models.`+m.name); err != nil {
			return got, err
		}
	}
	return got, nil
}

func (p *replayPostgres) readRows(ctx context.Context, got *digest, model, query string) error {
	var key string
	var row modelRow
	return p.each(ctx, query, []any{&key, &row.Region, &row.Items, &row.Total, &row.Updated}, func() error {
		got.addRow(model, key, &row)
		return nil
	})
}

// each scans each row of a query into columns, and then calls visit.
func (p *replayPostgres) each(ctx context.Context, query string, columns []any, visit func() error) error {
	rows, err := p.conn.Query(ctx, query, pgx.QueryExecModeDescribeExec) // not cached, because each turn replaces the tables
	if err == nil {
		_, err = pgx.ForEachRow(rows, columns, visit)
	}
	return err
}

// sqlReplayer computes each read model with one statement.
type sqlReplayer struct{ *replayPostgres }

func (sqlReplayer) can(j *replayJob) bool { return j.kind != busyBuild && j.kind != logScan }

func (p sqlReplayer) run(ctx context.Context, j *replayJob, t *replayTurn) error {
	for _, m := range j.models {
		from := `parsed_events`
		if m.key.perShelf {
			from += `, jsonb_array_elements_text(data->'shelves') AS part`
		}
		query := fmt.Sprintf(`SELECT %s AS key, max(data->>'region') AS region, count(*) AS items, sum(%s) AS total, max(time) AS updated
			FROM %s %s GROUP BY 1`, m.key.sql, m.amount.sql, from, p.where(j))
		if j.kind == pastRows {
			return p.readRows(ctx, &t.result, m.name, query+` ORDER BY 1`)
		}
		if err := p.exec(ctx, `CREATE TABLE models.`+m.name+` AS `+query); err != nil {
			return err
		}
		if err := p.index(ctx, &m); err != nil {
			return err
		}
	}
	return nil
}

// pgxReplayer reads the events once, folds all read models in memory, and stores their rows with COPY.
type pgxReplayer struct{ *replayPostgres }

func (pgxReplayer) can(j *replayJob) bool { return j.kind != busyBuild }

func (p pgxReplayer) run(ctx context.Context, j *replayJob, t *replayTurn) error {
	if j.kind == logScan {
		return p.scan(ctx, &t.result)
	}
	folded := make([]modelRows, len(j.models))
	for i := range folded {
		folded[i] = modelRows{}
	}
	var s sale
	var at time.Time
	var data pgtype.DriverBytes
	err := p.each(ctx, `SELECT stream, time, data FROM events`+p.where(j)+` ORDER BY position`, []any{&s.stream, &at, &data}, func() error {
		if err := json.Unmarshal(data, &s); err != nil {
			return err
		}
		for i := range j.models {
			j.models[i].fold(folded[i], &s, at)
		}
		return nil
	})
	if err != nil {
		return err
	}

	for i, m := range j.models {
		if j.kind == pastRows {
			t.result.addRows(m.name, folded[i])
		} else if err := p.store(ctx, &m, folded[i]); err != nil {
			return err
		}
	}
	return nil
}

func (p pgxReplayer) store(ctx context.Context, m *readModel, rows modelRows) error {
	if err := p.exec(ctx, `CREATE TABLE models.`+m.name+` (key text, region text, items bigint, total bigint, updated timestamptz)`); err != nil {
		return err
	}
	values := make([][]any, 0, len(rows))
	for key, row := range rows {
		values = append(values, []any{key, row.Region, row.Items, row.Total, row.Updated})
	}
	columns := []string{"key", "region", "items", "total", "updated"}
	if _, err := p.conn.CopyFrom(ctx, pgx.Identifier{"models", m.name}, columns, pgx.CopyFromRows(values)); err != nil {
		return err
	}
	return p.index(ctx, m)
}

// scan reads the same fields as Cairn's client returns.
func (p pgxReplayer) scan(ctx context.Context, got *digest) error {
	var data pgtype.DriverBytes
	columns := []any{new(int64), new(string), new(int64), new(pgtype.UUID), new(string), new(time.Time), &data}
	return p.each(ctx, `SELECT position, stream, version, id, type, time, data FROM events ORDER BY position`, columns, func() error {
		got.add(data)
		return nil
	})
}

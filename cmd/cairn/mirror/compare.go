package mirror

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"maps"
	"sync"
	"time"

	"cairn/client"
	"cairn/event"
)

// compare loads all rows into the staging table and applies the differences. It returns descriptions of the values that the table
// lost.
func (m *Mirror) compare(ctx context.Context, t *table, changes *client.RowChanges, tries *tries) (lost []string, err error) {
	begun := time.Now()
	var n, stopped int
	t.ended = nil
	defer t.dropStage(ctx) // must run before ctx is cancelled, which would close the transaction's connection
	keep := uint64(0)
	if m.isExact() {
		err = t.restart(ctx, client.Checkpoint{}, "DELETE FROM "+quote(t.name))
	} else {
		keep, err = m.keepStoppedThrough(ctx, t, changes)
	}
	if err != nil || m.OnlyChanges {
		return nil, err
	}
	late := rewriteError{compared: true, misfits: make(map[string]*MisfitError)}
	err = m.each(ctx, changes.Checkpoint, func(rows []row) error {
		n += len(rows)
		for i := range rows {
			if rows[i].stopped {
				stopped++
			}
			rows[i].keep = rows[i].stopped && keep > 0 && rows[i].position <= keep
		}
		fitted, needed, err := t.fit(rows)
		if err != nil {
			return err
		}
		late.statements = append(late.statements, needed.all()...)
		maps.Copy(late.misfits, needed.misfits)
		switch {
		case len(late.statements) > 0 && !t.staged: // nothing is staged yet, so restarting is cheap
			return &late
		case len(late.statements) > 0: // collect the changes that later rows need, then restart once
			return nil
		case !t.staged:
			if err := t.openStage(ctx); err != nil {
				return err
			}
		}
		err = t.writeStage(ctx, rows, fitted)
		tries.begun = tries.begun || err == nil
		return err
	})
	if err != nil {
		return nil, err
	}
	if len(late.statements) > 0 {
		return nil, &late
	}
	if changes.Compare == "definition" && !m.isExact() {
		if lost, err = t.losses(ctx); err != nil {
			return nil, err
		}
	}
	err = t.applyStage(ctx, changes.Checkpoint)
	if _, ok := errors.AsType[*refusedError](err); ok {
		return nil, cmp.Or(m.each(ctx, changes.Checkpoint, func(rows []row) error {
			refusal, err := t.try(ctx, rows, false)
			return cmp.Or(ofRows(refusal, rows), err)
		}), err)
	}
	if err != nil {
		return nil, err
	}
	if m.isExact() {
		return nil, nil
	}
	has := fmt.Sprintf("all %d rows", n)
	if stopped > 0 {
		has = fmt.Sprintf("%d rows, %d of them stopped,", n, stopped)
	}
	m.Logf("table %s has %s as of position %d, after %s (%s)", t.name, has, changes.Checkpoint.Position, time.Since(begun).Round(time.Millisecond), reasons[changes.Compare])
	return lost, nil
}

// keepStoppedThrough returns the position of the table's current values. A row that a new definition or schema stops before that
// position keeps them. The result is 0 if the table may contain data that has since been erased.
func (m *Mirror) keepStoppedThrough(ctx context.Context, t *table, changes *client.RowChanges) (uint64, error) {
	at, reason := t.at, changes.Compare
	if at == (client.Checkpoint{}) && t.before != at {
		at = t.before
		since, err := m.Client.RowChanges(ctx, m.Projection, client.RowChangesOptions{After: at, Limit: 1})
		if err != nil {
			return 0, err
		}
		reason = since.Compare
	}
	if reason == "erasure" || reason == "history" || reason == "beginning" {
		return 0, nil
	}
	cluster, err := m.Client.Cluster(ctx)
	if err != nil || cluster.ClusterVersion < event.ClusterVersionRedelivered { // older clusters may report an erasure as "definition"
		return 0, err
	}
	return at.Position, nil
}

// each calls visit with batches of all rows at a checkpoint.
func (m *Mirror) each(ctx context.Context, as client.Checkpoint, visit func(rows []row) error) error {
	var gone client.DeletedRows
	o := client.RowsOptions{StateOptions: client.StateOptions{AtPosition: as.Position, Log: as.Log}, Deleted: &gone}
	for batch, err := range batches(m.Client.Rows(ctx, m.Projection, o), compareBatch) {
		if client.IsLogChanged(err) { // the cluster was restored during the read
			return &rewriteError{}
		}
		if err != nil {
			return err
		}
		rows, err := rowsOf(batch)
		if err == nil {
			err = visit(rows)
		}
		if err != nil {
			return err
		}
	}
	if m.isExact() && gone.Streams > 0 {
		m.Logf("table %s: %s", TableName(m.Projection), MissingRows(gone))
	}
	return nil
}

// MissingRows describes the rows that a point-in-time listing lacks because their streams were deleted.
func MissingRows(gone client.DeletedRows) string {
	if gone.Streams == 1 {
		return fmt.Sprintf("the row of %s is missing, because this stream was deleted since", gone.Stream)
	}
	return fmt.Sprintf("rows of %d streams are missing, such as that of %s, because these were deleted since", gone.Streams, gone.Stream)
}

// reasons explain why a table needed a full comparison.
var reasons = map[string]string{
	"beginning": "it was new, or its columns changed", "definition": "the projection's definition changed", "erasure": "data was erased",
	"history": "the cluster has another log", "absence": "much has happened since",
}

// batches groups rows into batches of up to size, or fewer if they are large. It reads the next batch while the caller processes
// the current one.
func batches(rows iter.Seq2[client.Row, error], size int) iter.Seq2[[]client.Row, error] {
	type read struct {
		rows []client.Row
		err  error
	}
	return func(yield func([]client.Row, error) bool) {
		reads, stopped := make(chan read), make(chan struct{})
		var reading sync.WaitGroup
		defer reading.Wait()
		defer close(stopped)
		reading.Go(func() {
			defer close(reads)
			send := func(r read) bool {
				select {
				case reads <- r:
					return r.err == nil
				case <-stopped:
					return false
				}
			}
			var batch []client.Row
			bytes := 0
			for row, err := range rows {
				if err != nil {
					send(read{err: err})
					return
				}
				batch = append(batch, row)
				bytes += len(row.State)
				if len(batch) == size || bytes >= batchBytes {
					if !send(read{rows: batch}) {
						return
					}
					batch, bytes = nil, 0
				}
			}
			send(read{rows: batch})
		})
		for r := range reads {
			if !yield(r.rows, r.err) {
				return
			}
		}
	}
}

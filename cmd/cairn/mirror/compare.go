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
//
// The node asks for this full comparison when it cannot list the changes since the table's checkpoint; see reasons. If the rows
// need other columns, compare returns a *rewriteError, and the mirror alters the table and starts again. A row is stopped if the
// projection failed on one of its events.
func (m *Mirror) compare(ctx context.Context, t *table, changes *client.RowChanges, tries *tries) (lost []string, err error) {
	begun := time.Now()
	var total, stopped int
	t.ended = nil
	defer t.dropStage(ctx) // must run before ctx is cancelled, which would close the transaction's connection
	keepThrough := uint64(0)
	if m.isExact() {
		err = t.restart(ctx, client.Checkpoint{}, "DELETE FROM "+quote(t.name))
	} else {
		keepThrough, err = m.keepStoppedThrough(ctx, t, changes)
	}
	if err != nil || m.OnlyChanges {
		return nil, err
	}

	rewrite := rewriteError{compared: true, misfits: make(map[string]*MisfitError)}
	err = m.each(ctx, changes.Checkpoint, func(rows []row) error {
		total += len(rows)
		for i := range rows {
			if rows[i].stopped {
				stopped++
			}
			rows[i].keep = rows[i].stopped && keepThrough > 0 && rows[i].position <= keepThrough
		}

		fitted, needed, err := t.fit(rows)
		if err != nil {
			return err
		}
		rewrite.statements = append(rewrite.statements, needed.all()...)
		maps.Copy(rewrite.misfits, needed.misfits)
		switch {
		case len(rewrite.statements) > 0 && !t.staged: // nothing is staged yet, so restarting is cheap
			return &rewrite
		case len(rewrite.statements) > 0: // collect the changes that later rows need, then restart once
			return nil
		case !t.staged:
			if err := t.openStage(ctx); err != nil {
				return err
			}
		}
		if err := t.writeStage(ctx, rows, fitted); err != nil {
			return err
		}

		tries.begun = true
		return nil
	})
	if err != nil {
		return nil, err
	}
	if len(rewrite.statements) > 0 {
		return nil, &rewrite
	}
	if changes.Compare == "definition" && !m.isExact() {
		if lost, err = t.losses(ctx); err != nil {
			return nil, err
		}
	}

	err = t.applyStage(ctx, changes.Checkpoint)
	if _, ok := errors.AsType[*refusedError](err); ok {
		// Try the rows again in batches, to find those that the database refuses.
		rowErr := m.each(ctx, changes.Checkpoint, func(rows []row) error {
			refusal, err := t.try(ctx, rows, false)
			return cmp.Or(ofRows(refusal, rows), err)
		})
		return nil, cmp.Or(rowErr, err)
	}
	if err != nil {
		return nil, err
	}
	if m.isExact() {
		return nil, nil
	}

	summary := fmt.Sprintf("all %d rows", total)
	if stopped > 0 {
		summary = fmt.Sprintf("%d rows, %d of them stopped,", total, stopped)
	}
	elapsed := time.Since(begun).Round(time.Millisecond)
	m.Logf("table %s has %s as of position %d, after %s (%s)", t.name, summary, changes.Checkpoint.Position, elapsed, reasons[changes.Compare])
	return lost, nil
}

// keepStoppedThrough returns the position of the table's current values. A row that a new definition or schema stops before that
// position keeps them. The result is 0 if the table may contain data that has since been erased.
func (m *Mirror) keepStoppedThrough(ctx context.Context, t *table, changes *client.RowChanges) (uint64, error) {
	checkpoint := t.at
	reason := changes.Compare
	if checkpoint == (client.Checkpoint{}) && t.before != checkpoint {
		checkpoint = t.before
		since, err := m.Client.RowChanges(ctx, m.Projection, client.RowChangesOptions{After: checkpoint, Limit: 1})
		if err != nil {
			return 0, err
		}
		reason = since.Compare
	}
	if reason == "erasure" || reason == "history" || reason == "beginning" {
		return 0, nil
	}

	cluster, err := m.Client.Cluster(ctx)
	if err != nil {
		return 0, err
	}
	if cluster.ClusterVersion < event.ClusterVersionRedelivered { // older clusters may report an erasure as "definition"
		return 0, nil
	}
	return checkpoint.Position, nil
}

// each calls visit with batches of all rows at a checkpoint.
func (m *Mirror) each(ctx context.Context, checkpoint client.Checkpoint, visit func(rows []row) error) error {
	var deleted client.DeletedRows
	o := client.RowsOptions{StateOptions: client.StateOptions{AtPosition: checkpoint.Position, Log: checkpoint.Log}, Deleted: &deleted}
	for batch, err := range batches(m.Client.Rows(ctx, m.Projection, o), compareBatch) {
		if client.IsLogChanged(err) { // the cluster was restored during the read
			return &rewriteError{}
		}
		if err != nil {
			return err
		}
		rows, err := rowsOf(batch)
		if err != nil {
			return err
		}
		if err := visit(rows); err != nil {
			return err
		}
	}
	if m.isExact() && deleted.Streams > 0 {
		m.Logf("table %s: %s", TableName(m.Projection), MissingRows(deleted))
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
	"beginning":  "it was new, or its columns changed",
	"definition": "the projection's definition changed",
	"erasure":    "data was erased",
	"history":    "the cluster has another log",
	"absence":    "much has happened since",
}

// batches groups rows into batches of up to size, or fewer if they are large. It reads the next batch while the caller processes
// the current one.
func batches(rows iter.Seq2[client.Row, error], size int) iter.Seq2[[]client.Row, error] {
	type read struct {
		rows []client.Row
		err  error
	}
	return func(yield func([]client.Row, error) bool) {
		reads := make(chan read)
		stopped := make(chan struct{})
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
					batch = nil
					bytes = 0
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

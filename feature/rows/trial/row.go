package trial

import (
	"cmp"
	"strings"

	"cairn/fsm/fold"
	"cairn/fsm/projection"
)

// trialRow is a row in a dry run. Unlike a stored row, it continues after a failure, so that its later events are tested too.
type trialRow struct {
	current  projection.Row  // never marked as failed
	stopped  *projection.Row // the row at its first failure, or nil
	open     *fold.OpenRow   // replaces current during an event
	unknown  bool            // the row's earlier events were skipped
	reported bool            // the row is already in Result.Stops
}

// shown returns the row as the projection would store it.
func (r *trialRow) shown() projection.Row {
	if r.stopped != nil {
		return *r.stopped
	}
	return r.current
}

// resume continues an open row that has just failed. If isCertain is false, the failure may be due to skipped events.
func (r *trialRow) resume(key string, isCertain bool) {
	row := r.open.Row()
	if isCertain && r.stopped == nil {
		r.stopped = new(row)
	}
	row.Failed = nil
	*r.open = fold.Open(key, row)
}

// openRow returns a row for the current event, and adds it on first use. If unknown is true, its earlier events were skipped.
func (t *trial) openRow(key string, unknown bool) *trialRow {
	row := t.rows[key]
	if row == nil {
		row = t.newRow(key, unknown)
		t.rows[strings.Clone(key)] = row // the key shares the memory of its event
	}
	if row.open != nil {
		return row
	}
	row.open = &t.firstOpen
	if len(t.opened) > 0 {
		row.open = new(fold.OpenRow)
	}
	*row.open = fold.Open(key, row.current)
	t.opened = append(t.opened, row)
	return row
}

func (t *trial) newRow(key string, unknown bool) *trialRow {
	row := &trialRow{unknown: unknown}
	if unknown && t.stored != nil {
		earlier, err := fold.NewReader(t.view.State(), t.stored).Row(key)
		t.unread = cmp.Or(t.unread, err)
		row.current.State = earlier.State
		t.bytes += len(earlier.State)
	}
	return row
}

// closeRows completes the current event.
func (t *trial) closeRows() {
	for _, row := range t.opened {
		t.bytes -= len(row.current.State)
		row.current = row.open.Row()
		if !fold.Exists(&row.current) {
			row.current.Last = 0 // a deleted row leaves no record
		}
		row.open = nil
		t.bytes += len(row.current.State)
	}
	t.opened = t.opened[:0]
}

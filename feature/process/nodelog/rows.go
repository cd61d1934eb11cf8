package nodelog

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"

	"cairn/client/api"
	"cairn/feature/process"
	"cairn/feature/rows"
	"cairn/fsm/projection"
)

// Fulfilling returns the first state of a read model row between from and through that satisfies row.Where, as
// [process.Reader] requires. No state up to the returned position checked satisfies the condition, even if err is not
// nil.
func (s *Workflows) Fulfilling(ctx context.Context, row *api.ProcessRow, from, through uint64) (found []byte, checked uint64, err error) {
	condition, err := projection.CompileCondition(row.Where)
	if err != nil {
		return nil, 0, &process.Refusal{Reason: err.Error()}
	}

	var conditionErr error // error from evaluating the condition on the most recent state
	err = s.eachState(ctx, row, from, through, func(position uint64, state []byte) bool {
		holds := false
		conditionErr = nil
		if state != nil {
			holds, conditionErr = condition.Holds(row.Key, state)
		}
		if holds {
			found = bytes.Clone(state)
		} else {
			checked = position
		}
		return !holds
	})

	switch {
	case errors.Is(err, rows.ErrNoProjection):
		return nil, 0, &process.Refusal{Reason: "there is no such projection"}
	case err == nil && conditionErr != nil:
		return nil, checked, &process.Refusal{Reason: fmt.Sprintf("the condition %s can't be evaluated: %v", row.Where, conditionErr)}
	}
	return found, checked, err
}

// CheckedRows records how far the background watcher has scanned the history of each read model row that a workflow
// waits for, so that a worker's report scans only the remainder.
type CheckedRows struct {
	mu      sync.Mutex
	log     string
	through map[RowSince]uint64 // guarded by mu
}

// Skip returns the position from which the row's history still has to be scanned. through is the end of the scan; 0
// means the current position.
func (c *CheckedRows) Skip(log string, wait RowSince, through uint64) uint64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	checked := c.through[wait]
	if through > 0 {
		checked = min(checked, through)
	}
	if log != c.log {
		return wait.From
	}
	return max(wait.From, checked)
}

// Reset discards the scan progress of all waits, and sets the ID of the log to which future positions refer.
func (c *CheckedRows) Reset(log string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.log = log
	c.through = map[RowSince]uint64{}
}

// Forget discards the scan progress of a wait that has finished.
func (c *CheckedRows) Forget(wait RowSince) {
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.through, wait)
}

// Note records that a wait's row has been scanned up to position through. Reset must have been called before.
func (c *CheckedRows) Note(wait RowSince, through uint64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.through[wait] = through
}

// Page size limits for reading a row's history.
const (
	pageStates = 1000
	pageBytes  = 1 << 20
)

// eachState calls visit with each state of a row between two positions, until visit returns false. Position 0 means the
// current position. A nil state means that the row did not exist.
func (s *Workflows) eachState(ctx context.Context, row *api.ProcessRow, from, through uint64, visit func(position uint64, state []byte) bool) (err error) {
	_, applied := s.Reads.Applied()
	visitAt := func(position uint64) (more bool, err error) {
		found, err := s.Rows.Row(ctx, row.Projection, row.Key, rows.Moment{Position: position}, applied)
		if err != nil && !isNoRow(err) {
			return false, err
		}
		return visit(position, found.Row.State), nil
	}
	more, err := visitAt(from)
	if !more || from == 0 {
		return err
	}

	through = cmp.Or(through, applied)
	for more := true; more; {
		page, err := s.Rows.History(ctx, row.Projection, row.Key, from, pageStates, pageBytes, applied)
		if err != nil && !isNoRow(err) {
			return err
		}
		more = page.More
		for _, e := range page.Entries {
			if e.Position > through {
				more = false
				continue
			}
			from = e.Position
			if !visit(from, e.State) {
				return nil
			}
		}
	}

	if from < through && s.Reads.Deletions().NewestPosition() > from { // the history omits deleted events, but they may still count in the row
		_, err = visitAt(through)
	}
	return err
}

func isNoRow(err error) bool {
	return errors.Is(err, rows.ErrNoRow) || errors.Is(err, rows.ErrDeletedPast)
}

// RowSince is a condition on a read model row, with the position before which it is known to be false.
type RowSince struct {
	Row  api.ProcessRow
	From uint64
}

package rows

import (
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"cairn/event"
	"cairn/fsm"
	"cairn/fsm/fold"
	"cairn/internal/sleep"
)

// ChangesQuery selects the rows that changed.
type ChangesQuery struct {
	After uint64 // include changes after this position; 0 means from the beginning
	At    uint64 // include changes up to this position; 0 means now
	Limit int    // soft limit on rows; the rows of one event are never split
	Bytes int    // limit on the total size of the states; at least one row is returned

	Prefix string // key prefix
}

// Changes lists the rows that changed after a position. There is no stored change log: the affected keys are derived
// from the events after that position.
type Changes struct {
	Compare CompareReason // if set, why the caller must resynchronize all rows instead
	Rows    []State       // each row once; a row with events after Through is left to a later query
	Ended   []string      // keys of rows that no longer exist, and perhaps never did
	// Through is the position up to which all changes are included. If it is less than AsOf, more rows have changed, and the caller
	// continues with After set to Through. The rows of all these queries together are as of the AsOf of the last one. To finish
	// while the log grows quickly, the caller can set At of the later queries to the AsOf of the first.
	Through, AsOf uint64
	Generation    uint64

	UnmatchedPattern bool // as in Page
}

// CompareReason explains why a client's copy of the rows cannot be updated incrementally and needs a full
// resynchronization.
type CompareReason string

const (
	CompareBeginning  CompareReason = "beginning"  // the client has no rows yet
	CompareDefinition CompareReason = "definition" // a new generation of the projection is active
	CompareErasure    CompareReason = "erasure"    // payloads that the rows may depend on were erased
	CompareHistory    CompareReason = "history"    // the client's rows come from a different log
	CompareAbsence    CompareReason = "absence"    // the client is so far behind that a full comparison is faster
)

const (
	// If more than longAbsence positions and more than half of the log have passed, comparing all rows is faster than reading
	// changes.
	longAbsence = 100_000
	// changesWindow is the most events that one query looks at.
	changesWindow = 50_000
	// readTogether is how many rows are read at a time. Their states total at most 8 MiB.
	readTogether = 128
	// changesPause is the minimum interval between the queries of one long poll.
	changesPause = 10 * time.Millisecond
)

// RowChanges returns the rows that changed after a position. The errors are those of Row.
func (rd *Reader) RowChanges(ctx context.Context, name string, q ChangesQuery, least uint64) (Changes, error) {
	return readRows(ctx, rd, name, rowScope{prefix: q.Prefix}, Moment{Position: q.At}, least, func(r *generationReader) (Changes, error) {
		unmatched, err := r.isUnmatchedPattern(q.Prefix)
		if err != nil {
			return Changes{}, err
		}
		changes, err := r.changes(ctx, &q)
		changes.UnmatchedPattern = unmatched
		return changes, err
	})
}

// AwaitChanges is like RowChanges, but if no row has changed it waits for a change until polling is done. It repeats
// the query only after events that may concern the rows with q.Prefix. q.At must be 0.
func (rd *Reader) AwaitChanges(ctx, polling context.Context, name string, q ChangesQuery, least uint64) (Changes, error) {
	for rd.m.Catalog().Newest(name) != nil {
		changes, isFinal, err := rd.pollOnce(ctx, polling, name, q, least)
		if isFinal || err != nil {
			return changes, err
		}
		q.After = changes.AsOf
	}
	return Changes{}, ErrNoProjection
}

// pollOnce runs the query, and waits if it finds no change. Unless isFinal is true, the caller must repeat it after changes.AsOf.
func (rd *Reader) pollOnce(ctx, polling context.Context, name string, q ChangesQuery, least uint64) (changes Changes, isFinal bool, err error) {
	watch, release := rd.watchChanges(name, q.Prefix)
	defer release()
	_, applied := rd.m.Applied() // the query covers the events up to here, and the watch all later ones
	changes, err = rd.RowChanges(ctx, name, q, max(least, applied))
	if err != nil || changes.Compare != "" || changes.Through < changes.AsOf || len(changes.Rows)+len(changes.Ended) > 0 {
		return changes, true, err
	}

	_ = sleep.For(polling, changesPause)
	if changes.AsOf >= applied { // false only if a snapshot was installed during the query
		select {
		case <-watch.Done():
		case <-polling.Done():
		}
		changes.AsOf = max(changes.AsOf, watch.Quiet())
	}
	changes.Through = changes.AsOf
	return changes, polling.Err() != nil || rd.m.Err() != nil, nil
}

// ChangedKeys returns the keys of the rows that may have changed in (after, through], without reading the rows. ok is
// false if any row may have changed, or if there are more than about limit events to examine.
func (rd *Reader) ChangedKeys(ctx context.Context, name string, after, through uint64, limit int) (keys []string, ok bool, err error) {
	ok, err = readRows(ctx, rd, name, rowScope{}, Moment{Position: through}, through, func(r *generationReader) (bool, error) {
		if r.mustCompare(after) != "" {
			return false, nil
		}
		touched, reached, err := r.touched(ctx, &ChangesQuery{After: after, Limit: limit}, limit)
		keys = keysOfTouched(touched)
		return err == nil && reached == through, err
	})
	return keys, ok, err
}

// changes is Reader.RowChanges for one generation.
func (r *generationReader) changes(ctx context.Context, q *ChangesQuery) (Changes, error) {
	endRead := r.beginRead()
	folded, err := r.stored.Folded()
	if err != nil {
		return Changes{}, err
	}
	endRead(folded)

	changes := Changes{AsOf: r.moment.position, Through: r.moment.position, Generation: r.gen.ID}
	changes.Compare = r.mustCompare(q.After)
	if changes.Compare != "" {
		return changes, nil
	}

	touched, through, err := r.touched(ctx, q, changesWindow)
	if err != nil {
		return Changes{}, err
	}
	changes.Through = through

	outOfTime := fsm.PageEnd(ctx)
	var prefetched []State // current states of the next touched rows
	size := 0
	for i := range touched {
		nextEvent := i > 0 && touched[i].first > touched[i-1].first // the rows of one event stay together
		if nextEvent && (size >= q.Bytes || outOfTime()) {
			changes.Through = touched[i].first - 1
			break
		}
		if len(prefetched) == 0 {
			batch := touched[i:min(i+readTogether, len(touched))]
			prefetched, err = r.findAll(keysOfTouched(batch))
			if err != nil {
				return Changes{}, err
			}
		}
		state := prefetched[0]
		prefetched = prefetched[1:]
		if err := r.rewind(ctx, &state); err != nil && !errors.Is(err, ErrDeletedPast) {
			return Changes{}, err
		}

		last := state.Row.Last
		if state.Row.Failed != nil {
			last = max(last, state.Row.Failed.Position)
		}
		switch {
		case last > through: // the row changed again after this page's range, so a later page reports it
		case !fold.Exists(&state.Row):
			changes.Ended = append(changes.Ended, state.Key)
		case last > q.After:
			changes.Rows = append(changes.Rows, state)
			size += len(state.Row.State)
		}
		size += len(state.Key)
	}
	return changes, ctx.Err()
}

// mustCompare returns why a copy of the rows at position after needs a full resynchronization, or "".
func (r *generationReader) mustCompare(after uint64) CompareReason {
	now := r.moment.position
	switch {
	case after == 0:
		return CompareBeginning
	case r.gen.Live > after && r.view.Erasures.NewestPosition() > after: // erasure takes precedence: a client may keep old values after a redefinition, but not erased ones
		return CompareErasure
	case r.gen.Live > after:
		return CompareDefinition
	case r.catalog.Erased(r.gen.Name) > after:
		return CompareErasure
	case now > after+longAbsence && after < now/2:
		return CompareAbsence
	}
	return ""
}

// touchedRow is a row that events may have changed.
type touchedRow struct {
	key   string
	first uint64 // position of the first event that touched the row
}

func keysOfTouched(touched []touchedRow) []string {
	keys := make([]string, len(touched))
	for i := range touched {
		keys[i] = touched[i].key
	}
	return keys
}

// touched returns the rows that events after q.After may have changed, in log order, and the last position scanned.
// It examines at most window events.
func (r *generationReader) touched(ctx context.Context, q *ChangesQuery, window int) (rows []touchedRow, through uint64, err error) {
	through = r.moment.position
	seen := make(map[string]bool)
	visited := 0
	outOfTime := fsm.PageEnd(ctx)

	take := func(at uint64, keys []string) (more bool) {
		keys = slices.DeleteFunc(keys, func(key string) bool { return seen[key] || !strings.HasPrefix(key, q.Prefix) })
		if len(keys) > 0 && len(rows) >= q.Limit {
			through = at - 1
			return false
		}
		for _, key := range keys {
			seen[key] = true
			rows = append(rows, touchedRow{key, at})
		}
		return true
	}

	deletionsThrough := q.After // deletions up to here are already included in rows
	takeDeleted := func(until uint64) (more bool, err error) {
		more = true
		err = r.streamsDeleted(deletionsThrough, until, func(at uint64, streams []string) bool {
			more = take(at, streams)
			return more
		})
		deletionsThrough = until
		return more, err
	}

	since := fsm.Selection{Filter: r.gen.Filter(), After: q.After, Before: through + 1}
	err = r.view.Each(ctx, since, func(e *event.Event) (bool, error) {
		visited++
		if visited > window || visited > 1 && outOfTime() {
			through = e.Position - 1
			return false, nil
		}
		if !r.gen.Matches(e) {
			return true, nil
		}
		folded, err := r.asFolded(e)
		if errors.Is(err, ErrDeletedPast) {
			return true, nil // the row was removed with its stream, which takeDeleted reports
		}
		if err != nil || folded == nil {
			return true, err // an erased event has changed no row
		}
		if more, err := takeDeleted(e.Position - 1); err != nil || !more {
			return false, err
		}
		return take(e.Position, r.catalog.KeysOf(r.gen, folded)), nil
	})
	if err != nil {
		return rows, through, err
	}
	_, err = takeDeleted(through)
	return rows, through, err
}

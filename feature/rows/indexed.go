package rows

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"cairn/fsm/fold"
	"cairn/fsm/projection"
)

// indexListing fills a page from a secondary index.
//
// Index entries have no history, but rows do. The listing therefore reads a batch of entries atomically, and then their
// rows as of the position of that batch. One batch fills the page, unless a prefix, a condition or a removal excludes rows.
type indexListing struct {
	*generationReader
	rd           *Reader
	scan         *projection.Scan
	page         *pageBuilder
	listed       map[string]bool // keys on the page, because a row may move into a later batch
	last         []byte          // index entry of the last row examined, after which the next page starts
	staleEntries *staleEntries   // cache of recomputed; nil if no row with the query's prefix has erased events
	recomputed   []fold.Entry    // sorted index entries of the rows that were recomputed without erased events
}

// indexedRows is Reader.Rows for a query with an index.
func (rd *Reader) indexedRows(ctx context.Context, r *generationReader, q *Query) (Page, error) {
	scan, err := r.gen.Scan(q.Index)
	if err != nil {
		// If only the next generation can serve the query, report that it is still being built.
		_, next := r.catalog.Find(r.gen.Name)
		if next != nil {
			if _, nextErr := next.Scan(q.Index); nextErr == nil {
				err = &BuildingError{rd.m.Folds().Folded(next.ID).Progress()}
			}
		}
		return Page{}, err
	}
	cursors, err := rd.cursorsOf(r.view)
	if err != nil {
		return Page{}, err
	}
	if err := cursors.resume(scan, q.After); err != nil {
		return Page{}, err
	}

	l := indexListing{generationReader: r, rd: rd, scan: scan, staleEntries: r.stale.entriesWithPrefix(q.Prefix)}
	l.listed = make(map[string]bool, min(q.Limit, readTogether))
	// Do the slow work before occupying one of buildPage's limited slots: after a crash, waiting for the log to catch up with the index,
	// and after an erasure, recomputing index entries.
	if l.staleEntries != nil || r.leastFolded() > r.view.Position() {
		if _, err := l.begin(ctx, 0); err != nil {
			return Page{}, err
		}
	}
	return buildPage(ctx, rd, func() (Page, error) {
		l.page = newPageBuilder(ctx, q, r.gen.ID)
		err := l.fill(ctx)
		if l.page.More && !q.counting {
			l.page.Next = cursors.after(scan, l.last)
		}
		return l.page.Page, err
	})
}

// fill adds batches of index entries to the page until it ends or the scan is exhausted.
func (l *indexListing) fill(ctx context.Context) error {
	size := l.page.q.Limit + 1
	if l.page.q.counting {
		size = countTogether
	}
	stored, err := l.begin(ctx, size)
	l.page.AsOf = l.moment.position
	if err != nil {
		return err
	}

	for {
		entries := l.merge(stored, size)
		more := len(entries) == size
		if more {
			l.scan.Pass(entries[size-1].Sort)
		}
		entries = slices.DeleteFunc(entries, l.isExcluded)
		if err := l.add(ctx, entries); err != nil {
			return err
		}
		if l.page.More || !more || l.page.endsAmongOthers() {
			return nil
		}

		size = max(size, readTogether)
		stored, err = l.entries(ctx, size)
		if err != nil {
			return err
		}
	}
}

// begin reads the next stored index entries, and updates the entries of rows with erased events (l.recomputed) to the same position.
func (l *indexListing) begin(ctx context.Context, limit int) (stored []fold.Entry, err error) {
	if l.staleEntries == nil {
		return l.entries(ctx, limit)
	}
	stored, err = l.entriesWithRecomputed(ctx, limit)
	if errors.Is(err, context.DeadlineExceeded) {
		err = fmt.Errorf("%w (%w)", ErrErasedRow, err)
	}
	return stored, err
}

// entriesWithRecomputed implements begin for a query that may select rows with erased events.
func (l *indexListing) entriesWithRecomputed(ctx context.Context, limit int) ([]fold.Entry, error) {
	cache := l.staleEntries
	if err := cache.lock.Acquire(ctx, 1); err != nil {
		return nil, err
	}
	defer cache.lock.Release(1)

	stored, err := l.entries(ctx, limit)
	if err == nil {
		err = cache.update(ctx, l.generationReader)
	}
	l.recomputed = cache.sorted
	return stored, err
}

// merge returns the next limit index entries in scan order, combining the stored ones with those recomputed after an erasure.
func (l *indexListing) merge(stored []fold.Entry, limit int) []fold.Entry {
	if len(l.recomputed) == 0 {
		return stored
	}
	from, _ := slices.BinarySearchFunc(l.recomputed, fold.Entry{Sort: l.scan.From}, compareEntries)
	inRange, _ := slices.BinarySearchFunc(l.recomputed[from:], fold.Entry{Sort: l.scan.To}, compareEntries)
	if l.scan.Descending {
		from += max(inRange-limit, 0)
	}
	merged := append(stored, l.recomputed[from:][:min(inRange, limit)]...)
	slices.SortFunc(merged, compareEntries)
	if l.scan.Descending {
		slices.Reverse(merged)
	}
	merged = slices.CompactFunc(merged, func(a, b fold.Entry) bool { return compareEntries(a, b) == 0 })
	return merged[:min(len(merged), limit)]
}

func (l *indexListing) isExcluded(e fold.Entry) bool {
	return !strings.HasPrefix(e.Key, l.page.q.Prefix) || l.isErased(e)
}

// isErased reports whether a stored index entry is obsolete, because an erasure has removed its row or changed the indexed fields.
func (l *indexListing) isErased(e fold.Entry) bool {
	_, stale := l.stale.firstErased(e.Key)
	_, current := slices.BinarySearchFunc(l.recomputed, e, compareEntries)
	return stale && !current
}

// entries reads the next stored entries, and moves the reader to the position that they reflect.
func (l *indexListing) entries(ctx context.Context, limit int) ([]fold.Entry, error) {
	least := min(l.leastFolded(), l.view.Position())
	entries, folded, err := l.stored.Entries(l.scan, limit)
	if err != nil {
		return nil, err
	}
	if folded > l.view.Position() {
		newer, err := l.rd.open(ctx, l.gen.Name, l.scope, Moment{}, folded)
		if err != nil {
			return nil, err
		}
		defer newer.close()
		sameRecords := newer.gen.ID == l.gen.ID && newer.view.State() == l.view.State()
		sameErasures := newer.stale == l.stale && newer.view.Erasures.NewestPosition() == l.view.Erasures.NewestPosition()
		if !sameRecords || !sameErasures {
			return nil, errHidden
		}
		*l.generationReader, *newer = *newer, *l.generationReader // the deferred call now closes the older view
	}
	l.moment.position = max(folded, least)
	return entries, ctx.Err()
}

// add adds the rows that the index entries point to until the page is full. It skips an entry that no longer matches its row.
func (l *indexListing) add(ctx context.Context, entries []fold.Entry) error {
	for batch := range slices.Chunk(entries, readTogether) {
		keys := make([]string, len(batch))
		for i, entry := range batch {
			keys[i] = entry.Key
		}
		stored, err := l.stored.Lookup(keys) // the rows are at least as new as their entries, which have set the position
		if err != nil {
			return err
		}
		rows, err := l.statesOf(stored)
		if err != nil {
			return err
		}
		if !l.page.q.counting {
			l.page.Rows = slices.Grow(l.page.Rows, len(rows))
		}
		for i := range rows {
			s := &rows[i]
			isCurrent, err := l.rewindTo(ctx, s, batch[i])
			if err != nil {
				return err
			}
			if !isCurrent || l.listed[s.Key] {
				continue
			}
			if l.page.endsBefore(s) {
				return nil
			}
			l.last = batch[i].Sort
			if l.page.offer(s) {
				l.listed[s.Key] = true
			}
		}
	}
	return nil
}

// rewindTo converts s to its state at the position being read, and reports whether entry is its entry in that state.
func (l *indexListing) rewindTo(ctx context.Context, s *State, entry fold.Entry) (bool, error) {
	// An entry is written atomically with its row, so it matches a row that has not changed since the entries were read.
	_, isStale := l.stale.firstErased(s.Key)
	isUnchanged := fold.Exists(&s.Row) && s.Row.Failed == nil && s.Row.Last <= l.moment.position
	if isUnchanged && !isStale {
		return true, cmp.Or(l.rewind(ctx, s), ctx.Err())
	}
	current, err := l.locate(ctx, s, l.scan.Index)
	return current != nil && compareEntries(current[0], entry) == 0, err
}

// locate converts s to its state at the position being read, and computes its entries in the given indexes. A missing row has none.
func (r *generationReader) locate(ctx context.Context, s *State, in ...*projection.Index) (entries []fold.Entry, err error) {
	err = r.rewind(ctx, s)
	if errors.Is(err, ErrDeletedPast) {
		return nil, nil
	}
	if err = cmp.Or(err, ctx.Err()); err != nil || !fold.Exists(&s.Row) {
		return nil, err
	}
	state, err := r.gen.StateOf(&s.Row)
	for _, x := range in {
		entries = append(entries, fold.Entry{Sort: x.AppendEntry(nil, s.Key, state), Key: s.Key})
	}
	return entries, err
}

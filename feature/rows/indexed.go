package rows

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"slices"

	"cairn/fsm/fold"
	"cairn/fsm/projection"
)

// indexListing fills a page from a secondary index.
//
// Index entries have no history, but rows do. The listing therefore reads a batch of entries atomically, and then their
// rows as of the position of that batch. One batch fills the page, unless a condition or a removal excludes rows.
type indexListing struct {
	*generationReader
	rd     *Reader
	scan   *projection.Scan
	page   *pageBuilder
	listed map[string]bool // keys on the page, because a row may move into a later batch
	last   []byte          // entry of the last row that the page has examined
}

// indexedRows is Reader.Rows for a query with an index.
func (rd *Reader) indexedRows(ctx context.Context, r *generationReader, q *Query) (Page, error) {
	scan, err := r.gen.Scan(q.Index, q.After)
	if err != nil {
		if _, next := r.catalog.Find(r.gen.Name); next != nil {
			if _, invalid := next.Scan(q.Index, q.After); invalid == nil {
				err = &BuildingError{rd.m.Folds().Folded(next.ID).Progress()}
			}
		}
		return Page{}, err
	}
	l := indexListing{generationReader: r, rd: rd, scan: scan, listed: map[string]bool{}}
	// After a crash, the entries may be far ahead of the log. Wait for it before buildPage takes a slot.
	if _, err := l.entries(ctx, 0); err != nil {
		return Page{}, err
	}
	return buildPage(ctx, rd, func() (Page, error) {
		l.page = newPageBuilder(ctx, q, r.gen.ID)
		err := l.fill(ctx)
		if l.page.More {
			l.page.Next = scan.Cursor(l.last)
		}
		return l.page.Page, err
	})
}

func (l *indexListing) fill(ctx context.Context) error {
	var recomputed []fold.Entry
	for first, size := true, l.page.q.Limit+1; ; first, size = false, max(size, readTogether) {
		entries, err := l.entries(ctx, size)
		if err == nil && first {
			l.page.AsOf = l.moment.position
			recomputed, err = l.staleEntries(ctx)
		}
		if err != nil {
			return err
		}
		more := len(entries) == size
		if more {
			l.scan.Pass(entries[size-1].Sort)
		}
		for len(recomputed) > 0 && !(more && l.scan.Contains(recomputed[0].Sort)) {
			entries, recomputed = append(entries, recomputed[0]), recomputed[1:]
		}
		slices.SortFunc(entries, l.compare)
		entries = slices.CompactFunc(entries, func(a, b fold.Entry) bool { return l.compare(a, b) == 0 })
		if err := l.add(ctx, entries); err != nil || l.page.More || !more {
			return err
		}
	}
}

func (l *indexListing) compare(a, b fold.Entry) int { return l.scan.Compare(a.Sort, b.Sort) }

// entries reads the next stored entries, and moves the reader to the position that they reflect.
func (l *indexListing) entries(ctx context.Context, limit int) ([]fold.Entry, error) {
	least := min(l.leastFolded(), l.view.Position())
	entries, folded, err := l.stored.Entries(l.scan, limit)
	if err != nil {
		return nil, err
	}
	if folded > l.view.Position() {
		newer, err := l.rd.open(ctx, l.gen.Name, "", Moment{}, folded)
		if err != nil {
			return nil, err
		}
		defer newer.close()
		sameRecords := newer.gen.ID == l.gen.ID && newer.view.State() == l.view.State()
		if !sameRecords || newer.view.Erasures.Newest() != l.view.Erasures.Newest() {
			return nil, errHidden
		}
		*l.generationReader, *newer = *newer, *l.generationReader // the deferred call now closes the older view
	}
	l.moment.position = max(folded, least)
	return entries, ctx.Err()
}

// staleEntries returns the entries in the scan's range that stale rows have without their erased events, sorted.
func (l *indexListing) staleEntries(ctx context.Context) (entries []fold.Entry, err error) {
	for keys := range slices.Chunk(slices.Sorted(l.stale.keys()), readTogether) {
		rows, err := l.findAll(keys)
		if err != nil {
			return nil, err
		}
		for _, s := range rows {
			entry, err := l.locate(ctx, &s)
			if err != nil {
				return nil, err
			}
			if l.scan.Contains(entry) {
				entries = append(entries, fold.Entry{Sort: entry, Key: s.Key})
			}
		}
	}
	slices.SortFunc(entries, l.compare)
	return entries, nil
}

// add offers the rows of entries to the page until it is complete. It skips an entry that no longer matches its row, so
// neither the order of the rows nor the cursor reveals erased data.
func (l *indexListing) add(ctx context.Context, entries []fold.Entry) error {
	for batch := range slices.Chunk(entries, readTogether) {
		keys := make([]string, len(batch))
		for i, entry := range batch {
			keys[i] = entry.Key
		}
		rows, err := l.findAll(keys)
		if err != nil {
			return err
		}
		for i, s := range rows {
			entry, err := l.locate(ctx, &s)
			if err != nil {
				return err
			}
			if !bytes.Equal(entry, batch[i].Sort) || l.listed[s.Key] {
				continue
			}
			if l.page.endsBefore(&s) {
				return nil
			}
			if l.last = entry; l.page.offer(&s) {
				l.listed[s.Key] = true
			}
		}
	}
	return nil
}

// locate rewinds a row and returns its entry, or nil if the row does not exist.
func (l *indexListing) locate(ctx context.Context, s *State) ([]byte, error) {
	err := l.rewind(ctx, s)
	if errors.Is(err, ErrDeletedPast) {
		return nil, nil
	}
	if err = cmp.Or(err, ctx.Err()); err != nil || !fold.Exists(&s.Row) {
		return nil, err
	}
	state, err := l.gen.StateOf(&s.Row)
	return l.scan.AppendEntry(nil, s.Key, state), err
}

package rows

import (
	"context"
	"errors"
	"math"
	"slices"
	"strings"

	"cairn/event"
	"cairn/fsm/fold"
	"cairn/fsm/projection"
	"cairn/internal/pattern"
)

// Query selects rows.
type Query struct {
	Prefix string                // key prefix
	After  string                // exclusive lower bound on keys, or a cursor from Page.Next
	Limit  int                   // maximum rows per page
	Bytes  int                   // limit for the size of all states; a page has at least one row
	At     Moment                // its Version must be 0
	Where  *projection.Condition // nil = all rows
	Index  projection.IndexQuery // if it has a name, At must be zero
	Count  bool                  // also count the selected rows of all pages

	counting bool // the page only counts its rows
}

// Page is one page of the selected rows.
type Page struct {
	Rows       []State
	More       bool        // there may be another page, even after one that is short or empty because the time ran out
	Next       string      // Query.After for the next page
	Unjudged   Unjudged    // rows for which Query.Where failed
	Deleted    DeletedRows // rows missing from a historical listing; set only on the first page
	AsOf       uint64      // the rows include events up to this position
	Generation uint64      // projection generation that served the read
	RulesID    string      // see projection.Catalog.RulesID; empty with Query.Index
	Count      Count       // set if Query.Count is true

	HasStoppedRows   bool // a row with Query.Prefix has stopped, even if the query does not select it
	UnmatchedPattern bool // Query.Prefix resembles a pattern, and no key begins with it
	ExceedsBytes     bool // the page has ended because the next row would exceed Query.Bytes

	matched int // number of rows on the page, even if it only counts them
}

// Rows returns rows of a projection, sorted by key or by q.Index. The errors are those of Row, and
// *projection.QueryError.
func (rd *Reader) Rows(ctx context.Context, name string, q Query, least uint64) (Page, error) {
	return readRows(ctx, rd, name, rowScope{prefix: q.Prefix}, q.At, least, func(r *generationReader) (Page, error) {
		unmatched, err := r.isUnmatchedPattern(q.Prefix)
		if err != nil {
			return Page{}, err
		}
		page, err := rd.list(ctx, r, q)
		if err != nil {
			return page, err
		}
		page.UnmatchedPattern = unmatched
		if q.Index.Name == "" {
			page.RulesID = r.catalog.RulesID(r.gen)
		}
		page.HasStoppedRows, err = rd.hasStoppedRows(ctx, r, &page)
		if err != nil || !q.Count {
			return page, err
		}
		page.Count, err = rd.count(ctx, r, q, &page)
		return page, err
	})
}

// isUnmatchedPattern reports whether a key prefix resembles a pattern, and no row literally has it.
func (r *generationReader) isUnmatchedPattern(prefix string) (bool, error) {
	if !pattern.Resembles(prefix) {
		return false, nil
	}
	found, _, err := r.stored.List(prefix, "", 1)
	return len(found) == 0, err
}

// list returns one page of a generation's rows.
func (rd *Reader) list(ctx context.Context, r *generationReader, q Query) (page Page, err error) {
	if q.Index.Name != "" {
		return rd.indexedRows(ctx, r, &q)
	}
	if strings.HasPrefix(q.After, CursorPrefix) {
		if q.After, err = rd.openKey(r, q.After); err != nil {
			return Page{}, err
		}
	}

	if r.past, err = rd.past.open(ctx, r, &q); err != nil {
		return Page{}, err
	}
	defer r.past.close()
	page, err = buildPage(ctx, rd, func() (Page, error) { return r.rows(ctx, &q) })
	if err != nil {
		return page, err
	}
	if page.needsCursor() && rd.m.ClusterVersion() >= event.ClusterVersionSecretCursors {
		page.Next, err = rd.sealKey(r, page.Next)
	}
	return page, err
}

// needsCursor reports whether the key in Next must be encrypted, because its row is not on the page or because it
// would be mistaken for a cursor.
func (p *Page) needsCursor() bool {
	isListed := len(p.Rows) > 0 && p.Rows[len(p.Rows)-1].Key == p.Next
	return p.More && (!isListed || strings.HasPrefix(p.Next, CursorPrefix))
}

// rows returns one page in key order.
func (r *generationReader) rows(ctx context.Context, q *Query) (Page, error) {
	next, err := r.rowsFrom(ctx, q)
	if err != nil {
		return Page{}, err
	}
	return r.page(ctx, q, next)
}

// nextRows returns the next rows of a query, as they are now, and whether there may be more. Some may
// not exist at the reader's Moment.
type nextRows func() (rows []State, more bool, err error)

// page fills a page with the first matching rows that existed at the reader's Moment.
func (r *generationReader) page(ctx context.Context, q *Query, next nextRows) (Page, error) {
	page := newPageBuilder(ctx, q, r.gen.ID)
	var err error
	if q.After == "" && !q.counting {
		if page.Deleted, err = r.deletedRows(ctx, q.Prefix); err != nil {
			return Page{}, err
		}
	}

	hidesKeys := r.m.ClusterVersion() >= event.ClusterVersionSecretCursors
	skipped := "" // key of the previous row, if it did not exist
	for {
		rows, more, err := next()
		if err != nil {
			return Page{}, err
		}
		page.AsOf = r.moment.position
		absent, err := r.absentAmong(ctx, keysOfStates(rows))
		if err != nil {
			return Page{}, err
		}
		for _, s := range rows {
			if skipped != "" && page.endsAfterSkipped(skipped, hidesKeys) {
				return page.Page, nil
			}
			exists := false
			if !absent[s.Key] {
				if exists, err = r.rewindListed(ctx, &s); err != nil {
					return Page{}, err
				}
			}
			if !exists {
				skipped = s.Key
				continue
			}
			skipped = ""
			if page.endsBefore(&s) {
				return page.Page, nil
			}
			page.Next = s.Key
			page.offer(&s)
		}
		if !more {
			return page.Page, nil
		}
		if err := ctx.Err(); err != nil {
			return Page{}, err
		}
	}
}

func keysOfStates(rows []State) []string {
	keys := make([]string, len(rows))
	for i := range rows {
		keys[i] = rows[i].Key
	}
	return keys
}

// rewindListed is like rewind, and reports whether the row belongs in a listing as of the reader's Moment.
func (r *generationReader) rewindListed(ctx context.Context, s *State) (exists bool, err error) {
	err = r.rewind(ctx, s)
	if errors.Is(err, ErrDeletedPast) {
		return false, nil
	}
	if err != nil {
		return false, err
	}
	exists = fold.Exists(&s.Row)
	if !exists {
		r.noteAbsent(s.Key, r.moment.position)
	}
	return exists, nil
}

// batchSizes returns the sizes of the successive batches of a page. They grow, because a page that needs another batch is
// skipping rows.
func batchSizes(q *Query) (next func() int) {
	size := q.Limit + 1
	if q.Where != nil {
		size = readTogether
	}
	return func() int {
		current := min(size, readTogether)
		size = 2 * current
		return current
	}
}

// rowsFrom chooses the faster way to enumerate a query's rows: the index of row creations (births), or a scan of all
// current rows.
func (r *generationReader) rowsFrom(ctx context.Context, q *Query) (nextRows, error) {
	keys, few, err := r.bornBefore(q)
	if err != nil || !few {
		return r.allRows(ctx, q), err
	}
	nextSize := batchSizes(q)
	return func() (rows []State, more bool, err error) {
		n := min(len(keys), nextSize())
		rows, err = r.findAll(keys[:n])
		keys = keys[n:]
		return rows, len(keys) > 0, err
	}, nil
}

// allRows scans the current rows and those removed since the reader's Moment.
func (r *generationReader) allRows(ctx context.Context, q *Query) nextRows {
	span := keySpan{prefix: q.Prefix}
	if q.After != "" {
		span.from = q.After + "\x00" // the smallest key after q.After
	}

	nextSize := batchSizes(q)
	var ended endedKeys
	return func() ([]State, bool, error) {
		batchSize := nextSize()
		rows, err := r.read(span.prefix, span.from, batchSize)
		span.to = ""
		if len(rows) == batchSize {
			span.to = rows[batchSize-1].Key + "\x00"
		}
		if err == nil && r.gen.Ends() {
			rows, err = r.withEnded(ctx, rows, &span, batchSize, &ended)
		}
		span.from = span.to
		return rows, span.to != "", err
	}
}

// fewRows is the most rows that a historical listing finds through the index of row creations. Beyond that, scanning all current rows is
// faster.
const fewRows = 1 << 14

// recentEvents is the number of later events up to which even the first page of a historical listing scans the current rows.
const recentEvents = 1024

// bornBefore returns the keys of a query's rows that existed at its Moment, sorted. few is false if
// there are too many, or if they are not known.
func (r *generationReader) bornBefore(q *Query) (keys []string, few bool, err error) {
	if r.moment.position == math.MaxUint64 || q.counting && q.At == (Moment{}) {
		return nil, false, nil
	}
	if r.past.table != nil && r.past.table.Len() >= fewRows { // each page would otherwise read that many creations in vain
		return nil, false, nil
	}
	// Scanning is cheaper if few rows are newer than the Moment. The creation index also lists the rows that have ended before it,
	// and every page would reread that index.
	newerLimit := uint64(fewRows)
	if q.After == "" {
		newerLimit = min(recentEvents, r.moment.position)
	}
	if !r.gen.Parted() && r.view.Position() < r.moment.position+newerLimit {
		return nil, false, nil
	}

	endRead := r.beginRead()
	hasBirths, folded, err := r.stored.HasBirths()
	endRead(folded)
	if err != nil || !hasBirths {
		return nil, false, err
	}

	const firstBatchSize = 128
	births := r.stored.Births()
	size := firstBatchSize
	for seen := 0; seen < fewRows; {
		endRead := r.beginRead()
		page, folded, err := births.Next(size)
		if err != nil {
			return nil, false, err
		}
		endRead(folded)
		isLastBatch := len(page) < size
		for _, row := range page {
			if row.Begun > r.moment.position {
				isLastBatch = true
				break
			}
			if strings.HasPrefix(row.Key, q.Prefix) && row.Key > q.After {
				keys = append(keys, row.Key)
			}
		}
		if isLastBatch {
			slices.Sort(keys)
			return slices.Compact(keys), true, nil // a key may have been recreated
		}
		seen += len(page)
		size *= 2
	}
	return nil, false, nil
}

// read returns up to limit rows from a key on, as they are now. rewind converts them to their
// earlier state.
func (r *generationReader) read(prefix, from string, limit int) ([]State, error) {
	endRead := r.beginRead()
	stored, folded, err := r.stored.List(prefix, from, limit)
	if err != nil {
		return nil, err
	}
	endRead(folded)
	rows := make([]State, len(stored))
	for i, s := range stored {
		rows[i] = State{Key: s.Key, Row: s.Row, Init: r.gen.Definition().Init, Generation: r.gen.ID}
	}
	return rows, nil
}

package rows

import (
	"context"
	"errors"
	"sync"
	"time"

	"cairn/fsm"
	"cairn/fsm/fold"
	"cairn/fsm/projection"
	eventlog "cairn/log"
)

// A listing as of a past position replays the events of each row, which are scattered over the log. A long listing is much faster
// if one scan of the log computes its remaining rows into a table. The table is only a cache: rows that it lacks, and rows that an
// erasure or deletion concerns, are replayed as before.
const (
	// A listing gets a table once it has replayed minReplayed events, and one for every scanAdvantage positions that the scan would
	// read. The scan then costs at most a few times what the listing has cost already.
	minReplayed   = 1 << 10
	scanAdvantage = 64

	pastTableBytes = 32 << 20
	// pastTableIdle is the time after its last use at which a table is dropped.
	pastTableIdle = 10 * time.Second
	// pastTableShared is the time after its last use from which another listing may replace a table.
	pastTableShared = time.Second
	// pastTableWait limits how long a page waits for its table.
	pastTableWait = time.Second
	maxListings   = 64
)

// pastListing identifies the listings that can share a table.
type pastListing struct {
	generation, position uint64
	prefix               string
}

// pastTables holds a node's only table. It is safe for concurrent use.
type pastTables struct {
	mu       sync.Mutex
	replayed map[pastListing]uint64 // events that each listing has replayed for rows outside the table
	current  *pastTable
}

type pastTable struct {
	*fsm.PastRows
	rows     *fold.RowTable // unusable until the replay is complete
	of       pastListing
	lastUsed time.Time   // guarded by pastTables.mu
	expiry   *time.Timer // drops the table
}

// pastRows is one page's access to the table. The zero value has no rows.
type pastRows struct {
	tables   *pastTables
	listing  pastListing
	table    *fold.RowTable // may be nil
	replayed uint64         // events that the page has replayed for rows outside the table
}

// open returns the table for a page, and waits briefly if that is being filled. The caller must close the result.
func (t *pastTables) open(ctx context.Context, r *generationReader, q *Query) (pastRows, error) {
	if q.At == (Moment{}) || !r.moment.final || r.moment.position > r.view.Position() {
		return pastRows{}, nil
	}
	rows := pastRows{tables: t, listing: pastListing{r.gen.ID, r.moment.position, q.Prefix}}
	filling := t.tableFor(rows.listing, r, q.After)
	if filling == nil {
		return rows, nil
	}
	wait := pastTableWait
	if deadline, ok := ctx.Deadline(); ok {
		wait = min(wait, time.Until(deadline)/4)
	}
	ctx, cancel := context.WithTimeout(ctx, wait)
	defer cancel()
	isComplete, err := filling.Await(ctx)
	if isComplete && r.m.Catalog().Has(r.gen.ID) { // a scan that outlasts its projection may have lacked the fields of deleted events
		rows.table = filling.rows
	}
	if err != nil {
		t.drop(filling)
	}
	if errors.As(err, new(*eventlog.CorruptError)) {
		return rows, nil // the page may not need the damaged events, and the scan has queued their repair
	}
	return rows, err
}

// tableFor returns the table of a listing, or nil. It starts one if that pays off.
func (t *pastTables) tableFor(listing pastListing, r *generationReader, after string) *pastTable {
	t.mu.Lock()
	defer t.mu.Unlock()
	old := t.current
	paysOff := after != "" && t.replayed[listing] >= max(minReplayed, listing.position/scanAdvantage)
	isReplaceable := old == nil || old.of == listing && old.IsDone() || old.of != listing && time.Since(old.lastUsed) >= pastTableShared
	if paysOff && isReplaceable {
		t.dropLocked()
		rows := fold.NewRowTable(listing.prefix, after, pastTableBytes)
		filling := r.m.Folds().StartPastRows(r.catalog, listing.position, fold.Target{Generation: r.gen, Table: rows})
		table := &pastTable{PastRows: filling, rows: rows, of: listing}
		table.expiry = time.AfterFunc(pastTableIdle, func() { t.drop(table) })
		t.current = table
		delete(t.replayed, listing)
	}
	if t.current == nil || t.current.of != listing {
		return nil
	}
	t.current.lastUsed = time.Now()
	t.current.expiry.Reset(pastTableIdle)
	return t.current
}

func (t *pastTables) drop(table *pastTable) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.current == table {
		t.dropLocked()
	}
}

func (t *pastTables) dropLocked() {
	if t.current != nil {
		t.current.Cancel()
		t.current.expiry.Stop()
		t.current = nil
	}
}

// find returns a row as of position at, if the table has it.
func (p *pastRows) find(key string, at uint64) (projection.Row, bool) {
	if p.table == nil || at != p.listing.position {
		return projection.Row{}, false
	}
	return p.table.Find(key)
}

// noteReplayed records the cost of a row that find has not returned.
func (p *pastRows) noteReplayed(key string, events uint64) {
	if p.table == nil || !p.table.Covers(key) {
		p.replayed += events
	}
}

// close adds the page's cost to its listing, unless the page has only been too early for its table.
func (p *pastRows) close() {
	t := p.tables
	if t == nil || p.replayed == 0 {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if p.table == nil && t.current != nil && t.current.of == p.listing {
		return
	}
	if t.replayed == nil || len(t.replayed) >= maxListings {
		t.replayed = map[pastListing]uint64{}
	}
	t.replayed[p.listing] += p.replayed
}

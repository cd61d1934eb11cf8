package fold

import (
	"cmp"
	"math"
	"slices"

	"cairn/event"
	"cairn/fsm/index"
	"cairn/fsm/projection"
	"cairn/fsm/projection/sortkey"
)

// A projection can forget erased events in two ways. A rebuild folds the whole log into new rows. A refold keeps the
// existing rows, and recomputes only those that an erased event has affected. This file finds those rows and estimates
// which way is cheaper.

const (
	// maxGuardedEvents limits the events in the affected rows of a projection with guards, because a node that restarts before its
	// next savepoint folds them in Apply.
	maxGuardedEvents = 2_000_000
	// maxUnpreparedEvents is that limit before event.ClusterVersionPreparedRefolds, when Apply always folds them.
	maxUnpreparedEvents = 10_000
	// maxRefoldBytes limits the estimated changes of one row, which stay in memory until it is complete. With guards, it
	// limits those of all rows together.
	maxRefoldBytes = 128 << 20
	// changeOverhead is the approximate memory of one change in bytes, apart from its value and two copies of the row's key.
	changeOverhead = 128
	// Each row changes its own record and its birth record, and its progress takes as much memory as a third change.
	changesPerRow = 3
	// An index entry is deleted and written elsewhere.
	changesPerIndex = 2
	// A snapshot is deleted and written elsewhere. One that marks the end of a row also has a birth and an ended record.
	changesPerSnapshot = 4
	// Up to smallRefold events are always folded again, however short the log is.
	smallRefold = 250_000
	// A rebuild reads sequentially, so it is preferred if more than one event in refoldShare must be folded again.
	refoldShare = 8
)

// NewRefold returns the Refold of a generation that shares its predecessor's records.
func (h *History) NewRefold() (*Refold, error) {
	if h.Generation.Refolds == 0 {
		return &Refold{}, nil
	}
	return h.refoldThrough(h.Generation.ID)
}

// refoldThrough returns the Refold for the erasures up to position through that the records still reflect.
func (h *History) refoldThrough(through uint64) (*Refold, error) {
	after, err := RefoldedPosition(h.Records, h.Generation)
	if err != nil {
		return nil, err
	}
	return &Refold{search: rowSearch{unread: h.Erasures.PositionsBetween(after, through)}}, nil
}

// rowSearch is the progress of the search for the affected rows.
type rowSearch struct {
	unread      []uint64 // erased events that are left to read, ascending
	keys        []string // rows of the events that were read, with duplicates
	firstMatch  uint64   // position of the first erased event that the generation selects
	unknownKeys []uint64 // events whose keys cannot be computed any more
}

// hasAllRows reports whether findRows has finished.
func (r *Refold) hasAllRows() bool { return len(r.search.unread) == 0 }

// findRows reads up to limit erased events. After the last one, it sets r.rows. A call that fails may be repeated.
func (r *Refold) findRows(h *History, limit int) error {
	if r.hasAllRows() {
		return nil
	}
	g := h.Generation
	search, unkeyed := r.search, r.unkeyed
	count := min(limit, len(search.unread))
	for _, position := range search.unread[:count] {
		e, err := h.Read(position)
		err = cmp.Or(err, h.Stop())
		if err != nil {
			return err
		}
		if !g.Matches(&e) || g.Unseen.Has(position) {
			continue
		}
		search.firstMatch = cmp.Or(search.firstMatch, position)
		failure, err := NewReader(h.Records, g).FailureAt(position)
		if err != nil {
			return err
		}
		if failure != nil && failure.Key == "" {
			unkeyed = append(unkeyed, index.Pair{Key: KeysOf(g).Failure(position, "")})
		}
		folded, err := WithExtract(h.Extracts, h.Deletions, g, &e)
		switch {
		case err != nil:
			return err
		case g.ByStream() && r.includesAllStreams:
			search.keys = append(search.keys, e.Stream)
		case !folded.Erased && ChangesNoRow(g, folded.Type) && !h.Catalog.Coming().NeedsUpcast(folded.Type, folded.Schema):
		case g.ByStream():
			search.keys = append(search.keys, e.Stream)
		case folded.Erased:
			search.unknownKeys = append(search.unknownKeys, position)
		default:
			search.keys = append(search.keys, h.Catalog.KeysOf(g, folded)...)
		}
	}
	search.unread = search.unread[count:]
	if len(search.unread) > 0 {
		r.search, r.unkeyed = search, unkeyed
		return nil
	}

	if len(search.unknownKeys) > 0 {
		for _, kind := range []byte{eventPrefix, failurePrefix} {
			found, err := h.search(kind, search.unknownKeys)
			if err != nil {
				return err
			}
			search.keys = append(search.keys, found...)
		}
	}
	slices.Sort(search.keys)
	keys := slices.Compact(search.keys)
	r.rows = make([]refoldedRow, len(keys))
	for i, key := range keys {
		r.rows[i].key = key
		r.rows[i].firstErased = search.firstMatch
	}
	r.search, r.unkeyed = rowSearch{}, unkeyed
	return nil
}

// search returns the keys of the rows with an event or failure record at one of the ascending positions. It reads all records of
// that kind, which is necessary only on a node that missed the erasure until its wipe permit.
func (h *History) search(kind byte, positions []uint64) (keys []string, err error) {
	var from []byte
	for {
		pairs, _, _, err := h.Records.Rows(KeysOf(h.Generation).Prefix(kind), from, BatchEvents, nil)
		err = cmp.Or(err, h.Stop())
		if err != nil || len(pairs) == 0 {
			return keys, err
		}
		for i := range pairs {
			key, position := recordOf(&pairs[i])
			if _, found := slices.BinarySearch(positions, position); found && key != "" {
				keys = append(keys, key)
			}
		}
		from = append(slices.Clone(pairs[len(pairs)-1].Key), 0)
	}
}

// WorthRefolding reports whether the erasures up to position through should be applied to the live generation's records
// by a Refold rather than by a rebuild.
func (h *History) WorthRefolding(through uint64, clusterVersion uint32) (bool, error) {
	isPrepared := clusterVersion >= event.ClusterVersionPreparedRefolds
	refold, err := h.refoldThrough(through)
	if err == nil {
		refold.includesAllStreams = !isPrepared
		err = refold.findRows(h, math.MaxInt)
	}
	if err != nil {
		return false, err
	}

	// Only a rebuild finds the failures that were not stored because of maxUnkeyed.
	unkeyedCount, err := countUnkeyed(h.Generation, h.Records)
	if err != nil || unkeyedCount == maxUnkeyed && len(refold.unkeyed) > 0 {
		return false, err
	}

	isGuarded := h.Generation.Guarding()
	left := refoldCost{events: max(smallRefold, int(h.Through/refoldShare)), bytes: maxRefoldBytes}
	if isGuarded && !isPrepared {
		left.events = maxUnpreparedEvents
	} else if isGuarded {
		left.events = min(left.events, maxGuardedEvents)
	}
	for _, row := range refold.rows {
		if !isGuarded {
			left.bytes = maxRefoldBytes
		}
		var start projection.Row
		if clusterVersion >= event.ClusterVersionResumedRefolds {
			if start, err = row.lastIntactSnapshot(h); err != nil {
				return false, err
			}
		}
		if err := h.charge(row.key, start.Last, &left, isGuarded || !isPrepared); err != nil || left.isSpent() {
			return false, err
		}
	}
	return true, nil
}

// refoldCost is the remaining budget of a Refold: the events that it may fold, and the memory for its changes.
type refoldCost struct{ events, bytes int }

func (c *refoldCost) isSpent() bool { return c.events < 0 || c.bytes < 0 }

// charge subtracts the estimated cost of a row after a position from left, and stops once that is spent. An event that remains usually
// changes none of its records, but an erased one loses them, and it shifts all later snapshots. holdsDeletions is
// false if every node stores refoldedRow.obsolete early, as Step does. event.ClusterVersionPreparedRefolds guarantees that.
func (h *History) charge(key string, after uint64, left *refoldCost, holdsDeletions bool) error {
	changeBytes := changeOverhead + 2*len(key)
	row, err := NewReader(h.Records, h.Generation).Row(key)
	if err != nil {
		return err
	}
	left.bytes -= (changesPerRow + changesPerIndex*len(h.Generation.Indexes())) * changeBytes
	entryBytes := min(len(row.State), projection.MaxIndexFields*sortkey.MaxText) // the fields of an index entry come from the state
	left.bytes -= changesPerIndex * len(h.Generation.Indexes()) * entryBytes
	isAfterErasure := false
	remains := false // the row has an event that is not erased, and therefore a new state
	for page := (rowPage{through: after}); page.through < h.Through && !left.isSpent(); {
		page, err = h.page(key, page.through)
		if err = cmp.Or(err, h.Stop()); err != nil {
			return err
		}
		left.events -= len(page.positions)
		for _, position := range page.positions {
			isAfterFailure := row.Failed != nil && position >= row.Failed.Position // it has no records to estimate from
			isErased := h.Erasures.Erased(position)
			isAfterErasure = isAfterErasure || isErased
			remains = remains || !isErased
			switch {
			case isAfterFailure:
				left.bytes -= changeBytes + projection.MaxState/KeepEvents
			case isErased && !h.Generation.ByStream() && holdsDeletions:
				left.bytes -= changeBytes
			case !isErased && isAfterErasure && h.Generation.Ends(): // without the erased event, each later one may end the row
				left.bytes -= changesPerSnapshot * changeBytes
			}
		}
	}
	if remains {
		left.bytes -= len(row.State)
	}

	const pageSize = 64
	for from := []byte(nil); !left.isSpent(); {
		snapshots, _, _, err := h.Records.Rows(KeysOf(h.Generation).OfRow(KeptPrefix, key), from, pageSize, nil)
		for _, p := range snapshots {
			if ^positionAtEnd(p.Key) <= after { // the newest comes first
				return err
			}
			left.bytes -= changesPerSnapshot*changeBytes + len(p.Value)
		}
		if err != nil || len(snapshots) < pageSize {
			return err
		}
		from = append(slices.Clone(snapshots[pageSize-1].Key), 0)
	}
	return nil
}

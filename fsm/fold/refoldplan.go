package fold

import (
	"cmp"
	"slices"

	"cairn/event"
	"cairn/fsm/index"
)

// A projection can forget erased events in two ways. A rebuild folds the whole log into new rows. A refold keeps the
// existing rows, and recomputes only those that an erased event has affected. This file finds those rows and estimates
// which way is cheaper.

const (
	// maxRefoldGuarded limits the affected rows of a projection with guards, because Apply visits each of them. Before
	// event.ClusterVersionPreparedRefolds it limits their events, because Apply may have to fold them all.
	maxRefoldGuarded = 10_000
	// maxRefoldRow limits the events of one row, because its changed snapshots stay in memory until it is complete. With guards,
	// it limits those of all rows together.
	maxRefoldRow = 250_000
	// A rebuild reads sequentially, so it is preferred if more than one event in refoldShare must be folded again.
	refoldShare = 8
)

// NewRefold finds the rows that still contain events of the erasures up to position through.
func (h *History) NewRefold(through uint64) (*Refold, error) {
	g := h.Generation
	refold := &Refold{}
	after, err := Refolded(h.Records, g)
	if err != nil {
		return nil, err
	}

	var keys []string
	var unknownKeys []uint64 // events whose keys cannot be computed any more
	for _, position := range h.Erasures.Between(after, through) {
		e, err := h.Read(position)
		err = cmp.Or(err, h.Stop())
		if err != nil {
			return nil, err
		}
		if !g.Matches(&e) || g.Unseen.Has(position) {
			continue
		}
		failure, err := NewReader(h.Records, g).FailureAt(position)
		if err != nil {
			return nil, err
		}
		if failure != nil && failure.Key == "" {
			refold.unkeyed = append(refold.unkeyed, index.Pair{Key: KeysOf(g).Failure(position, "")})
		}
		folded, err := WithExtract(h.Extracts, h.Deletions, g, &e)
		switch {
		case err != nil:
			return nil, err
		case g.ByStream():
			keys = append(keys, e.Stream)
		case folded.Erased:
			unknownKeys = append(unknownKeys, position)
		case !ChangesNoRow(g, folded.Type) || h.Catalog.Coming().NeedsUpcast(folded.Type, folded.Schema):
			keys = append(keys, h.Catalog.KeysOf(g, folded)...)
		}
	}
	if len(unknownKeys) > 0 {
		for _, kind := range []byte{eventPrefix, failurePrefix} {
			found, err := h.search(kind, unknownKeys)
			if err != nil {
				return nil, err
			}
			keys = append(keys, found...)
		}
	}
	slices.Sort(keys)
	for _, key := range slices.Compact(keys) {
		refold.rows = append(refold.rows, refoldedRow{key: key})
	}
	return refold, nil
}

// search returns the keys of the rows with an event or failure record at one of the ascending positions. It reads all records of
// that kind, which is necessary only on a node that missed the erasure until its payloads were released.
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
	refold, err := h.NewRefold(through)
	if err != nil {
		return false, err
	}

	// Only a rebuild finds the failures that were not stored because of maxUnkeyed.
	unkeyedCount, err := countUnkeyed(h.Generation, h.Records)
	if err != nil || unkeyedCount == maxUnkeyed && len(refold.unkeyed) > 0 {
		return false, err
	}

	budget := max(maxRefoldRow, int(h.Through/refoldShare))
	if h.Generation.Guarding() {
		budget = maxRefoldRow
		if clusterVersion < event.ClusterVersionPreparedRefolds {
			budget = maxRefoldGuarded
		}
		if len(refold.rows) > maxRefoldGuarded {
			return false, nil
		}
	}
	for _, row := range refold.rows {
		events := 0
		for page := (rowPage{}); page.through < h.Through; {
			page, err = h.page(row.key, page.through)
			events += len(page.positions)
			if err != nil || events > min(budget, maxRefoldRow) {
				return false, err
			}
		}
		budget -= events
	}
	return true, nil
}

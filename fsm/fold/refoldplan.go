package fold

import (
	"cmp"
	"slices"

	"cairn/fsm/index"
)

// A projection can forget erased events in two ways. A rebuild folds the whole log into new rows. A refold keeps the
// existing rows, and recomputes only those that an erased event has affected. This file finds those rows and estimates
// which way is cheaper.

const (
	// maxRefoldGuarded limits the events that are folded again for a projection with guards, because Apply waits.
	maxRefoldGuarded = 10_000
	// maxRefoldRow limits the events of one row, because its changed snapshots stay in memory until it is complete.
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
			refold.rows = append(refold.rows, e.Stream)
		case folded.Erased:
			unknownKeys = append(unknownKeys, position)
		case !ChangesNoRow(g, folded.Type) || h.Catalog.Coming().NeedsUpcast(folded.Type, folded.Schema):
			refold.rows = append(refold.rows, h.Catalog.KeysOf(g, folded)...)
		}
	}
	if len(unknownKeys) > 0 {
		err = cmp.Or(refold.search(h, eventPrefix, unknownKeys), refold.search(h, failurePrefix, unknownKeys))
	}
	slices.Sort(refold.rows)
	refold.rows = slices.Compact(refold.rows)
	return refold, err
}

// search adds the rows that have an event or failure record at one of the ascending positions. It reads all records of
// that kind, which is necessary only on a node that missed the erasure until its payloads were released.
func (r *Refold) search(h *History, kind byte, positions []uint64) error {
	var from []byte
	for {
		pairs, _, _, err := h.Records.Rows(KeysOf(h.Generation).Prefix(kind), from, BatchEvents, nil)
		err = cmp.Or(err, h.Stop())
		if err != nil || len(pairs) == 0 {
			return err
		}
		for i := range pairs {
			key, position := recordOf(&pairs[i])
			if _, found := slices.BinarySearch(positions, position); found && key != "" {
				r.rows = append(r.rows, key)
			}
		}
		from = append(slices.Clone(pairs[len(pairs)-1].Key), 0)
	}
}

// WorthRefolding reports whether the erasures up to position through should be applied to the live generation's records
// by a Refold rather than by a rebuild.
func (h *History) WorthRefolding(through uint64) (bool, error) {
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
		budget = maxRefoldGuarded
	}
	for _, key := range refold.rows {
		events := 0
		for page := (rowPage{}); page.through < h.Through; {
			page, err = h.page(key, page.through)
			events += len(page.positions)
			if err != nil || events > min(budget, maxRefoldRow) {
				return false, err
			}
		}
		budget -= events
	}
	return true, nil
}

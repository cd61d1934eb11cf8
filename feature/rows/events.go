package rows

import (
	"context"
	"slices"

	"cairn/fsm"
	"cairn/fsm/fold"
	"cairn/fsm/index"
	"cairn/fsm/projection"
)

// OfRow selects the events that were applied to a row, for use as fsm.Selection.Among. It supports only projections
// that are not keyed by stream.
type OfRow struct {
	m     *fsm.Machine
	state fsm.StateReader // the state store at the time of EventsOf; installing a snapshot replaces it
	gen   *projection.Generation
	key   string
}

// EventsOf selects the events of a row in the active generation. It waits until the projection has reached position
// least on this node. It returns ErrByStream or the same errors as Row. The caller must call Close.
func (rd *Reader) EventsOf(ctx context.Context, name, key string, least uint64) (*OfRow, error) {
	r, err := rd.open(ctx, name, rowScope{key: key}, Moment{}, least)
	if err != nil {
		return nil, err
	}
	defer r.close()
	if r.gen.ByStream() {
		return nil, ErrByStream
	}
	rd.m.Folds().Pin(r.gen) // prevents the generation's rows from being dropped until Close
	return &OfRow{rd.m, r.view.State(), r.gen, key}, nil
}

// Generation returns the build of the projection from which the row's events are read.
func (o *OfRow) Generation() *projection.Generation { return o.gen }

// Close unpins the generation, so that its rows can be dropped.
func (o *OfRow) Close() { o.m.Folds().Unpin(o.gen) }

// In implements fsm.Subset.
func (o *OfRow) In(v *fsm.View, first, last uint64, backward bool) (index.Iter, error) {
	if v.State() != o.state {
		return nil, ErrRowsReplaced // a snapshot was installed, and its rows may not include all requested events yet
	}
	// Erased events are left out too, because the row's key may reveal a part of their payload.
	gone := func(p uint64) bool { return v.Deleted(p) || v.Erasures.Erased(p) }
	return &rowPositions{of: o, first: first, last: last, backward: backward, gone: gone, width: positionsPage}, nil
}

// rowPositions is an index.Iter over the positions of a row's events. It loads a window of width log positions at a
// time.
type rowPositions struct {
	of          *OfRow
	first, last uint64 // the range that is not read yet
	backward    bool
	gone        func(position uint64) bool
	width       uint64
	read        []uint64 // buffered positions, in iteration order
	err         error
}

func (i *rowPositions) Next() (uint64, bool) {
	for i.err == nil {
		for len(i.read) > 0 {
			p := i.read[0]
			i.read = i.read[1:]
			if !i.gone(p) {
				return p, true
			}
		}
		if i.first > i.last {
			break
		}
		i.err = i.next()
	}
	return 0, false
}

// next loads the next window of positions, and widens the window while matches are sparse.
func (i *rowPositions) next() error {
	const (
		maxPositions = 8 * positionsPage
		growthFactor = 8
		growthLimit  = 1 << 40
	)
	from, to := i.first, i.last
	if i.backward {
		from = max(from, to-min(to, i.width)+1)
	} else {
		to = min(to, from+i.width-1)
	}
	page, err := fold.NewReader(i.of.state, i.of.gen).Events(i.of.key, from, to+1, maxPositions)
	if len(page) == maxPositions && i.width > maxPositions { // the page may be incomplete, so retry with a window that cannot overfill it
		i.width = maxPositions
		return err
	}
	if len(page) < positionsPage && i.width < growthLimit {
		i.width *= growthFactor
	}
	i.read = page
	if i.backward {
		i.last = from - 1
		slices.Reverse(i.read)
	} else {
		i.first = to + 1
	}
	return err
}

func (i *rowPositions) Seek(p uint64) {
	if i.backward {
		i.last = min(i.last, p)
	} else {
		i.first = max(i.first, p)
	}
}

func (i *rowPositions) Err() error { return i.err }
func (i *rowPositions) Close()     {}

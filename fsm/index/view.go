package index

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2"

	"cairn/event"
	"cairn/internal/positions"
)

// View is a snapshot of the index as of one position, unaffected by later additions and commits. Methods that read
// posting lists update an unsynchronized work counter (see Bound), so they must not be called concurrently. Close must
// be called last.
//
// An open view pins up to two overlays in memory and obsolete Pebble files on disk. Use one per response, not for the
// lifetime of a subscription.
type View struct {
	index  *Index
	at     uint64
	closed atomic.Bool
	hidden *positions.Set // positions excluded by Hide

	// The layers, from oldest to newest, as of when the view was opened: the Pebble snapshot of the last commit, the
	// frozen overlay (or nil), and the active overlay. Overlays are read under index.mu.
	committed *committed
	frozen    *overlay
	active    *overlay

	err error // ErrClosed if the view was opened on a closed index

	more  func(steps int) error // work limit callback set by Bound
	steps int                   // units of work since the last call to more
}

// askEvery is the number of work units between calls to the Bound callback. blockSteps is the cost, in those units, of
// reading one posting block.
const (
	askEvery   = 1 << 12
	blockSteps = 1 << 5
)

// Bound limits the work done by reads of this view. more is called periodically with the units of work since the last
// call. If it returns an error, the read fails with that error.
func (v *View) Bound(more func(steps int) error) { v.more = more }

// step records n units of work. Every askEvery units it calls the Bound callback and returns its error.
func (v *View) step(n int) error {
	v.steps += n
	if v.steps < askEvery || v.more == nil {
		return nil
	}
	spent := v.steps
	v.steps = 0
	return v.more(spent)
}

// View opens a view as of position at, or as of the last added position if that is lower.
func (x *Index) View(at uint64) *View {
	x.mu.RLock()
	defer x.mu.RUnlock()
	if x.closed {
		return &View{index: x, err: ErrClosed}
	}
	x.committed.refs.Add(1) // safe because the index still holds its own reference
	x.views.Add(1)
	return &View{
		index:     x,
		at:        min(at, x.active.through()),
		committed: x.committed,
		frozen:    x.frozen,
		active:    x.active,
	}
}

// Position returns the last position visible to the view.
func (v *View) Position() uint64 { return v.at }

// Close releases the memory and files that the view uses.
func (v *View) Close() {
	if v.err != nil || v.closed.Swap(true) {
		return
	}
	if err := v.committed.release(); err != nil {
		v.index.store.fail(fmt.Errorf("close view: %w", err))
	}
	v.index.views.Add(-1)
}

// spans returns an index term's postings in the two in-memory overlays, as of the view.
func (v *View) spans(term []byte) (frozen, active span) {
	v.index.mu.RLock()
	defer v.index.mu.RUnlock()
	if v.frozen != nil {
		frozen = v.frozen.span(term, v.at)
	}
	return frozen, v.active.span(term, v.at)
}

// Head returns a stream's version and last position; the zero Head if it has no event.
func (v *View) Head(stream string) (Head, error) {
	if v.err != nil {
		return Head{}, v.err
	}
	var buf [600]byte
	term := appendTerm(buf[:0], kindStream, stream)
	frozen, active := v.spans(term)
	for _, s := range [...]*span{&active, &frozen} {
		if s.n > 0 {
			return Head{Version: s.version + uint64(s.n), Last: s.at(s.n - 1)}, nil
		}
	}
	var tail [64]uint64
	h, err := v.committed.head(term, tail[:0])
	if err != nil {
		return Head{}, err
	}
	return v.headOf(stream, h)
}

// HeadAt is like Head, as of a position that may precede the view's.
func (v *View) HeadAt(stream string, position uint64) (Head, error) {
	earlier := View{index: v.index, at: min(position, v.at), committed: v.committed, frozen: v.frozen, active: v.active, err: v.err}
	return earlier.Head(stream)
}

// Version returns the version of a stream, 0 if it has no event.
func (v *View) Version(stream string) (uint64, error) {
	h, err := v.Head(stream)
	return h.Version, err
}

// headOf computes a stream's Head from its stored head record h. The stream must have no visible events in the
// overlays.
func (v *View) headOf(stream string, h head) (Head, error) {
	switch {
	case h.count == 0 || h.first > v.at:
		return Head{}, nil
	case h.last <= v.at:
		return Head{Version: h.count, Last: h.last}, nil
	}

	// The head record includes events beyond the view's position, so count the visible ones.
	var err error
	l := v.list(kindStream, stream, 0, &err)
	defer l.close()
	n := l.count()
	last, _ := l.at(n - 1)
	return Head{Version: n, Last: last}, err
}

// Conflict returns the position of the first event after the given position that matches q. An empty query matches
// every event outside the system ('$') streams.
func (v *View) Conflict(q event.Query, after uint64) (position uint64, ok bool, err error) {
	if v.err != nil || after >= v.at {
		return 0, false, v.err
	}

	// A query with a stream prefix may be read in several subsets, and any of them can hold the earliest match.
	for next := ""; ; {
		p := plan{v: v, low: after}
		var matches part
		matches, next = p.subset(q, next)
		it := p.iter(matches.source, after)
		first, found := it.Next()
		it.Close()
		if found && (!ok || first < position) {
			position, ok = first, true
		}
		if it.Err() != nil || next == "" {
			return position, ok, it.Err()
		}
	}
}

// Stream iterates over the positions of a stream's events, starting at fromVersion. Zero starts at the first version,
// or at the last if backwards is true. A backward read from beyond the stream's current version also starts at the
// last.
func (v *View) Stream(name string, fromVersion uint64, backwards bool) Iter {
	if v.err != nil {
		return failedIter(v.err)
	}
	c := &cursor{backward: backwards, err: new(error), hidden: v.hidden}
	l := v.list(kindStream, name, 0, c.err)
	c.lists = append(c.lists, l)
	if backwards {
		c.src = backward{l}
	} else {
		c.src = forward{l}
	}
	if fromVersion == 0 {
		return c
	}

	from, ok := l.at(fromVersion - 1)
	switch {
	case ok:
		c.next = c.position(from)
	case !backwards:
		c.done = true
	}
	return c
}

// Select iterates over candidate positions for f that are greater than after. A backward read is also limited to
// positions less than before, unless that is 0. The filter's time range is ignored; the caller converts it to
// positions. If exact is false, some candidates may not match. ok is false if no index term narrows the filter, in
// which case the caller must scan the log.
func (v *View) Select(f *event.Filter, after, before uint64, backward bool) (it Iter, exact, ok bool) {
	if v.err != nil {
		return failedIter(v.err), true, true
	}
	p := &plan{v: v, low: after, backward: backward}
	bound := after
	if backward {
		bound = before
	}
	candidates, exact, ok := p.filter(f)
	if !ok && p.err == nil {
		p.close()
		return nil, false, false
	}
	return p.iter(candidates.source, bound), exact, true
}

// History returns the ascending positions of the events after a position that are marked as history.
func (v *View) History(after uint64) Iter {
	if v.err != nil {
		return failedIter(v.err)
	}
	p := &plan{v: v, low: after}
	return p.iter(p.term(kindHistory, "").source, after)
}

// GetAll returns the values most recently stored by Index.Put, or nil, for one or more ascending keys. It scans the range
// that they span. The values may be newer than the view's position.
func (v *View) GetAll(keys [][]byte) (values [][]byte, err error) {
	if v.err != nil {
		return nil, v.err
	}
	bounds := pebble.IterOptions{LowerBound: extraKey(nil, keys[0]), UpperBound: append(extraKey(nil, keys[len(keys)-1]), 0)}
	it, err := snapshotOf(v.committed).NewIter(&bounds)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, it.Close()) }()

	valid := it.First()
	for _, key := range keys {
		for valid && bytes.Compare(it.Key()[1:], key) < 0 {
			valid = it.Next()
		}
		value, ok := v.getOverlays(key)
		if !ok && valid && bytes.Equal(it.Key()[1:], key) {
			value, err = it.ValueAndErr()
			if err != nil {
				return nil, err
			}
		}
		values = append(values, slices.Clone(value))
	}
	return values, it.Error()
}

func (v *View) getOverlays(key []byte) (value []byte, ok bool) {
	v.index.mu.RLock()
	defer v.index.mu.RUnlock()
	for _, o := range [...]*overlay{v.active, v.frozen} {
		if o == nil {
			continue
		}
		if value, ok = o.extra[string(key)]; ok {
			return value, true
		}
	}
	return nil, false
}

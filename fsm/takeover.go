package fsm

import (
	"fmt"
	"sync"

	"cairn/event"
	"cairn/fsm/fold"
	"cairn/fsm/index"
	"cairn/fsm/projection"
)

// A generation, one build of a projection, is folded in the background at each node's own pace. Once it is live, its guards
// decide which appends are accepted, so its rows must be current and the same on every node. At the event that makes it
// live, Apply therefore takes it over: it stops the background work and folds the remaining events itself.

// maxTakeOver limits how far a projection build may lag behind the log when it goes live, because Apply must fold the
// remaining events synchronously. A node that is behind the others may have to fold more.
const maxTakeOver = 10_000

// takeOverAll calls takeOver for the generations with guards that one event makes live, and returns the row changes to
// store with that event. If any of them fails checkTakenOver, it returns a rejection and hands all of them
// back to the background goroutine.
func (d *decider) takeOverAll(activation *event.Event, c *projection.Catalog, all []*projection.Generation) (pairs []index.Pair, refusal string, err error) {
	if err := d.takeOver(c, all); err != nil {
		return nil, "", fmt.Errorf("take over projection %s: %w", all[0].Name, err)
	}
	for _, g := range all {
		changes, err := d.finishTakeOver(c, g)
		if err != nil {
			return nil, "", fmt.Errorf("take over projection %s: %w", g.Name, err)
		}
		pairs = append(pairs, changes...)
	}
	refusal, err = d.checkTakenOver(activation, all, pairs)
	if refusal == "" || err != nil {
		return pairs, "", err
	}
	for _, taken := range all {
		d.folds.report(d.core.image, d.state.position, taken)
		d.folds.giveBack(taken.ID)
	}
	return nil, refusal, nil
}

// takeOver moves generations with guards from the background to Apply. Those that have records of their own are caught up to the
// end of the previous entry, directly in the store, as during a build.
func (d *decider) takeOver(c *projection.Catalog, all []*projection.Generation) error {
	var built []*projection.Generation
	for _, g := range all {
		d.folds.takeOver(g.ID)
		if !g.SharesRecords() {
			built = append(built, g)
		}
	}
	img, through := d.core.image, d.state.position
	var logged sync.Once
	replay := fold.Replay{
		Catalog: c,
		Open:    fold.ChunksOf(img.log, d.resolver()),
		Limits:  d.core.opts.Replay,
		Large:   &d.core.largeRows,
		Stop:    d.core.ended,
		Progress: func(position uint64) {
			logged.Do(func() { d.logTakeOver(built, position) })
			d.folds.estimate(position, built)
		},
	}
	err := replay.CatchUp(img.index, built, through, func(position uint64) {
		d.logTakeOver(built, position)
		d.folds.report(img, position, built...)
	})
	// After a crash, the stored rows may be ahead of Apply. If the activation is rejected, the build must resume after them.
	for _, t := range replay.Targets {
		d.folds.report(img, t.Folded, t.Generation)
	}
	return err
}

func (d *decider) resolver() fold.Resolver {
	return fold.Resolver{Removals: d.state.Removals, Extracts: d.core.image.index, Missing: errCannotFold}
}

// finishTakeOver returns the changes that bring g to just before the event that makes it live. They must go into the index's
// in-memory overlay.
func (d *decider) finishTakeOver(c *projection.Catalog, g *projection.Generation) ([]index.Pair, error) {
	batch := fold.Batch{Catalog: c, Generation: g, Resolver: d.resolver(), Stop: d.core.ended}
	if g.SharesRecords() {
		d.folds.noteRefolding(g)
		prepared := d.folds.preparedRefold(d.core.image, g)
		pairs, err := refoldGuarded(prepared, batch, d.core.image.index, d.next()-1, func(position uint64) (event.Event, error) {
			if position > d.state.position {
				return d.frame.events[position-d.state.position-1], nil
			}
			return d.core.image.log.ReadStored(position)
		})
		d.core.image.refoldedKeys.note(g, pairs)
		return pairs, err
	}

	// The events of the current entry are not in the log yet.
	rows := fold.NewAppend(c, d.core.image.index)
	for i := range d.frame.events {
		e := &d.frame.events[i]
		if event.IsDeletion(e) {
			body, err := event.DecodeDeletion(e)
			if err != nil {
				return nil, err
			}
			if err := rows.EndRows(g, body, e.Position); err != nil {
				return nil, err
			}
		}
		if batch.Includes(g, e) {
			if err := rows.FoldAccepted(g, e); err != nil {
				return nil, err
			}
		}
	}
	return fold.BoundUnkeyed(g, rows.Changes.Pairs, d.core.image.index)
}

// refoldGuarded returns the changes that remove erased events from the records that a generation with guards shares with
// its predecessor. They must go into the overlay, because entries that are replayed after a crash need the old rows.
//
// prepared is nil if the node has had no time for Folds.prepareRefold, as in a replay after a restart.
func refoldGuarded(prepared *fold.Refold, b fold.Batch, x *index.Index, through uint64, read func(uint64) (event.Event, error)) ([]index.Pair, error) {
	h := fold.History{Batch: b, Records: x, Through: through, Streams: x.View(through), Read: read}
	defer h.Streams.Close()
	if prepared == nil {
		return h.RefoldAll()
	}
	return prepared.Finish(&h)
}

// logTakeOver reports the progress of a node that is far behind, because Apply waits meanwhile.
func (d *decider) logTakeOver(all []*projection.Generation, position uint64) {
	if position+maxTakeOver >= d.state.position {
		return
	}
	for _, g := range all {
		d.core.logger.Info("folding a projection that goes live, before anything more is applied",
			"projection", g.Name, "generation", g.ID, "position", position, "through", d.state.position)
	}
}

// ErrTooFarBehind is the fatal error of a node that cannot reach the same state as its peers, because a payload that they
// used has been overwritten. The node needs a later snapshot.
var ErrTooFarBehind = fmt.Errorf("%w, so this node is too far behind to continue, and must rejoin with an empty data directory", ErrOverwritten)

// errMissingPayload wraps ErrTooFarBehind. use says what the other nodes did with the payload.
func errMissingPayload(position uint64, use string) error {
	return fmt.Errorf("other nodes %s with the payload at position %d, but %w", use, position, ErrTooFarBehind)
}

func errCannotFold(g *projection.Generation, position uint64) error {
	return errMissingPayload(position, fmt.Sprintf("folded generation %d of projection %s", g.ID, g.Name))
}

// firstBlocked returns the first generation that must not go live (see fold.IsBlocked), or nil. pairs holds the row
// changes from takeOver that are not stored yet.
func (d *decider) firstBlocked(all []*projection.Generation, pairs []index.Pair) (*projection.Generation, error) {
	if d.state.version < event.ClusterVersionBlocked {
		return nil, nil
	}
	rows := fold.Overlay{Source: d.core.image.index, Pairs: pairs}
	for _, g := range all {
		live, _ := d.state.catalog.Find(g.Name)
		blocked, err := fold.IsBlocked(rows, live, g)
		if blocked || err != nil {
			return g, err
		}
	}
	return nil, nil
}

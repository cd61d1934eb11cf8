package fsm

import (
	"cmp"
	"context"
	"errors"

	"cairn/fsm/fold"
	"cairn/fsm/projection"
)

// PastRows is a table of past rows that a replay fills in the background. It is safe for concurrent use.
type PastRows struct {
	Cancel context.CancelFunc // must be called once the table is no longer needed

	done  chan struct{} // closed when the fields below are final
	table *fold.RowTable
	err   error
}

// StartPastRows begins to fill table with the rows of g as of an applied position. Like the stored rows of g, they include events
// that were erased after its definition.
func (f *Folds) StartPastRows(c *projection.Catalog, g *projection.Generation, position uint64, table *fold.RowTable) *PastRows {
	ctx, cancel := context.WithCancel(f.running)
	p := &PastRows{Cancel: cancel, done: make(chan struct{}), table: table}
	f.mu.Lock() // so that stop waits for the goroutine
	defer f.mu.Unlock()
	if ctx.Err() != nil {
		p.err = ErrClosed
		close(p.done)
		return p
	}
	f.done.Go(func() {
		defer close(p.done)
		p.err = f.fillPastRows(ctx, c, g, position, table)
	})
	return p
}

func (f *Folds) fillPastRows(ctx context.Context, c *projection.Catalog, g *projection.Generation, position uint64, table *fold.RowTable) error {
	img, err := f.core.acquireImage()
	if err != nil {
		return err
	}
	defer img.release()
	giveUp := func(*projection.Generation, uint64) error { return errInterrupted }
	replay := fold.Replay{
		Catalog: c,
		Targets: []fold.Target{{Generation: g}},
		Open:    f.core.chunksOf(img, []*projection.Generation{g}, giveUp),
		Limits:  f.core.opts.Replay,
		Stop:    func() error { return cmp.Or(ctx.Err(), f.core.ended()) },
		Rest:    f.NewRest(),
	}
	return replay.Fill(table, position)
}

// IsDone reports whether the replay has ended.
func (p *PastRows) IsDone() bool { return hasClosed(p.done) }

// Await returns the table, or nil if ctx ends first or the replay was interrupted.
func (p *PastRows) Await(ctx context.Context) (*fold.RowTable, error) {
	select {
	case <-p.done:
	case <-ctx.Done():
		return nil, nil
	}
	switch {
	case p.err == nil:
		return p.table, nil
	case errors.Is(p.err, errInterrupted), errors.Is(p.err, context.Canceled):
		return nil, nil
	}
	return nil, p.err
}

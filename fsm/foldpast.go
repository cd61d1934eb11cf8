package fsm

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"cairn/fsm/fold"
	"cairn/fsm/projection"
)

// PastRows is a replay that fills tables of past rows in the background. It is safe for concurrent use.
type PastRows struct {
	Cancel context.CancelFunc // must be called once the tables are no longer needed

	done chan struct{} // closed when err and the tables are final
	err  error
}

// StartPastRows begins to fill the tables of the targets as of an applied position, in one pass over the log. Like the stored rows
// of a generation, they include events that were erased after its definition.
func (f *Folds) StartPastRows(c *projection.Catalog, position uint64, targets ...fold.Target) *PastRows {
	ctx, cancel := context.WithCancel(f.running)
	p := &PastRows{Cancel: cancel, done: make(chan struct{})}
	f.mu.Lock() // so that stop waits for the goroutine
	defer f.mu.Unlock()
	if ctx.Err() != nil {
		p.err = ErrClosed
		close(p.done)
		return p
	}
	f.done.Go(func() {
		defer close(p.done)
		p.err = f.fillPastRows(ctx, c, position, slices.Clone(targets))
	})
	return p
}

func (f *Folds) fillPastRows(ctx context.Context, c *projection.Catalog, position uint64, targets []fold.Target) error {
	img, err := f.core.acquireImage()
	if err != nil {
		return err
	}
	defer img.release()
	var generations []*projection.Generation
	for _, t := range targets {
		generations = append(generations, t.Generation)
	}
	resolverOf := func(v *View) (fold.Resolver, error) {
		giveUp := func(*projection.Generation, uint64) error { return errInterrupted }
		return fold.Resolver{Removals: v.Removals, Extracts: v.Extracts(errInterrupted), Missing: giveUp}, nil
	}
	replay := fold.Replay{
		Catalog: c,
		Targets: targets,
		Open:    f.core.chunksOf(img, generations, resolverOf),
		Limits:  f.core.opts.Replay,
		Stop:    func() error { return cmp.Or(ctx.Err(), f.core.ended()) },
		Rest:    f.NewRest(),
	}
	return replay.Fill(position)
}

// IsDone reports whether the replay has ended.
func (p *PastRows) IsDone() bool { return hasClosed(p.done) }

// Await reports whether the tables are complete. They are not if ctx ends first or the replay was interrupted.
func (p *PastRows) Await(ctx context.Context) (isComplete bool, err error) {
	select {
	case <-p.done:
	case <-ctx.Done():
		return false, nil
	}
	if errors.Is(p.err, errInterrupted) || errors.Is(p.err, context.Canceled) {
		return false, nil
	}
	return p.err == nil, p.err
}

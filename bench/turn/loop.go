package turn

import (
	"context"
	"errors"
	"time"

	"golang.org/x/sync/errgroup"
)

// ErrGaveUp is the error of a decision that the client has stopped retrying. It is counted, and does not end the turn.
var ErrGaveUp = errors.New("too many conflicts")

// Loop runs callers that each make one call after the other until the period is over.
func Loop(ctx context.Context, p Period, callers int, call func(ctx context.Context, caller int) error) (all Outcome, err error) {
	outcomes := make([]Outcome, callers)
	running, ctx := errgroup.WithContext(ctx)
	for i := range outcomes {
		running.Go(func() error { return outcomes[i].repeat(p, func() error { return call(ctx, i) }) })
	}
	err = running.Wait()
	for _, r := range outcomes {
		all.Took = append(all.Took, r.Took...)
		all.Longest = max(all.Longest, r.Longest)
		all.GaveUp += r.GaveUp
	}
	return all, err
}

// repeat makes calls until the period is over. The last one runs to its end, because it may be the one that has waited longest.
func (r *Outcome) repeat(p Period, call func() error) error {
	for sent := time.Now(); sent.Before(p.End); {
		err := call()
		now := time.Now()
		took := now.Sub(sent).Microseconds()
		switch {
		case errors.Is(err, ErrGaveUp):
			r.GaveUp++
		case err != nil:
			return err
		case p.Has(now):
			r.Took = append(r.Took, took)
		}
		if now.After(p.Begin) {
			r.Longest = max(r.Longest, took)
		}
		sent = now
	}
	return nil
}

package main

import (
	"context"
	"errors"
	"math/rand/v2"

	"golang.org/x/sync/errgroup"

	"cairn/bench/measure"
	"cairn/bench/shop"
	"cairn/bench/turn"
)

// orders sends the commands and reads of package shop. Each picks its order, region and read model at random.
type orders struct {
	store   store
	count   shop.Orders
	items   []string // as in turn.Order
	session *shop.Session
}

// prepareOrders returns the work after each caller has made one call.
func prepareOrders(ctx context.Context, o *turn.Order) (turn.Work, error) {
	s, err := connect(ctx, o, o.Callers)
	if err != nil {
		return nil, err
	}
	a := &orders{store: s, count: shop.Orders(len(o.Rows)), items: o.Items, session: shop.NewSession(o.Rows)}
	call := map[string]func(context.Context) error{turn.Command: a.command, turn.Row: a.row, turn.Page: a.page, turn.Mix: a.read}[o.Work]
	var first errgroup.Group
	for range o.Callers {
		first.Go(func() error { return call(ctx) })
	}
	if err := first.Wait(); err != nil && !errors.Is(err, turn.ErrGaveUp) {
		return nil, err
	}
	return func(ctx context.Context, p turn.Period) (outcome turn.Outcome, err error) {
		if o.Work == turn.Mix {
			outcome, err = a.mix(ctx, p, o.Rate)
		} else {
			outcome, err = turn.Loop(ctx, p, o.Callers, func(ctx context.Context, _ int) error { return call(ctx) })
		}
		outcome.Commands = a.session.Acknowledged()
		return outcome, err
	}, nil
}

// mix lets reads and commands arrive independently, and returns their latencies separately.
func (a *orders) mix(ctx context.Context, p turn.Period, rate int) (outcome turn.Outcome, err error) {
	commands := max(rate/10, 1)
	both, ctx := errgroup.WithContext(ctx)
	both.Go(func() (err error) {
		outcome.Took, err = measure.Arrivals(ctx, max(rate-commands, 1), p.Begin, p.End, a.read)
		return err
	})
	both.Go(func() (err error) {
		outcome.Others, err = measure.Arrivals(ctx, commands, p.Begin, p.End, a.command)
		return err
	})
	err = both.Wait()
	return outcome, err
}

func (a *orders) command(ctx context.Context) error {
	c := &cart{number: rand.N(int(a.count)), isOrder: true}
	item := a.count.Fields(c.number) + a.items[rand.N(len(a.items))]
	return a.session.Command(c.number, func() (int, error) {
		err := a.store.decide(ctx, c, []string{item})
		return c.items + 1, err
	})
}

func (a *orders) row(ctx context.Context) error {
	order := rand.N(int(a.count))
	return a.session.Row(order, func() (shop.Row, error) { return a.store.row(ctx, rand.N(len(shop.Models)), shop.Key(order)) })
}

func (a *orders) page(ctx context.Context) error {
	region := rand.N(a.count.Regions())
	return a.session.Page(region, func() ([]shop.Row, error) { return a.store.page(ctx, rand.N(len(shop.Models)), shop.Region(region)) })
}

// read reads a row or a page, with equal probability.
func (a *orders) read(ctx context.Context) error {
	if rand.N(2) == 0 {
		return a.row(ctx)
	}
	return a.page(ctx)
}

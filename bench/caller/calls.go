package main

import (
	"context"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"

	"golang.org/x/sync/errgroup"

	"cairn/bench/measure"
	"cairn/bench/shop"
	"cairn/bench/turn"
)

// store is a client. Any goroutine may call its methods. Its connections end with the program.
type store interface {
	// load adds all events of its stream to an empty cart.
	load(ctx context.Context, c *cart) error
	// decide loads an empty cart, and appends the next event at that version. After a conflict it reads the new events and tries
	// again. The error is turn.ErrGaveUp if the client stops trying.
	decide(ctx context.Context, c *cart, items []string) error
	// decideByTag is like decide, but a query selects the events and detects conflicts, without using stream versions.
	decideByTag(ctx context.Context, c *cart, items []string) error
	// append appends an event without a condition.
	append(ctx context.Context, stream string, data []byte) error
	// scan reads so many events of all streams after a position, and returns how many came with data.
	scan(ctx context.Context, after, events int) (int, error)
	// row reads a row of the read model with this number.
	row(ctx context.Context, model int, key string) (shop.Row, error)
	// page reads the newest rows of a region from that read model.
	page(ctx context.Context, model int, region string) ([]shop.Row, error)
}

func connect(ctx context.Context, o *turn.Order, callers int) (store, error) {
	if o.Postgres != "" {
		return connectPostgres(ctx, o, min(callers, o.Pool))
	}
	c, err := connectCairn(o, o.Nodes, o.Fixed)
	return cairn{c}, err
}

// prepareCalls returns the work of callers that each make one call after the other. Each has made its first one, and so has a connection.
func prepareCalls(ctx context.Context, o *turn.Order) (turn.Work, error) {
	clients, callersOfEach := 1, o.Callers
	if o.Apart {
		clients, callersOfEach = o.Callers, 1
	}
	stores := make([]store, clients)
	for i := range stores {
		var err error
		if stores[i], err = connect(ctx, o, callersOfEach); err != nil {
			return nil, err
		}
	}
	var first errgroup.Group
	first.SetLimit(max(o.Callers, 32))
	for i := 0; o.Prime && i < o.Streams; i++ {
		first.Go(func() error { return stores[0].load(ctx, &cart{number: o.First + o.Streams - 1 - i}) })
	}
	for i := range o.Callers {
		first.Go(func() error { return call(ctx, o, stores[i%clients]) })
	}
	if err := first.Wait(); err != nil && !errors.Is(err, turn.ErrGaveUp) {
		return nil, err
	}
	if o.Rate > 0 {
		return func(ctx context.Context, p turn.Period) (turn.Outcome, error) {
			took, err := measure.Arrivals(ctx, o.Rate, p.Begin, p.End, func(ctx context.Context) error { return call(ctx, o, stores[0]) })
			return turn.Outcome{Took: took}, err
		}, nil
	}
	return func(ctx context.Context, p turn.Period) (turn.Outcome, error) {
		return turn.Loop(ctx, p, o.Callers, func(ctx context.Context, i int) error { return call(ctx, o, stores[i%clients]) })
	}, nil
}

// call does the work once.
func call(ctx context.Context, o *turn.Order, s store) error {
	c := &cart{number: o.First + rand.N(o.Streams)}
	if o.Zipf {
		c.number = o.First + int(math.Pow(float64(o.Streams), rand.Float64())) - 1
	}
	switch o.Work {
	case "dcb":
		return s.decideByTag(ctx, c, o.Items)
	case "load":
		err := s.load(ctx, c)
		if err == nil && c.items != o.Events {
			err = fmt.Errorf("%s has %d events instead of %d", c.stream(), c.items, o.Events)
		}
		return err
	case "decide":
		err := s.decide(ctx, c, o.Items)
		if err == nil && c.items < o.Events {
			err = fmt.Errorf("%s has %d events instead of at least %d", c.stream(), c.items, o.Events)
		}
		return err
	case "append":
		return s.append(ctx, c.stream(), c.next(o.Items))
	case "scan":
		n, err := s.scan(ctx, rand.N(o.Streams*o.Events-o.Scanned+1), o.Scanned)
		if err == nil && n != o.Scanned {
			err = fmt.Errorf("a scan got %d events instead of %d", n, o.Scanned)
		}
		return err
	}
	return fmt.Errorf("unknown work %q", o.Work)
}

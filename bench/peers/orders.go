package main

import (
	"context"
	"fmt"
	"iter"
	"slices"
	"time"

	"cairn/bench/shop"
)

const (
	// orderEvents is the number of events that each order has before the first command.
	orderEvents = 4
	// orderBatch is the number of events in one commit of the filling. They have the same time.
	orderBatch = 100
)

// orderStore is a store with the orders and read models of package shop.
type orderStore interface {
	// fillOrders creates the read models and stores the events. It fails unless the store enforces the credit limit.
	fillOrders(ctx context.Context, batches iter.Seq[[]cartEvent]) error
	// orderEvents returns the events of all orders after a position, in the order of their positions.
	orderEvents(ctx context.Context, after uint64) ([]orderEvent, error)
	// orderRows returns all rows of a read model, reflecting every acknowledged event.
	orderRows(ctx context.Context, model string) ([]shop.Row, error)
	// vacuum does the maintenance that the store would otherwise begin during a later turn.
	vacuum(ctx context.Context) error
}

type orderEvent struct {
	Position uint64
	Stream   string
	Version  int
	Time     time.Time
}

// orders derives from a store's events what its read models must contain.
type orders struct {
	store    orderStore
	rows     []shop.Row // by number; nil until the store is filled
	position uint64     // of the last event that rows reflect
}

// fill gives each order its first events, in another sequence of orders for each version.
func (o *orders) fill(ctx context.Context, count shop.Orders) error {
	carts := newCarts()
	batches := func(yield func([]cartEvent) bool) {
		for version := 1; version <= orderEvents; version++ {
			for numbers := range slices.Chunk(carts.random.Perm(int(count)), orderBatch) {
				var batch []cartEvent
				for _, n := range numbers {
					data := fmt.Appendf(nil, `{"cart":%d,"item":%d,%s%s`, n, version, count.Fields(n), carts.item())
					batch = append(batch, cartEvent{shop.Key(n), version, data})
				}
				if !yield(batch) {
					return
				}
			}
		}
	}
	if err := o.store.fillOrders(ctx, batches); err != nil {
		return err
	}
	o.rows = make([]shop.Row, count)
	return o.audit(ctx, int(count)*orderEvents)
}

// audit checks that the store has exactly one new event for each acknowledged command, and that every row of every read
// model reflects its events.
func (o *orders) audit(ctx context.Context, acknowledged int) error {
	events, err := o.store.orderEvents(ctx, o.position)
	if err != nil {
		return err
	}
	if len(events) != acknowledged {
		return fmt.Errorf("the orders have %d new events, but %d were acknowledged", len(events), acknowledged)
	}
	count := shop.Orders(len(o.rows))
	for _, e := range events {
		n, err := count.Number(e.Stream)
		if err != nil {
			return err
		}
		if e.Version != o.rows[n].Items+1 {
			return fmt.Errorf("version %d of %s follows version %d", e.Version, e.Stream, o.rows[n].Items)
		}
		o.rows[n] = count.Row(n, e.Version, e.Time)
		o.position = e.Position
	}
	for _, model := range shop.Models {
		if err := o.auditModel(ctx, model); err != nil {
			return fmt.Errorf("read model %s: %w", model, err)
		}
	}
	return o.store.vacuum(ctx)
}

func (o *orders) auditModel(ctx context.Context, model string) error {
	rows, err := o.store.orderRows(ctx, model)
	if err != nil {
		return err
	}
	if len(rows) != len(o.rows) {
		return fmt.Errorf("it has %d rows instead of %d", len(rows), len(o.rows))
	}
	for _, row := range rows {
		n, err := shop.Orders(len(o.rows)).Number(row.Key)
		if err != nil {
			return err
		}
		if !row.Equal(o.rows[n]) {
			return fmt.Errorf("it has the row %+v instead of %+v", row, o.rows[n])
		}
	}
	return nil
}

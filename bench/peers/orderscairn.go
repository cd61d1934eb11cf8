package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"iter"
	"time"

	"cairn/bench/shop"
	"cairn/client"
	"cairn/event"
)

const (
	orderSchema = `{"schema": {"type": "object", "required": ["cart", "item", "region", "cost"], "properties": {
		"cart": {"type": "integer"}, "item": {"type": "integer", "minimum": 1}, "region": {"type": "string"},
		"cost": {"type": "integer", "minimum": 1}, "line": {"type": "string"}, "quantity": {"type": "integer", "minimum": 1}}}}`
	orderFold = `{'region': event.data.region, 'items': state.items + 1, 'total': state.total + event.data.cost, 'updated': event.time}`
)

func orderProjection(isGuarded bool) ([]byte, error) {
	definition := map[string]any{
		"match":   map[string]string{"category": shop.Category},
		"init":    map[string]int{"items": 0, "total": 0},
		"when":    map[string]string{shop.EventType: orderFold},
		"indexes": map[string][]string{shop.Index: {"region", "time(updated)"}},
	}
	if isGuarded {
		guard := map[string]string{"rule": fmt.Sprint("state.total + event.data.cost <= ", shop.CreditLimit), "message": "over the credit limit"}
		definition["guards"] = map[string]any{shop.EventType: []any{guard}}
	}
	return json.Marshal(definition)
}

// fillOrders defines the projections first, so that their rows and indexes change with each event, as they do in production.
func (a *agedCairn) fillOrders(ctx context.Context, batches iter.Seq[[]cartEvent]) error {
	if _, err := a.client.RegisterSchema(ctx, shop.EventType, 1, []byte(orderSchema)); err != nil {
		return err
	}
	for i, model := range shop.Models {
		definition, err := orderProjection(i == 0)
		if err != nil {
			return err
		}
		defined, err := a.client.DefineProjection(ctx, model, definition)
		if err != nil {
			return err
		}
		if err := a.client.WaitLive(ctx, model, defined.Generation, func(*client.Projection) {}); err != nil {
			return err
		}
	}
	for batch := range batches {
		if err := a.append(ctx, shop.EventType, batch); err != nil {
			return err
		}
	}
	for cost, code := range map[int]string{0: client.CodeSchemaViolation, shop.CreditLimit: client.CodeGuardFailed} {
		data := fmt.Appendf(nil, `{"cart":0,"item":1,"region":"none","cost":%d}`, cost)
		err := a.append(ctx, shop.EventType, []cartEvent{{stream: shop.Key(0), data: data}})
		if problem, ok := errors.AsType[*client.Problem](err); !ok || problem.Code != code {
			return errors.Join(fmt.Errorf("the cost %d was not rejected with %s", cost, code), err)
		}
	}
	return nil
}

func (a *agedCairn) orderEvents(ctx context.Context, after uint64) (events []orderEvent, _ error) {
	for e, err := range a.client.AllEvents(ctx, event.Filter{Category: shop.Category}, client.ReadOptions{After: after}) {
		if err != nil {
			return nil, err
		}
		events = append(events, orderEvent{e.Position, e.Stream, int(e.Version), time.Unix(0, e.Time)})
	}
	return events, nil
}

func (a *agedCairn) orderRows(ctx context.Context, model string) (rows []shop.Row, _ error) {
	for row, err := range a.client.Rows(ctx, model, client.RowsOptions{}) {
		if err != nil {
			return nil, err
		}
		decoded := shop.Row{Key: row.Key}
		if err := json.Unmarshal(row.State, &decoded); err != nil {
			return nil, fmt.Errorf("decode the row %s: %w", row.Key, err)
		}
		rows = append(rows, decoded)
	}
	return rows, nil
}

// vacuum does nothing, because the nodes compact their indexes as they write, and the next turn waits until they are idle.
func (a *agedCairn) vacuum(context.Context) error { return nil }

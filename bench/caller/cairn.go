package main

import (
	"context"
	"encoding/json/v2"
	"fmt"
	"os"
	"reflect"

	"cairn/bench/shop"
	"cairn/bench/turn"
	"cairn/client"
	"cairn/event"
)

// cairn uses package client with its default settings.
type cairn struct{ client *client.Client }

func connectCairn(o *turn.Order, nodes []string, fixed bool) (_ *client.Client, err error) {
	cfg := client.Config{Nodes: nodes, Fixed: fixed, Token: o.Token}
	// The clients of earlier releases lack this option, and read linearizably.
	if option := reflect.ValueOf(&cfg).Elem().FieldByName("SessionReads"); option.IsValid() {
		option.SetBool(o.Session)
	}
	if o.CA != "" {
		if cfg.CA, err = os.ReadFile(o.CA); err != nil {
			return nil, err
		}
	}
	return client.New(cfg)
}

func (s cairn) load(ctx context.Context, c *cart) error {
	for e, err := range s.client.AllOfStream(ctx, c.stream(), client.ReadOptions{}) {
		if err == nil {
			err = c.add(e.Version, e.Data)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (s cairn) decide(ctx context.Context, c *cart, items []string) error {
	return s.decideWithin(ctx, c, items, client.Decider[cart]{Streams: []string{c.stream()}}, nil)
}

func (s cairn) decideByTag(ctx context.Context, c *cart, items []string) error {
	tags := []string{c.stream()}
	return s.decideWithin(ctx, c, items, client.Decider[cart]{Query: event.Query{Items: []event.QueryItem{{Tags: tags}}}}, tags)
}

// decideWithin appends the next event of a cart, within the consistency boundary of d.
func (s cairn) decideWithin(ctx context.Context, c *cart, items []string, d client.Decider[cart], tags []string) error {
	d.Begin = func() cart { return *c }
	d.Fold = func(c *cart, e *event.Event) error { return c.add(e.Version, e.Data) }
	d.Decide = func(c *cart) ([]event.Event, error) {
		return []event.Event{{Stream: c.stream(), Type: c.eventType(), Tags: tags, Data: c.next(items)}}, nil
	}
	made, err := client.Decide(ctx, s.client, d)
	if client.IsConflict(err) {
		return turn.ErrGaveUp
	}
	*c = made.State
	return err
}

func (s cairn) append(ctx context.Context, stream string, data []byte) error {
	_, err := s.client.Append(ctx, stream, []event.Event{{Type: eventType, Data: data}})
	return err
}

func (s cairn) scan(ctx context.Context, after, events int) (n int, _ error) {
	for e, err := range s.client.AllEvents(ctx, event.Filter{}, client.ReadOptions{After: uint64(after), Limit: events}) {
		if err != nil {
			return n, err
		}
		if len(e.Data) > 0 {
			n++
		}
	}
	return n, nil
}

func (s cairn) row(ctx context.Context, model int, key string) (shop.Row, error) {
	row, err := s.client.Row(ctx, shop.Models[model], key, client.StateOptions{})
	if err != nil {
		return shop.Row{}, err
	}
	return decodeRow(&row)
}

func (s cairn) page(ctx context.Context, model int, region string) ([]shop.Row, error) {
	newest := client.RowsOptions{Index: shop.Index, Match: map[string]string{"region": region}, Descending: true, Limit: shop.PageRows}
	page, err := s.client.RowsPage(ctx, shop.Models[model], newest)
	if err != nil {
		return nil, err
	}
	rows := make([]shop.Row, len(page.Rows))
	for i := range rows {
		if rows[i], err = decodeRow(&page.Rows[i]); err != nil {
			return nil, err
		}
	}
	return rows, nil
}

func decodeRow(row *client.Row) (shop.Row, error) {
	decoded := shop.Row{Key: row.Key}
	if err := json.Unmarshal(row.State, &decoded); err != nil {
		return decoded, fmt.Errorf("decode the row %s: %w", row.Key, err)
	}
	return decoded, nil
}

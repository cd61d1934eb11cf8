package main

import (
	"context"
	_ "embed"
	"fmt"

	"cairn/client"
	"cairn/examples/internal/define"
)

var (
	//go:embed definitions/schemas/ItemAdded/1.yaml
	item1 []byte
	//go:embed definitions/schemas/ItemAdded/2.yaml
	item2 []byte
	//go:embed definitions/schemas/ItemAdded/3.yaml
	item3 []byte
	//go:embed definitions/projections/cart.yaml
	cartYAML []byte
)

// release is one version of the shop application.
type release struct {
	schemas    [][]byte // all schemas of ItemAdded that it knows
	projection []byte   // nil = none
	added      []string // data of the events that it appends
}

// releases lists all releases. The third adds the projection, which receives all events upcast to schema version 3.
var releases = []release{
	{schemas: [][]byte{item1}, added: []string{`{"item":"tea","price":3.5}`, `{"item":"tea","price":3.5}`, `{"item":"pin","price":0.07}`}},
	{schemas: [][]byte{item1, item2}, added: []string{`{"sku":"tea","quantity":3,"cents":350}`}},
	{schemas: [][]byte{item1, item2, item3}, projection: cartYAML, added: []string{`{"sku":"mug","quantity":2,"price":{"cents":900,"currency":"GBP"}}`}},
}

// deploy registers the release's schemas and projection. It is idempotent, so an application can call it at every
// start.
func (r *release) deploy(ctx context.Context, c *client.Client) error {
	for i, document := range r.schemas {
		b, err := define.JSON(document)
		if err != nil {
			return err
		}
		if _, err := c.RegisterSchema(ctx, "ItemAdded", uint32(i+1), b); err != nil {
			return fmt.Errorf("schema %d of ItemAdded: %w", i+1, err)
		}
	}
	if r.projection == nil {
		return nil
	}
	return define.Apply(ctx, c, r.projection)
}

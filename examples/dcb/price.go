package dcb

import (
	"context"
	_ "embed"
	"encoding/json"
	"time"

	"cairn/client"
	"cairn/event"
	"cairn/examples/internal/define"
)

//go:embed definitions/projections/price.yaml
var priceYAML []byte

// DefinePrices defines the projection whose guard validates orders, and waits until the guard is enforced.
func DefinePrices(ctx context.Context, c *client.Client) error {
	return define.Apply(ctx, c, priceYAML)
}

// SetPrice sets the price of a product. The old price stays valid for grace, because customers look at
// a page for a while before they order.
func SetPrice(ctx context.Context, c *client.Client, product string, cents int64, grace time.Duration) error {
	data, err := json.Marshal(map[string]any{"product": product, "price": cents, "grace": grace.String()})
	if err != nil {
		return err
	}
	_, err = c.Append(ctx, "product-"+product, []event.Event{{Type: "ProductPriced", Data: data}})
	return err
}

// Line is a product with the price that the customer has seen.
type Line struct {
	Product string `json:"product"`
	Price   int64  `json:"price"` // in cents
}

// Order places an order for any number of products. If any price is no longer valid, nothing is ordered: the error
// satisfies client.IsGuardFailed, and its Problem.Key identifies the product.
//
// A guard suits this better than client.Decide. It needs no read, concurrent orders for one product do not conflict,
// and prices expire by the log's time rather than a client's clock.
func Order(ctx context.Context, c *client.Client, order string, lines []Line) error {
	a := event.Append{Conditions: []event.Condition{{Kind: event.StreamMissing, Stream: "order-" + order}}}
	for _, line := range lines {
		data, err := json.Marshal(line)
		if err != nil {
			return err
		}
		a.Events = append(a.Events, event.Event{Stream: "order-" + order, Type: "ProductOrdered", Data: data})
	}
	_, err := c.AppendMany(ctx, a)
	return err
}

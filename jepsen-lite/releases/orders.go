package main

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"cairn/client"
	"cairn/event"
	"cairn/jepsen-lite/releases/app"
	"cairn/jepsen-lite/releases/bank"
)

// order is one instance of the workflow.
type order struct {
	stream string
	due    bool // the script has yet to pay it
}

func (s *script) place(ctx context.Context) {
	if s.relic {
		return // the rows of workflows are not compared across an upgrade
	}
	course := bank.Pick(s.random, "", "", app.Stalled, app.Stalled, app.Unpaid)
	o := order{stream: s.fresh("order-") + course, due: course != app.Unpaid}
	s.append(ctx, o.stream, bank.Placed, 1+s.random.IntN(90))
	s.orders = append(s.orders, o)
}

// pay pays the oldest order that is due, if any.
func (s *script) pay(ctx context.Context) {
	i := slices.IndexFunc(s.orders, func(o order) bool { return o.due })
	if i < 0 {
		return
	}
	s.orders[i].due = false
	s.append(ctx, s.orders[i].stream, bank.Paid, 1+s.random.IntN(90))
}

// closeOrders completes the n oldest workflows, and compares their outcomes and the number of card charges.
func (s *script) closeOrders(ctx context.Context, n int) {
	for i := range n {
		if s.orders[i].due {
			s.pay(ctx)
		}
	}
	for _, o := range s.orders[:n] {
		s.compare("workflow of "+o.stream, func(c *cluster) (string, error) { return s.outcome(ctx, c.client, o.stream) })
		s.report.count("workflows compared")
	}
	s.orders = s.orders[n:]
}

func (s *script) outcome(ctx context.Context, c *client.Client, order string) (string, error) {
	if strings.HasSuffix(order, app.Stalled) {
		if _, err := c.Append(ctx, "cleared-"+order, []event.Event{{Type: "Cleared", Data: []byte("{}")}}); err != nil {
			return "", err
		}
	}
	closing := event.Query{Items: []event.QueryItem{{Types: []string{"Closed"}, Tags: []string{"of:" + order}}}}
	var closed client.Page
	err := await(ctx, "the workflow", func() (_ bool, err error) {
		closed, err = c.Query(ctx, closing, client.ReadOptions{})
		if err != nil || len(closed.Events) > 0 {
			return true, err
		}
		return false, s.resume(ctx, c, order)
	})
	if err != nil {
		return "", err
	}
	charges, err := c.Head(ctx, "gateway-"+order)
	return fmt.Sprintf("%s with %d card charges", closed.Events[0].Data, charges), err
}

// resume retries a workflow that the application has parked on purpose. Any other reason for parking is an error.
func (s *script) resume(ctx context.Context, c *client.Client, order string) error {
	for parked, err := range c.Parked(ctx, s.prefix+"fulfil") {
		switch {
		case err != nil:
			return err
		case !strings.HasSuffix(parked.Key, order):
		case !strings.HasSuffix(parked.Reason, app.Stalled):
			return fmt.Errorf("it is parked: %s", parked.Reason)
		default:
			_, err := c.RetryParked(ctx, s.prefix+"fulfil", parked.Position)
			return err
		}
	}
	return nil
}

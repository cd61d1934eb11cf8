package e2e

import (
	"testing"

	"cairn/client"
	"cairn/client/internal/clienttest"
	"cairn/event"
)

func TestCount(t *testing.T) {
	c := newClient(t, nil, fill(t, 20).URL)
	for _, test := range []struct {
		filter event.Filter
		o      client.ReadOptions
		want   uint64
	}{
		{event.Filter{Category: "s"}, client.ReadOptions{}, 20},
		{event.Filter{Category: "other"}, client.ReadOptions{}, 0},
		{event.Filter{StreamPrefix: "s-0001"}, client.ReadOptions{}, 10},
		{event.Filter{Query: event.Query{Items: []event.QueryItem{{}}}}, client.ReadOptions{AtPosition: 11}, 10},
	} {
		if n, err := c.Count(clienttest.Context(t), test.filter, test.o); err != nil || n != test.want {
			t.Errorf("%+v as of %d: %d, %v; want %d", test.filter, test.o.AtPosition, n, err, test.want)
		}
	}
}

package e2e

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"time"

	"cairn/client"
	"cairn/event"
)

// However a worker appends its result, the result inherits the delivered event's tags only if InheritTags is set.
func TestWork_InheritTags(t *testing.T) {
	const ways = 5 // the number of methods that answer uses
	tags := []string{"customer:1041", "shop:oslo"}
	for inherit, want := range map[bool][]string{false: nil, true: tags} {
		s := workNode(t, client.GroupDefinition{Match: []byte(`{"category":"order"}`)})
		for i := range ways {
			s.Add(event.Event{Stream: fmt.Sprint("order-", i), Type: "OrderPlaced", Tags: tags, Data: []byte("{}")})
		}
		c := newClient(t, nil, s.URL)
		startWork(t, c, func(ctx context.Context, d *client.Delivery) error { return answer(ctx, c, d) }, client.WorkOptions{InheritTags: inherit})
		waitGroup(t, c, "all is done", isIdle)
		for i := range ways {
			if got := streamOf(s, fmt.Sprint("mail-order-", i)); len(got) != 1 || !slices.Equal(got[0].Tags, want) {
				t.Errorf("way %d: got %+v, want one event with the tags %v", i, got, want)
			}
		}
	}
}

// A scheduled append (timer) that a handler sets with its result inherits the delivered event's tags, so that an erasure by tag
// also finds it.
func TestWork_TimersInheritTags(t *testing.T) {
	s := workNode(t, client.GroupDefinition{Match: []byte(`{"category":"order"}`)})
	s.Add(event.Event{Stream: "order-1", Type: "OrderPlaced", Tags: []string{"customer:1"}, Data: []byte("{}")})
	c := newClient(t, nil, s.URL)
	startWork(t, c, func(ctx context.Context, d *client.Delivery) error {
		mail := []event.Event{{Stream: "mail", Type: "MailSent"}}
		_, _, err := c.AppendWithTimers(ctx, event.Append{Events: mail, Settles: []event.Settlement{d.Settlement()}}, client.NewTimer{In: time.Hour, Events: mail})
		return err
	}, client.WorkOptions{InheritTags: true})
	waitGroup(t, c, "all is done", isIdle)
	must(c.Erase(t.Context(), client.ErasureRequest{Tag: "customer:1", Reason: "test"}))
	if got := streamOf(s, event.StreamTimers); len(got) != 2 || !got[1].Erased {
		t.Errorf("got %+v, want a timer and its erased append", got)
	}
}

package client

import (
	"context"
	"fmt"
	"slices"
	"testing"

	"cairn/event"
)

// In each way to answer, the answer has the tags of its event if the worker asks for that, and none otherwise.
func TestWork_InheritTags(t *testing.T) {
	const ways = 5 // of answer
	tags := []string{"customer:1041", "shop:oslo"}
	for inherit, want := range map[bool][]string{false: nil, true: tags} {
		s := workNode(t, GroupDefinition{Match: []byte(`{"category":"order"}`)})
		for i := range ways {
			s.Add(event.Event{Stream: fmt.Sprint("order-", i), Type: "OrderPlaced", Tags: tags, Data: []byte("{}")})
		}
		c := newClient(t, nil, s.URL)
		startWork(t, c, func(ctx context.Context, d *Delivery) error { return answer(ctx, c, d) }, WorkOptions{InheritTags: inherit})
		waitGroup(t, c, "all is done", isIdle)
		for i := range ways {
			if got := streamOf(s, fmt.Sprint("mail-order-", i)); len(got) != 1 || !slices.Equal(got[0].Tags, want) {
				t.Errorf("way %d: got %+v, want one event with the tags %v", i, got, want)
			}
		}
	}
}

// An answer keeps its own tags, has none twice, and the program's slices stay as they are.
func TestUnderWay_Tagged(t *testing.T) {
	var u underWay
	d := &Delivery{Group: "mailer", Event: event.Event{Position: 7, Tags: []string{"customer:1", "order:7"}}}
	u.begin(t.Context(), d, true)
	own := []string{"mail:3", "order:7", "spare"}
	a := event.Append{Events: []event.Event{{ID: "sent-7", Tags: own[:2]}}, Settles: []event.Settlement{d.Settlement()}}
	if got, want := u.tagged(&a)[0].Tags, []string{"mail:3", "order:7", "customer:1"}; !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
	if len(a.Events[0].Tags) != 2 || own[2] != "spare" {
		t.Errorf("the program's tags were changed: %v of %v", a.Events[0].Tags, own)
	}
}

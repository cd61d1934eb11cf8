package e2e

import (
	"context"
	"fmt"
	"slices"
	"testing"

	"cairn/client"
	"cairn/event"
)

// In each way to answer, the answer has the tags of its event if the worker asks for that, and none otherwise.
func TestWork_InheritTags(t *testing.T) {
	const ways = 5 // of answer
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

package workload

import (
	"context"
	"fmt"

	"cairn/client"
	"cairn/event"
	"cairn/jepsen-lite/history"
)

// PassingCategory has streams of small events, which only a total counts. Each has a unique marker in a field that no rule reads, and most
// are deleted soon, so their markers must be absent from all files at the end.
const PassingCategory = "passing"

const passingTotal = `{
	"match": {"category": "passing"},
	"key": "'all'",
	"init": {"n": 0, "sum": 0},
	"when": {"Seen": "{'n': state.n + 1, 'sum': state.sum + event.data.amount}"}
}`

// passBy writes to a new stream, and deletes it.
func (a *Actor) passBy(ctx context.Context) {
	stream := fmt.Sprintf("%s-%d-%d", PassingCategory, a.number, a.made)
	for range 1 + a.rng.IntN(3) {
		e := a.Event(stream, "Seen", 0, 0)
		e.Data = fmt.Appendf(nil, `{"n":%d,"amount":%d,"name":"%s"}`, a.made, 1+a.made%9, Text(stream))
		if _, outcome := a.Append(ctx, a.AnyNode(), event.Append{Events: []event.Event{e}}); outcome != history.OK {
			return // the append may commit later and recreate the stream
		}
	}
	if a.rng.IntN(4) > 0 {
		a.Delete(ctx, a.AnyNode(), history.Delete{Stream: stream})
	}
}

// Delete deletes a stream or its first versions, and records the result.
func (a *Actor) Delete(ctx context.Context, node int, what history.Delete) (done bool) {
	op := a.begin(node)
	c, _ := a.via(node)
	answer, err := c.Delete(ctx, what.Stream, client.DeleteOptions{Before: what.Before})
	what.Events, what.First = answer.Events, answer.First
	op.Delete = &what
	a.end(op, err)
	return err == nil
}

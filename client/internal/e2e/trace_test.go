package e2e

import (
	"context"
	"strings"
	"testing"

	"cairn/client"
	"cairn/client/internal/clienttest"
	"cairn/client/process"
	"cairn/event"
)

func TestWork_ContinuesTrace(t *testing.T) {
	const parent = "00-4bf92f3577b34da6a3ce929d0e0e4736-1111111111111111-01"
	child := func(span string) string { return strings.ReplaceAll(span, "1111", "2222") }
	type spanKey struct{}
	hooks := client.Tracing{
		Extract: func(ctx context.Context, m map[string]string) context.Context {
			return context.WithValue(ctx, spanKey{}, child(m["traceparent"]))
		},
		Inject: func(ctx context.Context, m map[string]string) { m["traceparent"], _ = ctx.Value(spanKey{}).(string) },
	}
	for want, tracing := range map[string]client.Tracing{parent + " a=b": {}, child(parent): hooks} {
		ctx := clienttest.Context(t)
		c := newClient(t, func(c *client.Config) { c.Tracing = tracing }, newNode(t).URL)
		d := definition(func(p *process.Process) error {
			_, err := process.Do(p, "Mailed", func(ctx context.Context, _ *process.Step) (client.Result, error) {
				return c.Append(ctx, "mail-7", []event.Event{{Type: "Queued"}})
			})
			return err
		})
		if err := d.Define(ctx, c); err != nil {
			t.Fatal(err)
		}
		startProcessWorker(t, c, d)
		if _, err := c.Append(ctx, "order-7", []event.Event{{Type: "OrderPlaced", Tags: []string{"order:7"}, Trace: parent + " a=b"}}); err != nil {
			t.Fatal(err)
		}
		for _, stream := range []string{"mail-7", "fulfil-7"} {
			for e, err := range c.Follow(ctx, client.FollowOptions{Filter: event.Filter{Stream: stream}}) {
				if err != nil || e.Trace != want {
					t.Errorf("%s: got trace %q, %v, want %q", stream, e.Trace, err, want)
				}
				break
			}
		}
	}
}

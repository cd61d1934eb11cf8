package e2e

import (
	"context"
	"slices"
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

func TestAppend_TraceNeverFailsIt(t *testing.T) {
	const parent = "00-4bf92f3577b34da6a3ce929d0e0e4736-1111111111111111-01"
	longest := "a=" + strings.Repeat("b", event.MaxTraceState-2)
	for name, test := range map[string]struct {
		parent, state string
		events        int
		want          string
	}{
		"the longest state":       {parent, longest, 1, parent + " " + longest},
		"a longer state":          {parent, longest + "b", 1, parent},
		"a state that is no text": {parent, "a=\xff", 1, parent},
		"a line break":            {parent, "a=b\n", 1, parent},
		"an invalid parent":       {"00-0-0-00", "a=b", 1, ""},
		"too many copies":         {parent, longest, 6000, parent},
	} {
		t.Run(name, func(t *testing.T) {
			n := newNode(t)
			inject := func(_ context.Context, m map[string]string) {
				m["traceparent"] = test.parent
				m["tracestate"] = test.state
			}
			c := newClient(t, func(c *client.Config) { c.Tracing.Inject = inject }, n.URL)
			if _, err := c.Append(clienttest.Context(t), "a", slices.Repeat([]event.Event{{Type: "A"}}, test.events)); err != nil {
				t.Fatal(err)
			}
			if got := streamOf(n, "a")[test.events-1].Trace; got != test.want {
				t.Errorf("got trace %q, want %q", got, test.want)
			}
		})
	}
}

package e2e

import (
	"context"
	"encoding/json"
	"slices"
	"strings"
	"testing"
	"time"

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

func TestTimer_TraceNeverFailsIt(t *testing.T) {
	const parent = "00-4bf92f3577b34da6a3ce929d0e0e4736-1111111111111111-01"
	state := "a=" + strings.Repeat(`"`, event.MaxTraceState-2) // JSON doubles its size
	inject := func(_ context.Context, m map[string]string) {
		m["traceparent"] = parent
		m["tracestate"] = state
	}
	for name, test := range map[string]struct {
		timers, events int // without timers in an append, one is set on its own
		payload        int // the size of each of the append's two events
		want           string
	}{
		"all of it fits":           {events: 2, want: parent + " " + state},
		"only the parent fits":     {events: 200, want: parent},
		"nothing fits":             {events: 1000},
		"too large for a request":  {timers: 16, events: 200, want: parent},
		"too large for the append": {timers: 1, events: 100, payload: 1<<20 - 10_000},
	} {
		t.Run(name, func(t *testing.T) {
			ctx := clienttest.Context(t)
			c := newClient(t, func(c *client.Config) { c.Tracing.Inject = inject }, newNode(t).URL)
			due := slices.Repeat([]event.Event{{Stream: "a", Type: "A"}}, test.events)
			set := make([]client.TimerSet, 1)
			var err error
			if test.timers == 0 {
				set[0], err = c.AppendIn(ctx, time.Hour, event.Append{Events: due})
			} else {
				now := event.Event{Stream: "a", Type: "B", Data: []byte(`"` + strings.Repeat("x", test.payload) + `"`)}
				timers := slices.Repeat([]client.NewTimer{{In: time.Hour, Events: due}}, test.timers)
				_, set, err = c.AppendWithTimers(ctx, event.Append{Events: []event.Event{now, now}}, timers...)
			}
			if err != nil {
				t.Fatal(err)
			}
			timer, err := c.Timer(ctx, set[0].Timer)
			if err != nil {
				t.Fatal(err)
			}
			var last struct{ Traceparent, Tracestate string }
			if err := json.Unmarshal(timer.Events[test.events-1], &last); err != nil {
				t.Fatal(err)
			}
			if got := event.JoinTrace(last.Traceparent, last.Tracestate); got != test.want {
				t.Errorf("got trace %q, want %q", got, test.want)
			}
		})
	}
}

package client

import (
	"context"
	"slices"

	"cairn/event"
)

// Tracing connects the client to a tracing library. The carrier holds the W3C Trace Context fields "traceparent" and
// "tracestate". For OpenTelemetry:
//
//	var w3c propagation.TraceContext
//	cfg.Tracing = client.Tracing{
//		Inject:  func(ctx context.Context, m map[string]string) { w3c.Inject(ctx, propagation.MapCarrier(m)) },
//		Extract: func(ctx context.Context, m map[string]string) context.Context { return w3c.Extract(ctx, propagation.MapCarrier(m)) },
//	}
//
// Without these hooks, an append that uses the context of a [Client.Work] handler still continues the trace of the delivered
// event. Events that set their own Trace keep it. [Client.AppendStream] adds no trace context.
type Tracing struct {
	// Inject writes the trace context of ctx to carrier. It is called for appends, timers and process steps.
	Inject func(ctx context.Context, carrier map[string]string)
	// Extract returns the context for a handler, given the trace context of the delivered event.
	Extract func(ctx context.Context, carrier map[string]string) context.Context
}

// deliveredTrace is the context key for the Trace of the event that is being handled.
type deliveredTrace struct{}

// handlerContext returns ctx with the trace context of a delivered event.
func (t *Tracing) handlerContext(ctx context.Context, e *event.Event) context.Context {
	if e.Trace == "" {
		return ctx
	}
	if t.Extract != nil {
		ctx = t.Extract(ctx, traceCarrier(e.Trace))
	}
	return context.WithValue(ctx, deliveredTrace{}, event.InheritedTrace(e.TraceContext()))
}

// current returns the trace context of ctx in the format of event.Event.Trace, or "". Invalid values are dropped, because
// tracing must not make an append fail.
func (t *Tracing) current(ctx context.Context) string {
	if t.Inject != nil {
		carrier := map[string]string{}
		t.Inject(ctx, carrier)
		if trace := event.InheritedTrace(carrier["traceparent"], carrier["tracestate"]); trace != "" {
			return trace
		}
	}
	trace, _ := ctx.Value(deliveredTrace{}).(string)
	return trace
}

// traced returns events with the trace context of ctx. It does not modify the caller's slice.
func (t *Tracing) traced(ctx context.Context, events []event.Event) []event.Event {
	trace := t.current(ctx)
	if trace == "" {
		return events
	}
	events = slices.Clone(events)
	for i := range events {
		if events[i].Trace == "" {
			events[i].Trace = trace
		}
	}
	return events
}

// withoutTrace returns a copy of events in which no event has the given trace context.
func withoutTrace(events []event.Event, trace string) []event.Event {
	events = slices.Clone(events)
	for i := range events {
		if events[i].Trace == trace {
			events[i].Trace = ""
		}
	}
	return events
}

// traceCarrier splits a trace context into its header fields. It returns nil for "".
func traceCarrier(trace string) map[string]string {
	if trace == "" {
		return nil
	}
	parent, state := (&event.Event{Trace: trace}).TraceContext()
	carrier := map[string]string{"traceparent": parent}
	if state != "" {
		carrier["tracestate"] = state
	}
	return carrier
}

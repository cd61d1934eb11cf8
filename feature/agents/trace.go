package agents

import (
	"context"
	"strings"

	"github.com/modelcontextprotocol/go-sdk/mcp"

	"cairn/event"
)

// traceKey is the context key for the trace context of the current tool call.
type traceKey struct{}

// withTrace returns ctx with the W3C trace context of a tool call. The call's _meta takes precedence over the HTTP header,
// because the header may describe only the transport. Invalid values are ignored.
func withTrace(ctx context.Context, r *mcp.CallToolRequest) context.Context {
	parent, _ := r.Params.Meta["traceparent"].(string)
	state, _ := r.Params.Meta["tracestate"].(string)
	trace := event.InheritedTrace(parent, state)
	if trace == "" && r.Extra != nil {
		header := func(name string) string { return strings.Join(r.Extra.Header.Values(name), ",") }
		trace = event.InheritedTrace(header("Traceparent"), header("Tracestate"))
	}
	return context.WithValue(ctx, traceKey{}, trace)
}

// traceOf returns the value for Event.Trace that withTrace has stored, or "".
func traceOf(ctx context.Context) string {
	trace, _ := ctx.Value(traceKey{}).(string)
	return trace
}

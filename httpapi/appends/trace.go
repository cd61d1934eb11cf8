package appends

import (
	"strings"

	"cairn/event"
	"cairn/httpapi/request"
)

// addTrace gives the events of an append that have no trace context that of the request. Programs with
// OpenTelemetry, and their proxies, send it with every request. As the specification asks, one that is not
// valid counts as none.
func addTrace(x *request.Exchange, events []event.Event) {
	parent := x.Request.Header["Traceparent"]
	if len(parent) != 1 || !event.CheckTrace(parent[0]) {
		return
	}
	trace := event.JoinTrace(parent[0], traceState(x.Request.Header["Tracestate"]))
	for i := range events {
		if e := &events[i]; e.Trace == "" {
			e.Trace = trace
		}
	}
}

// traceState returns a tracestate, which may have several headers. One that is too long is left out.
func traceState(values []string) string {
	state := strings.Join(values, ",")
	if len(state) > event.MaxTraceState {
		return ""
	}
	return state
}

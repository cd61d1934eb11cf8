package appends

import (
	"strings"

	"cairn/event"
	"cairn/httpapi/request"
)

// addTrace copies the request's W3C trace context, as sent by OpenTelemetry clients and proxies, to each event that has
// none. An invalid traceparent header is ignored, as the specification requires.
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

// traceState joins the values of the tracestate header. It returns "" if the result is too long.
func traceState(values []string) string {
	state := strings.Join(values, ",")
	if len(state) > event.MaxTraceState {
		return ""
	}
	return state
}

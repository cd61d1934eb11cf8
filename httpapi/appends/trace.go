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
	if len(parent) != 1 {
		return
	}
	trace := event.InheritedTrace(parent[0], strings.Join(x.Request.Header["Tracestate"], ","))
	for i := range events {
		if e := &events[i]; e.Trace == "" {
			e.Trace = trace
		}
	}
}

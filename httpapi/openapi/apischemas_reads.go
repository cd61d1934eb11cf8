package openapi

import "cairn/httpapi/apischema"

// This file declares the schemas of package reads that no handler uses; see package apischema.

// Server-sent events. Each event has `id: <position>@<log id>` and `data: <event>`. `event: caught_up` marks the end of
// the history. `event: heartbeat` is sent every 10 s with the last position scanned. Errors are sent with status 200 as
// `event: problem`, with the problem document and `retry: <ms>`, because an EventSource does not reconnect after any
// other status. Go HTTP clients get the real status, unless they send Cache-Control as an EventSource does.
//
//api:inline
type ReadStreamEventStream string

// Server-sent events. Each event has `id: <position>@<log id>` and `data: <event>`. `event: caught_up` marks the end of
// the history. `event: heartbeat` is sent every 10 s with the last position scanned. Errors are sent with status 200 as
// `event: problem`, with the problem document and `retry: <ms>`, because an EventSource does not reconnect after any
// other status. Go HTTP clients get the real status, unless they send Cache-Control as an EventSource does.
//
//api:inline
type ReadEventsEventStream string

//api:inline
type QueryJson struct {
	Query apischema.Query `json:"query"`
	After uint64          `json:"after,omitzero"` // Return only events after this position. It can specify the log that it was read from: `"123@<log id>"`.
	Limit uint            `json:"limit,omitzero" api:"min=1 max=10000"`
	Order string          `json:"order,omitzero" api:"enum=asc|desc"` // Same as the `order` query parameter.
}

// Server-sent events, in the same format as for `GET /v1/events`.
//
//api:inline
type QueryEventStream string

// A page of events. The last page has `head`: all matching events up to that position have been returned, so it can be
// used as `after` in a query condition. `head` is omitted if `to_time` or a client-supplied `before` excludes newer
// events.
type EventPage struct {
	Events []apischema.Event `json:"events"`
	Head   uint64            `json:"head,omitzero"` // The log position that the read reflects.
	apischema.Validity
	// URL of the next page, which reflects the same log position. For `POST /v1/query`, post the same body to it.
	Next string `json:"next,omitzero"`
}

// A page of events from one stream.
type StreamEventPage struct {
	Events  []apischema.Event `json:"events"`
	Version apischema.Version `json:"version"`
	apischema.Validity
	Next string `json:"next,omitzero"` // URL of the next page, which reflects the same log position.
}

// The response to one read. A malformed request line gets a bare problem document instead, which ends the response.
//
//api:oneOf
type ReadAnswer struct {
	Kind1 struct {
		Request uint64 `json:"request"`
		// The HTTP status of the read. 303 means that the client must send a separate GET, because the page may exceed
		// 256 events or 64 KiB, 256 reads are already in flight, or a local read has waited briefly for its position.
		Status         int            `json:"status"`
		Position       uint64         `json:"position,omitzero"`        // Same as the `Cairn-Position` header.
		Log            string         `json:"log,omitzero"`             // Same as the `Cairn-Log` header.
		Rewritten      uint64         `json:"rewritten,omitzero"`       // Same as the `Cairn-Rewritten` header.
		SystemVersions string         `json:"system_versions,omitzero"` // Same as the `Cairn-System-Versions` header.
		Applied        uint64         `json:"applied,omitzero"`         // Same as the `Cairn-Applied` header.
		Body           map[string]any `json:"body,omitzero"`            // The page or problem document. This is always the last field.
	}
	Kind2 apischema.Problem
}

// One NDJSON line of a subscription: an event or a control message. `caught_up` means that all committed matching
// events up to the position have been sent. `heartbeat` gives the last position scanned. A line with `problem` is the
// last one and explains why, for example that the node has lost contact with the cluster.
//
//api:oneOf
type FollowLine struct {
	Kind1 apischema.Event
	Kind2 struct {
		CaughtUp struct {
			Position uint64 `json:"position"`
		} `json:"caught_up"`
	}
	Kind3 struct {
		Heartbeat struct {
			Position uint64 `json:"position"`
		} `json:"heartbeat"`
		Problem apischema.Problem `json:"problem,omitzero"`
	}
}

// A page of names, in byte order unless `order` specifies otherwise. Only categories that the caller may read are
// listed. A page may have `next` even if it is empty or shorter than `limit`.
type Names struct {
	Names []struct {
		Name     string             `json:"name"`
		Events   uint64             `json:"events" api:"min=1"` // Number of events with this type, tag or category.
		Position apischema.Position `json:"position"`           // Position of the latest such event.
	} `json:"names"`
	Next string `json:"next,omitzero"` // URL of the next page, which reflects the same log position.
}

// A histogram of event counts over time. `parts` is empty if the log has no events in the time range.
type Counts struct {
	Parts []struct {
		Time   apischema.Time `json:"time"`   // Start of the interval.
		After  uint64         `json:"after"`  // The interval's events come after this position.
		Events uint64         `json:"events"` // Number of matching events in the interval.
	} `json:"parts"`
	Until  apischema.Time `json:"until,omitzero"` // End of the last interval. Omitted if `parts` is empty.
	Events uint64         `json:"events"`         // Total number of matching events.
}

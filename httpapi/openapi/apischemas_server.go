package openapi

import "time"

// This file declares the schemas of package httpapi that no handler uses; see package apischema.

//api:inline
type GetLimitsJson struct {
	Data               int64 `json:"data"`
	Meta               int64 `json:"meta"`
	Stream             int64 `json:"stream"`
	Type               int64 `json:"type"`
	ID                 int64 `json:"id"`
	Tag                int64 `json:"tag"`
	TagsOfEvent        int64 `json:"tags_of_event"`
	ContentType        int64 `json:"content_type"`
	NestingLevels      int64 `json:"nesting_levels"`
	EventsOfAppend     int64 `json:"events_of_append"`
	Append             int64 `json:"append"`
	ConditionsOfAppend int64 `json:"conditions_of_append"`
	TermsOfQuery       int64 `json:"terms_of_query"`
	IdempotencyKey     int64 `json:"idempotency_key"`
	Body               int64 `json:"body"`
	LinesOfBody        int64 `json:"lines_of_body"`
	EventsOfPage       int64 `json:"events_of_page"`
	RowKey             int64 `json:"row_key"`
	Request            int64 `json:"request"`
	ReadLine           int64 `json:"read_line,omitzero"` // Maximum size of a line of `POST /v1/reads`. Omitted by older nodes, which lack that route.
}

// A JSON-RPC message.
//
//api:inline
type CallToolJson map[string]any

type Refusals struct {
	Node  string    `json:"node"`
	Since time.Time `json:"since"` // When the node started; earlier rejections are not retained. For several nodes, the latest start time.
	// Rejected appends, newest first.
	Refusals []struct {
		Time       time.Time `json:"time"`
		Code       string    `json:"code"` // Problem code: the problem type without `urn:cairn:error:`.
		Status     uint      `json:"status"`
		By         string    `json:"by,omitzero"` // Name of the token that sent the append.
		Streams    []string  `json:"streams" api:"max=10"`
		Types      []string  `json:"types" api:"max=10"`
		Events     uint64    `json:"events"`              // Number of events in the append.
		Projection string    `json:"projection,omitzero"` // The projection whose guard rejected the append, or that failed to apply an event.
		Message    string    `json:"message,omitzero"`    // The condition, guard or schema that rejected the append.
		Node       string    `json:"node,omitzero"`       // The node that rejected the append. Set only with `nodes=all`.
	} `json:"refusals"`
	Missing []string `json:"missing,omitzero"` // Nodes that did not respond or whose release lacks this route. Omitted if empty.
}

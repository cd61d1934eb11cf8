package httpapi

import "time"

// The forms that the routes here name. They only describe: see package form.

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
	ReadLine           int64 `json:"read_line,omitzero"` // A line of `POST /v1/reads`. Older nodes have neither.
}

// A JSON-RPC message.
//
//api:inline
type CallToolJson map[string]any

type Refusals struct {
	Node  string    `json:"node"`
	Since time.Time `json:"since"` // When the node started. It has forgotten what was before. Of several nodes that of the last one.
	// The newest first.
	Refusals []struct {
		Time       time.Time `json:"time"`
		Code       string    `json:"code"` // Of the problem: its type without `urn:cairn:error:`.
		Status     uint      `json:"status"`
		By         string    `json:"by,omitzero"` // Name of the token.
		Streams    []string  `json:"streams" api:"max=10"`
		Types      []string  `json:"types" api:"max=10"`
		Events     uint64    `json:"events"`              // How many the append had.
		Projection string    `json:"projection,omitzero"` // Whose guard refused it, or that could not fold it.
		Message    string    `json:"message,omitzero"`    // Which condition, guard or schema it was.
		Node       string    `json:"node,omitzero"`       // Which node refused it, if all were asked.
	} `json:"refusals"`
	Missing []string `json:"missing,omitzero"` // Nodes that didn't answer, or that run an older program. Left out if there are none.
}

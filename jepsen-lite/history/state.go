package history

import "encoding/json"

// StateRead is a read of one row of a projection, of its history or, without Key, of the first
// Limit rows whose keys begin with Prefix. If its outcome is OK it has the response.
type StateRead struct {
	Projection  string `json:"projection"`
	Key         string `json:"key,omitempty"`
	Prefix      string `json:"prefix,omitempty"`
	Limit       int    `json:"limit,omitempty"`
	Local       bool   `json:"local,omitempty"`
	MinPosition uint64 `json:"min_position,omitempty"`

	// The point in time: at most one of these is set; none = now.
	AtPosition uint64 `json:"at_position,omitempty"`
	AtVersion  uint64 `json:"at_version,omitempty"` // of the stream that Key names
	AtTime     int64  `json:"at_time,omitempty"`    // nanoseconds since 1970

	// History requests the row after each of its events after position After, up to Limit of them.
	History bool   `json:"history,omitempty"`
	After   uint64 `json:"after,omitempty"`

	// AsOf is the position that the response reflects, a lower bound if there is no row, or 0 if unknown. With AtPosition, it only shows
	// the node's applied position.
	AsOf       uint64 `json:"as_of,omitempty"`
	Generation uint64 `json:"generation,omitempty"` // 0 = unknown
	Final      bool   `json:"final,omitempty"`      // no later event can change this row as of that time
	Missing    bool   `json:"missing,omitempty"`    // there is no such row or projection
	Rows       []Row  `json:"rows,omitempty"`       // of a history: only State and Position
}

// Past reports whether r reads a past state.
func (r *StateRead) Past() bool { return r.AtPosition > 0 || r.AtVersion > 0 || r.AtTime > 0 }

// Row is a row of a projection.
type Row struct {
	Key      string `json:"key"`
	State    string `json:"state"` // JSON as in the response
	Events   uint64 `json:"events"`
	Position uint64 `json:"position"`         // of its last event
	Failed   uint64 `json:"failed,omitempty"` // position of the event at which it was stopped; 0 = none
}

// Table is all rows of a projection on one node.
type Table struct {
	Projection string `json:"projection"`
	Generation uint64 `json:"generation"`
	AtPosition uint64 `json:"at_position"`    // the position that the rows reflect
	Past       bool   `json:"past,omitempty"` // read as of that position, not as of now
	Rows       []Row  `json:"rows"`
}

// Define defines or deletes a projection, or registers a schema of a type.
type Define struct {
	Projection string          `json:"projection,omitempty"`
	Deleted    bool            `json:"deleted,omitempty"` // without Body
	Type       string          `json:"type,omitempty"`    // the event type for which Body is schema version Number
	Number     uint32          `json:"number,omitempty"`
	Body       json.RawMessage `json:"body,omitempty"`

	Generation uint64 `json:"generation,omitempty"` // the generation returned for a projection
}

// Refusal holds the details of a rejection by a guard, a failed fold or a schema.
type Refusal struct {
	Event      int    `json:"event"` // zero-based index in the append
	Projection string `json:"projection,omitempty"`
	Key        string `json:"key,omitempty"`
	Guard      string `json:"guard,omitempty"`          // the rule
	State      uint64 `json:"state_position,omitempty"` // of the last event that the guard had seen; 0 = none
	Schema     uint32 `json:"schema,omitempty"`
}

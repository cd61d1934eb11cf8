package api

import "encoding/json/jsontext"

// DecisionSummary describes what an event was decided on, and what has happened to that since.
type DecisionSummary struct {
	// The position just before the event's append. Use it as `at_position` to read any state as it was then.
	AsOf   uint64 `json:"as_of"`
	Stream string `json:"stream" api:"StreamName"` // The event's stream.
	// The selection that the author recorded in `meta.decided_on`. If it is omitted, the selection is the event's stream,
	// whose events are listed but not counted.
	DecidedOn jsontext.Value `json:"decided_on,omitzero"`
	Row       *DecisionRow   `json:"row,omitzero"` // The selected row. Omitted if it cannot be read.

	Count   uint64 `json:"count"`            // Number of selected events, including those deleted since. For a row, its events.
	Erased  uint64 `json:"erased,omitzero"`  // How many of them have been erased since.
	Deleted uint64 `json:"deleted,omitzero"` // How many of them have been deleted since.
	Upcast  uint64 `json:"upcast,omitzero"`  // How many of the others have a type whose schema has changed since, other than by a mere rename.
	// Counting reached its time limit, so the four counts cover only the newest events.
	CountCapped bool `json:"count_capped,omitzero"`
	// The projection of the row has been redefined or deleted since.
	Redefined bool `json:"redefined,omitzero"`
	// Permissions that the caller lacks. The parts of the selection that require them are neither listed nor counted.
	Missing []string `json:"missing,omitzero"`
	// One sentence for each way in which the response is incomplete, or differs from what the author read.
	Notes []string `json:"notes,omitzero"`

	CompensatedBy []uint64 `json:"compensated_by,omitzero"` // Positions of the first 100 events that compensate the event.
	// The search for compensations reached its time limit. A note says at which position.
	CompensationsCapped bool `json:"compensations_capped,omitzero"`
}

// DecisionRow is a row as of the position before a decision.
type DecisionRow struct {
	Projection string         `json:"projection" api:"ProjectionName"`
	Key        string         `json:"key"`
	State      jsontext.Value `json:"state"` // The projection's `init` if the row did not exist.
	Exists     bool           `json:"exists"`
}

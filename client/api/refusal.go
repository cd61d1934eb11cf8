package api

import "time"

// Refusal is a record of an append that a node rejected. It does not include event data.
type Refusal struct {
	Time       time.Time `json:"time"`
	Code       string    `json:"code"` // Error code of the rejection.
	Status     int       `json:"status"`
	By         string    `json:"by,omitzero"`         // Name of the token. Omitted if authentication was disabled.
	Streams    []string  `json:"streams"`             // Up to 10 streams of the append.
	Types      []string  `json:"types"`               // Up to 10 event types of the append.
	Events     int       `json:"events"`              // Number of events in the append.
	Projection string    `json:"projection,omitzero"` // Projection that rejected the append, if any.
	Message    string    `json:"message,omitzero"`    // Identifies the condition, guard or schema that failed.
	Node       string    `json:"node,omitzero"`       // ID of the rejecting node, if all nodes were queried.
}

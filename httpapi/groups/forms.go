package groups

import (
	"cairn/client/api"
	"cairn/httpapi/form"
)

// This file declares the OpenAPI schemas of this package's routes. They are only documentation; see package form.

//api:inline
type ResumeWorkJson struct {
}

//api:inline
type PauseGroupJson struct {
}

//api:inline
type ResumeGroupJson struct {
}

//api:inline
type GroupDefinitionMatch struct {
	Streams      []form.StreamName `json:"streams,omitzero"` // Matches events in any of these streams.
	StreamPrefix string            `json:"stream_prefix,omitzero"`
	Category     string            `json:"category,omitzero"` // The part of a stream name before the first `-`.
	Types        []string          `json:"types,omitzero"`    // Matches events of any of these types.
	Tags         []string          `json:"tags,omitzero"`     // Matches events that have all of these tags.
	// Matches streams by any of these names or patterns, such as `order-*`, with the syntax of token permissions.
	// Requires cluster version 7.
	Within []string `json:"within,omitzero"`
}

//api:inline anyOf
type GroupDefinitionStart struct {
	Kind1 string
	Kind2 uint64
}

// Defines which events a consumer group delivers to workers, and how. `key` cannot be changed. Changing `match`
// requires cluster version 5.
type GroupDefinition struct {
	api.GroupDefinition
	Name form.ProjectionName `json:"name,omitzero"`
}

//api:inline anyOf
type GroupSeekPosition struct {
	Kind1 uint64
	Kind2 string
}

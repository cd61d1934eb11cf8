package openapi

import (
	"cairn/client/api"
	"cairn/httpapi/apischema"
)

// This file declares the schemas of package groups that no handler uses; see package apischema.

//api:inline
type EmptyJson struct {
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
	Name apischema.ProjectionName `json:"name,omitzero"`
}

//api:inline anyOf
type GroupSeekPosition struct {
	Kind1 uint64
	Kind2 string
}

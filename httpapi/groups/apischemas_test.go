package groups

import (
	"cairn/client/api"
	"cairn/httpapi/apischema"
)

// This file declares the OpenAPI schemas that only the generator of openapi.json reads; see package form.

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

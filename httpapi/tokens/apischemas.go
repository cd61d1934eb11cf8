package tokens

import "cairn/client/api"

// This file declares the OpenAPI schemas that this package's handlers also use; see package apischema.

//api:inline
type ListTokensJson struct {
	Tokens []api.Token `json:"tokens"`
	Next   string      `json:"next,omitzero"` // Path of the next page.
}

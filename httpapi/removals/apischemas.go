package removals

import "cairn/client/api"

// This file declares the OpenAPI schemas of this package's routes. They are only documentation; see package apischema.

//api:inline
type ListErasuresJson struct {
	Erasures []api.Erasure `json:"erasures"`
	Next     string        `json:"next,omitzero"` // Path of the next page.
}

package reads

import "cairn/httpapi/apischema"

// This file declares the OpenAPI schemas that this package's handlers also use; see package apischema.

// ReadLine is one line of `POST /v1/reads`, which requests a page of a stream, a row, or a page of rows.
type ReadLine struct {
	Request *uint64 `json:"request"`      // A request ID that the response echoes.
	Target  string  `json:"target"`       // The URL to read, such as `/v1/streams/cart-7/events?from=3` or `/v1/projections/carts/rows/cart-7`. `follow` and `accept` are not allowed.
	Log     string  `json:"log,omitzero"` // Overrides the `Cairn-Log` header for this read.
}

// A page of streams, ordered by name.
type StreamPage struct {
	Streams []ListedStream `json:"streams"`
	Next    string         `json:"next,omitzero"` // URL of the next page, which reflects the same log position.
}

//api:inline
type ListedStream struct {
	Stream  apischema.StreamName `json:"stream"`
	Version apischema.Version    `json:"version"`
}

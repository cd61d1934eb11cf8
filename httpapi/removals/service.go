// Package removals implements the HTTP routes that remove data: payload erasure, stream deletion and stream expiry.
//
// Package httpapi creates a Service with New and serves its Routes. A Service is safe for concurrent use.
package removals

import (
	"context"

	"cairn/client/api"
	"cairn/httpapi/request"
)

// Eraser removes erased payloads from the files of all nodes.
type Eraser interface {
	// Progress returns this node's progress on the erasures up to position.
	Progress(position uint64) api.ErasureNode
	// Others returns the other nodes' progress on the erasure with the given ID.
	Others(ctx context.Context, id string) []api.ErasureNode
}

// Service handles erasure, deletion and expiry requests.
type Service struct {
	*request.Node
	signer request.Signer
	eraser Eraser
}

// New returns a Service for n.
func New(n *request.Node, signer request.Signer, eraser Eraser) *Service {
	return &Service{n, signer, eraser}
}

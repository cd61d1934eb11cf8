// Package projections implements the HTTP routes for projections (definitions, read model rows and dry runs) and merged
// stream state. It also handles event schemas, because they determine the input of projections.
//
// Package httpapi creates a Service with New and serves its Routes. A Service is safe for concurrent use.
package projections

import (
	"golang.org/x/sync/semaphore"

	"cairn/feature/rows"
	"cairn/httpapi/request"
)

// Service handles projection and schema requests.
type Service struct {
	*request.Node
	Voters   *rows.Voters        // nil if the node is not part of a cluster; set before the first request
	attempts *semaphore.Weighted // limits concurrent dry runs of projection definitions
	definers request.Definers
}

// New returns a Service for n.
func New(n *request.Node) *Service {
	return &Service{Node: n, attempts: semaphore.NewWeighted(maxAttempts)}
}

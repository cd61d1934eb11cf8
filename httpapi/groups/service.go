// Package groups implements the HTTP routes for consumer groups: defining them, leasing events to workers, and settling
// (acknowledging, retrying or parking) those events. Package appends uses it for appends that also acknowledge events.
//
// Package httpapi creates a Service with New and serves its Routes. A Service is safe for concurrent use.
package groups

import (
	"context"
	"time"

	"cairn/feature/work/dispatch"
	"cairn/httpapi/request"
)

// LeaseQueue leases the events of consumer groups to workers.
type LeaseQueue interface {
	// Lease leases events from a group. If none are available, it blocks for up to wait and then returns nil. After an
	// error, events may or may not have been leased; a request with the same ID returns any that were.
	Lease(ctx context.Context, group string, want dispatch.Request, wait time.Duration) (*dispatch.Lease, error)
}

// Service handles consumer group requests.
type Service struct {
	*request.Node
	queue    LeaseQueue
	waits    waits
	definers request.Definers
}

// New returns a Service that leases events from queue.
func New(n *request.Node, queue LeaseQueue) *Service { return &Service{Node: n, queue: queue} }

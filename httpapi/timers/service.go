// Package timers implements the HTTP routes for scheduled appends (timers). To create one, package appends validates
// the append and calls Service.Set, Attach or Replace.
//
// Package httpapi creates a Service with New and serves its Routes. A Service is safe for concurrent use.
package timers

import (
	"cairn/httpapi/groups"
	"cairn/httpapi/request"
)

// Service handles requests for scheduled appends.
type Service struct {
	*request.Node
	groups *groups.Service // timers are available under the same conditions as consumer groups
}

// New returns a Service for n.
func New(n *request.Node, groups *groups.Service) *Service {
	return &Service{n, groups}
}

// Package groups implements the HTTP routes for consumer groups: defining them, leasing events to workers, and settling
// (acknowledging, retrying or parking) those events. Package appends uses it for appends that also acknowledge events.
//
// Package httpapi creates a Service with New and serves its Routes. A Service is safe for concurrent use.
package groups

import (
	"cairn/feature/work"
	"cairn/httpapi/request"
)

// Service handles consumer group requests.
type Service struct {
	*request.Node
	work     *work.Groups
	definers request.Definers
}

// New returns a Service for n.
func New(n *request.Node, w *work.Groups) *Service { return &Service{Node: n, work: w} }

// Package processes implements the HTTP routes for durable workflows (processes), for both workers and operators.
// Package feature/process contains the workflow logic; this package gives it access to the log with the caller's
// permissions. It also wakes workflows that wait for read model rows, and those whose events their consumer group has
// dropped or skipped.
//
// Package httpapi creates a Service with New and serves its Routes. A Service is safe for concurrent use.
package processes

import (
	"sync"

	"cairn/feature/process/nodelog"
	"cairn/httpapi/appends"
	"cairn/httpapi/groups"
	"cairn/httpapi/projections"
	"cairn/httpapi/request"
	"cairn/httpapi/timers"
)

// Service handles durable workflow requests.
type Service struct {
	*request.Node
	groups      *groups.Service
	appends     *appends.Service
	timers      *timers.Service
	projections *projections.Service
	workflows   *nodelog.Workflows
	watching    sync.WaitGroup
}

// New returns a Service and starts the background goroutine that wakes workflows.
func New(n *request.Node, w *nodelog.Workflows, g *groups.Service, a *appends.Service, t *timers.Service, p *projections.Service) *Service {
	s := &Service{Node: n, workflows: w, groups: g, appends: a, timers: t, projections: p}
	s.watching.Go(s.watch)
	return s
}

// Close waits for the background goroutine, which exits once Node.End has been called.
func (s *Service) Close() { s.watching.Wait() }

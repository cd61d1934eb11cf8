// Package processes implements the HTTP routes for durable workflows (processes), for both workers and operators.
// Package feature/process contains the workflow logic; this package gives it access to the log with the caller's
// permissions.
//
// Package httpapi creates a Service with New and serves its Routes. A Service is safe for concurrent use.
package processes

import (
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
}

// New returns a Service for n.
func New(n *request.Node, w *nodelog.Workflows, g *groups.Service, a *appends.Service, t *timers.Service, p *projections.Service) *Service {
	return &Service{Node: n, workflows: w, groups: g, appends: a, timers: t, projections: p}
}

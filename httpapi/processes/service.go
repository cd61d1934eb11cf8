// Package processes implements the HTTP routes for durable workflows (processes), for both workers and operators.
// Package feature/process contains the workflow logic; this package gives it access to the log with the caller's
// permissions. It also wakes workflows that wait for read model rows, and those whose events their consumer group has
// dropped or skipped.
//
// Package httpapi creates a Service with New and serves its Routes. A Service is safe for concurrent use.
package processes

import (
	"sync"

	"cairn/feature/process"
	"cairn/fsm/group"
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

	caches   caches
	rows     checkedRows
	watching sync.WaitGroup
}

// New returns a Service and starts the background goroutine that wakes workflows.
func New(n *request.Node, g *groups.Service, a *appends.Service, t *timers.Service, p *projections.Service) *Service {
	s := &Service{Node: n, groups: g, appends: a, timers: t, projections: p}
	s.watching.Go(s.watch)
	return s
}

// Close waits for the background goroutine, which exits once Node.End has been called.
func (s *Service) Close() { s.watching.Wait() }

// processesOf returns the workflow that consumer group g drives, or nil if g is nil or an ordinary group.
func (s *Service) processesOf(g *group.Group) *process.Group {
	if g == nil {
		return nil
	}
	all := process.GroupOf(g.Name, g.Key, g.Match.Types)
	if all != nil {
		all.Within, all.Names = g.Match.Within, s.Reads.Catalog().Types().Names
		all.IgnoredStart = func(position uint64) {
			s.Logger.Warn("workflow start ignored because its tag was already used", "group", g.Name, "position", position)
		}
	}
	return all
}

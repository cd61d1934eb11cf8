// Package timers answers requests about appends that wait for their time. Package appends checks such an append, and then calls
// Set.
//
// New returns its Service, and Routes says what it answers. Any number of goroutines may use it.
package timers

import (
	"cairn/httpapi/groups"
	"cairn/httpapi/request"
)

// Service answers requests about timers.
type Service struct {
	*request.Node
	groups *groups.Service // timers are in force when groups are
}

// New returns what answers requests about timers.
func New(n *request.Node, groups *groups.Service) *Service {
	return &Service{n, groups}
}

package httpapi

import (
	"cairn/httpapi/groups"
	"cairn/httpapi/request"
)

// timersService answers requests about timers.
type timersService struct {
	*request.Node
	groups *groups.Service // timers are in force when groups are
}

// newTimers returns what answers requests about timers.
func newTimers(n *request.Node, groups *groups.Service) *timersService {
	return &timersService{n, groups}
}

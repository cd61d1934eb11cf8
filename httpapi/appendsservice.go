package httpapi

import (
	"context"

	"cairn/event"
	"cairn/httpapi/groups"
	"cairn/httpapi/proofs"
	"cairn/httpapi/request"
)

// Refused is told of each append that was refused. o is zero if the cluster has not decided it.
type Refused func(ctx context.Context, a *event.Append, o *event.Outcome, p *request.Problem)

// appendsService answers appends.
type appendsService struct {
	*request.Node
	groups  *groups.Service // whose events an append may settle
	timers  *timersService  // keeps appends that wait for their time
	proofs  *proofs.Service // makes the receipts of events
	refused Refused
}

// newAppends returns what answers appends.
func newAppends(n *request.Node, groups *groups.Service, timers *timersService, proofs *proofs.Service, refused Refused) *appendsService {
	return &appendsService{Node: n, groups: groups, timers: timers, proofs: proofs, refused: refused}
}

// Package appends answers appends, one in a request or many. Nothing was written if the response has a 4xx status or 503. Other
// resources call Append and SetTimer to append in the name of their caller.
//
// New returns its Service, and Routes says what it answers. Any number of goroutines may use it.
//
// # Where to find what
//
//	append*.go, trace.go        one append: its conditions, the caller's rights, and its time
//	lines*.go                   many appends, a line for each
//	decode.go, cloudevent*.go   the events in a body, as JSON and as CloudEvents
package appends

import (
	"context"

	"cairn/event"
	"cairn/httpapi/groups"
	"cairn/httpapi/proofs"
	"cairn/httpapi/request"
	"cairn/httpapi/timers"
)

// Refused is told of each append that was refused. o is zero if the cluster has not decided it.
type Refused func(ctx context.Context, a *event.Append, o *event.Outcome, p *request.Problem)

// Service answers appends.
type Service struct {
	*request.Node
	groups  *groups.Service // whose events an append may settle
	timers  *timers.Service // keeps appends that wait for their time
	proofs  *proofs.Service // makes the receipts of events
	refused Refused
}

// New returns what answers appends.
func New(n *request.Node, groups *groups.Service, timers *timers.Service, proofs *proofs.Service, refused Refused) *Service {
	return &Service{Node: n, groups: groups, timers: timers, proofs: proofs, refused: refused}
}

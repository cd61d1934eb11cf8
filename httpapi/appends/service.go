// Package appends implements the HTTP routes that append events, with one append per request or one per NDJSON line. A
// 4xx or 503 response guarantees that nothing was written. Other handlers call Append and SetTimer to append on behalf
// of their caller.
//
// Package httpapi creates a Service with New and serves its Routes. A Service is safe for concurrent use.
//
// # Layout
//
//	append.go, later.go                  immediate and scheduled appends
//	conditions.go, rights.go, trace.go   append conditions, permissions and trace context
//	lines*.go                            pipelined NDJSON appends
//	decode.go, cloudevent*.go            decoding of JSON events and CloudEvents
package appends

import (
	"context"

	"cairn/event"
	"cairn/httpapi/groups"
	"cairn/httpapi/proofs"
	"cairn/httpapi/request"
	"cairn/httpapi/timers"
)

// Refused is called for each rejected append. o is the zero Outcome if the append failed without an outcome from the
// cluster.
type Refused func(ctx context.Context, a *event.Append, o *event.Outcome, p *request.Problem)

// Service handles append requests.
type Service struct {
	*request.Node
	groups  *groups.Service // for appends that acknowledge consumer group deliveries
	timers  *timers.Service // creates scheduled appends
	proofs  *proofs.Service // creates receipts (inclusion proofs) for appended events
	refused Refused
}

// New returns a Service for n. It calls refused for each rejected append.
func New(n *request.Node, groups *groups.Service, timers *timers.Service, proofs *proofs.Service, refused Refused) *Service {
	return &Service{Node: n, groups: groups, timers: timers, proofs: proofs, refused: refused}
}

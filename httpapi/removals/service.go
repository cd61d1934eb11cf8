// Package removals implements the HTTP routes that remove data: payload erasure, stream deletion and stream expiry.
//
// Package httpapi creates a Service with New and serves its Routes. A Service is safe for concurrent use.
package removals

import (
	"context"

	"cairn/client/api"
	"cairn/feature/removal"
	"cairn/httpapi/request"
)

// Processes ends workflows.
type Processes interface {
	// End ends a workflow with the permissions of x's caller, and returns once this node has applied the change. ended
	// is false if the workflow does not exist or a command with another ID has ended it.
	End(ctx context.Context, x *request.Exchange, name string, c *api.ProcessCommand) (ended bool, err error)
}

// Service handles erasure, deletion and expiry requests.
type Service struct {
	*request.Node
	remover   *removal.Remover
	processes Processes
}

// New returns a Service for n.
func New(n *request.Node, signer request.Signer, eraser removal.ProgressReporter, processes Processes) *Service {
	return &Service{Node: n, processes: processes, remover: &removal.Remover{
		Requests: n, Reads: n.Reads, Planner: removal.NewPlanner(n.Reads, n.Rows), Eraser: eraser,
		Propose: n.Cluster.Propose, CallPosition: n.CallPosition, Attest: signer.Attest, Now: n.Now, LogTime: n.LogTime, Logger: n.Logger,
	}}
}

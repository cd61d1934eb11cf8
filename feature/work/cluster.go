package work

import (
	"context"

	"cairn/event"
	"cairn/feature/work/dispatch"
)

// Cluster is the subset of *cluster.Node that Dispatcher, LeaseQueue and Scheduler use.
type Cluster interface {
	dispatch.Leader
	// ProposeAll proposes appends in order and returns their outcomes.
	ProposeAll(ctx context.Context, appends []*event.Append, link event.CommandKind) ([]event.Outcome, error)
	// Leader returns the leader known to this node, or "" if there is none.
	Leader() (id, httpURL string)
	// Ready returns nil if this node is up to date.
	Ready() error
	// Clock returns the time according to a majority of voters, in Unix nanoseconds, or 0 if it is not known yet.
	Clock() int64
	// AskServer sends the named RPC to another server and returns the response.
	AskServer(ctx context.Context, id, name string, body []byte) ([]byte, error)
}

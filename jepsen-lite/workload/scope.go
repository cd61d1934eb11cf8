package workload

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"time"

	"cairn/client"
	"cairn/event"
	"cairn/jepsen-lite/history"
)

// Scope confines workloads to their own namespace, so that they can run on a cluster with real data. A nil Scope is
// valid and imposes no restriction.
type Scope struct {
	Category string // stream category; also prefixes event types, to avoid other applications' schemas, projections and groups
	Run      string // makes this run's streams, tags and IDs unique
	After    uint64 // position of the log before the run

	Client    client.Config     // supplies the CA or the transports of the workloads' clients
	Transport http.RoundTripper // used by subscribers
}

// Scoped returns the workloads that support a Scope. The others change definitions, erase or delete data, or read the
// whole log.
func Scoped() []string { return []string{"append", "unique", "retry", "readback", follow} }

func (s *Scope) allows(names []string) error {
	for _, name := range names {
		if s != nil && !slices.Contains(Scoped(), name) {
			return fmt.Errorf("the workload %s requires a cluster without other data", name)
		}
	}
	return nil
}

// Prefix returns the prefix of the run's stream names, tags and IDs.
func (s *Scope) Prefix() string {
	if s == nil {
		return ""
	}
	return s.Category + "-" + s.Run + "-"
}

func (s *Scope) typeName(name string) string {
	if s == nil {
		return name
	}
	return s.Category + "." + name
}

// Filter selects the events of the run. It includes the category, because nodes index categories.
func (s *Scope) Filter() event.Filter {
	if s == nil {
		return event.Filter{}
	}
	return event.Filter{Category: s.Category, StreamPrefix: s.Prefix()}
}

// steadyAppends is the number of appends per stream in Steady. They are sequential, so checking their order is cheap.
const steadyAppends = 2000

// Steady appends events sequentially with a client that retries and fails over, so its latencies are those of a real
// application. It returns when ctx is done and the append in flight has finished.
func (r *Run) Steady(ctx context.Context, c *client.Client, pause time.Duration, ended func(history.Op)) {
	r.newActor(0, "steady", &group{}).Run(ctx, pause, func(a *Actor, operation context.Context) {
		operation, cancel := context.WithCancel(operation)
		defer cancel()
		defer context.AfterFunc(ctx, func() { time.AfterFunc(AttemptTimeout, cancel) })()
		e := a.Event(a.Name("steady-%d", a.made/steadyAppends), "Noted", 0, ballast)
		_, op := a.AppendWith(operation, c, history.AnyNode, event.Append{Events: []event.Event{e}})
		ended(op)
	})
}

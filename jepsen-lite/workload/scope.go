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

// Scope keeps workloads to names of their own, so that they can run in a cluster with real data. All methods work on nil, which is no limit.
type Scope struct {
	Category string // of all streams. Types begin with it, too, so that they meet no schema, projection or group of other programs
	Run      string // tells this run's streams, tags and ids from those of others
	After    uint64 // position of the log before the run

	CA        []byte            // as in client.Config
	Transport http.RoundTripper // of the followers
}

// Scoped returns the workloads that can keep to a scope. The others define, erase or delete things, or read everything.
func Scoped() []string { return []string{"append", "unique", "retry", "readback", follow} }

func (s *Scope) allows(names []string) error {
	for _, name := range names {
		if s != nil && !slices.Contains(Scoped(), name) {
			return fmt.Errorf("the workload %s can't run beside other data", name)
		}
	}
	return nil
}

// Prefix returns how the names of streams, tags and ids begin.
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

// Filter selects the events of the run. It has the category, because nodes have an index of that.
func (s *Scope) Filter() event.Filter {
	if s == nil {
		return event.Filter{}
	}
	return event.Filter{Category: s.Category, StreamPrefix: s.Prefix()}
}

// steadyAppends is how many appends a stream of Steady gets. They are one after the other, so their order needs no search.
const steadyAppends = 2000

// Steady appends one event after the other with an ordinary client, which tries again and finds other nodes. So its operations
// take as long as those of real programs. It returns when ctx is done, and the append under way has ended.
func (r *Run) Steady(ctx context.Context, c *client.Client, pause time.Duration, ended func(history.Op)) {
	r.newActor(0, "steady", &group{}).run(ctx, pause, func(a *actor, operation context.Context) {
		operation, cancel := context.WithCancel(operation)
		defer cancel()
		defer context.AfterFunc(ctx, func() { time.AfterFunc(attempt, cancel) })()
		e := a.event(a.name("steady-%d", a.made/steadyAppends), "Noted", 0, ballast)
		_, op := a.appendWith(operation, c, "any node", event.Append{Events: []event.Event{e}})
		ended(op)
	})
}

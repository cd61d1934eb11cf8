package removals

import (
	"context"
	"fmt"
	"slices"

	"cairn/client/api"
	"cairn/event"
	"cairn/feature/process"
	"cairn/feature/removal"
	"cairn/feature/work"
	"cairn/fsm/access"
	"cairn/httpapi/request"
)

const (
	// namedProcesses is the maximum number of affected workflows that a dry run lists.
	namedProcesses = 20
	// wokenAtOnce is the maximum number of workflow wake-up events in one append.
	wokenAtOnce = 1_000
)

// named converts the workflows affected by a removal for a dry-run response. It returns nil if there are none.
func named(all []removal.NeedingProcess) *api.NeedingProcesses {
	if len(all) == 0 {
		return nil
	}
	needing := &api.NeedingProcesses{Count: len(all)}
	for _, p := range all[:min(len(all), namedProcesses)] {
		needing.First = append(needing.First, api.NeedingProcess{Name: p.Name, Process: p.Tag, Events: p.Events, Timer: p.Timer})
	}
	return needing
}

// wake wakes the workflows whose events were just removed. A workflow that cannot continue without them is then parked,
// which makes it visible to operators; otherwise it might sleep forever. Failures are only logged, because the removal
// has already committed.
func (s *Service) wake(ctx context.Context, all []removal.NeedingProcess) {
	var events []event.Event
	for _, p := range all {
		if p.Events {
			events = append(events, event.Event{Stream: p.Name, Type: p.Name + "." + process.TypeWoken, Data: []byte("null"), Tags: []string{p.Tag}})
		}
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), request.RemovalTimeout) // continue even if the client has disconnected
	defer cancel()
	for part := range slices.Chunk(events, wokenAtOnce) {
		o, err := s.Cluster.Propose(ctx, &event.Append{Events: part, ByNumber: access.Of(ctx).Number})
		if err == nil && o.Code != event.Accepted {
			reason, _ := work.FinalRefusal(&o)
			err = fmt.Errorf("the append was refused: %s", reason)
		}
		if err != nil {
			s.Logger.Warn("processes that lack removed events were not woken", "processes", len(part), "error", err)
		}
	}
}

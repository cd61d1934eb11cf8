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
	// namedProcesses is how many processes a dry run names.
	namedProcesses = 20
	// wokenAtOnce is how many processes one append wakes.
	wokenAtOnce = 1_000
)

// named returns the processes as a dry run has them, nil = there is none.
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

// wake wakes the processes whose events were just removed. Those that can't go on without them are then parked, where people see
// them. Otherwise they would sleep on, and perhaps for ever. The removal is done, so a failure is only logged.
func (s *Service) wake(ctx context.Context, all []removal.NeedingProcess) {
	var events []event.Event
	for _, p := range all {
		if p.Events {
			events = append(events, event.Event{Stream: p.Name, Type: p.Name + "." + process.TypeWoken, Data: []byte("null"), Tags: []string{p.Tag}})
		}
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), request.RemovalTimeout) // the caller may have gone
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

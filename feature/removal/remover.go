package removal

import (
	"context"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"cairn/client/api"
	"cairn/event"
	"cairn/feature/process"
	"cairn/feature/task"
	"cairn/feature/work"
	"cairn/fsm"
	"cairn/fsm/access"
)

// Progress reports the removal of erased payloads from the files of all nodes.
type Progress interface {
	// Progress returns this node's progress on the erasures up to position.
	Progress(position uint64) api.ErasureNode
	// Others returns the other nodes' progress on the erasure with the given ID.
	Others(ctx context.Context, id string) []api.ErasureNode
}

// Remover plans, commits and reports the removals that clients request. It does not check permissions. It is safe for
// concurrent use.
type Remover struct {
	task.Requests
	Reads        fsm.Reader
	Planner      *Planner
	Eraser       Progress
	Propose      func(context.Context, *event.Append) (event.Outcome, error)
	Attest       func(text string) (string, error) // adds this node's signature
	Now, LogTime func() int64                      // the cluster's clock, and the timestamp that a new event would get
	Logger       *slog.Logger
}

const (
	// namedProcesses is the maximum number of affected workflows that a dry run lists.
	namedProcesses = 20
	// wokenAtOnce is the maximum number of workflow wake-up events in one append.
	wokenAtOnce = 1_000
	// wakeTimeout limits all wake-ups after one removal.
	wakeTimeout = 100 * time.Second
)

// named converts the workflows affected by a removal for a dry-run response. It returns nil if there are none.
func named(all []NeedingProcess) *api.NeedingProcesses {
	if len(all) == 0 {
		return nil
	}
	needing := &api.NeedingProcesses{Count: len(all)}
	for _, p := range all[:min(len(all), namedProcesses)] {
		needing.First = append(needing.First, api.NeedingProcess{Name: p.Name, Process: p.Tag, Events: p.Events, Timer: p.Timer})
	}
	return needing
}

// namedStarted summarizes workflows for a response.
func namedStarted(all []StartedProcess) *api.StartedProcesses {
	started := &api.StartedProcesses{Count: len(all)}
	for _, p := range all[:min(len(all), namedProcesses)] {
		started.First = append(started.First, api.StartedProcess{Name: p.Group.Name, Process: p.Tag})
	}
	return started
}

// wake wakes the workflows whose events were just removed. A workflow that cannot continue without them is then parked,
// which makes it visible to operators; otherwise it might sleep forever. Failures are only logged, because the removal
// has already committed.
func (s *Remover) wake(ctx context.Context, all []NeedingProcess) {
	var events []event.Event
	for _, p := range all {
		if p.Events {
			events = append(events, event.Event{
				Stream: p.Name,
				Type:   p.Name + "." + process.TypeWoken,
				Data:   []byte("null"),
				Tags:   []string{p.Tag},
			})
		}
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), wakeTimeout) // continue even if the client has disconnected
	defer cancel()
	for part := range slices.Chunk(events, wokenAtOnce) {
		o, err := s.Propose(ctx, &event.Append{Events: part, ByNumber: access.Of(ctx).Number})
		if err == nil && o.Code != event.Accepted {
			reason, _ := work.FinalRefusal(&o)
			err = fmt.Errorf("the append was refused: %s", reason)
		}
		if err != nil {
			s.Logger.Warn("workflows that lack removed events were not woken", "processes", len(part), "error", err)
		}
	}
}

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

// ProgressReporter reports how far the nodes have wiped erased payloads from their files. *Eraser implements it.
type ProgressReporter interface {
	// LocalProgress returns this node's progress on the erasures up to position.
	LocalProgress(position uint64) api.ErasureNode
	// PeerProgress returns the other nodes' progress on the erasure with the given ID.
	PeerProgress(ctx context.Context, id string) []api.ErasureNode
}

// Remover plans, commits and reports the removals that clients request. It does not check permissions. It is safe for
// concurrent use.
type Remover struct {
	task.Requests // provides AwaitCurrent, a linearizable read barrier, and Change and Commit, which append system events
	Reads         fsm.Reader
	Planner       *Planner
	Eraser        ProgressReporter
	Propose       func(context.Context, *event.Append) (event.Outcome, error)
	// CallPosition returns the position at which the log has recorded the request's idempotency key, or 0. That is the
	// removal's first command, or the record of an attempt that removed nothing.
	CallPosition func(context.Context) (uint64, error)
	Attest       func(text string) (string, error) // adds this node's signature
	Now, LogTime func() int64                      // the cluster's clock, and the timestamp that a new event would get
	Logger       *slog.Logger
}

const (
	// maxListedWorkflows is the maximum number of affected workflows that a dry run lists.
	maxListedWorkflows = 20
	// maxWakeupsPerAppend is the maximum number of workflow wake-up events in one append.
	maxWakeupsPerAppend = 1_000
	// wakeTimeout limits all wake-ups after one removal.
	wakeTimeout = 100 * time.Second
)

// summarizeDependents counts the workflows that depend on removed data, and lists the first ones for a response. It returns
// nil if there are none.
func summarizeDependents(workflows []DependentWorkflow) *api.NeedingProcesses {
	if len(workflows) == 0 {
		return nil
	}
	summary := &api.NeedingProcesses{Count: len(workflows)}
	for _, p := range workflows[:min(len(workflows), maxListedWorkflows)] {
		summary.First = append(summary.First, api.NeedingProcess{Name: p.Name, Process: p.Tag, Events: p.NeedsEvents, Timer: p.NeedsTimer})
	}
	return summary
}

// summarizeStarted counts the workflows that erased events have started, and lists the first ones for a response.
func summarizeStarted(workflows []StartedWorkflow) *api.StartedProcesses {
	summary := &api.StartedProcesses{Count: len(workflows)}
	for _, p := range workflows[:min(len(workflows), maxListedWorkflows)] {
		summary.First = append(summary.First, api.StartedProcess{Name: p.Definition.Name, Process: p.Tag})
	}
	return summary
}

// wakeWorkflows appends a wake-up event for each workflow whose events were just removed. A workflow that cannot continue
// without them is then parked (dead-lettered), which makes it visible to operators. It might otherwise sleep forever.
// Failures are only logged, because the removal has already committed.
func (remover *Remover) wakeWorkflows(ctx context.Context, workflows []DependentWorkflow) {
	var events []event.Event
	for _, workflow := range workflows {
		if workflow.NeedsEvents {
			events = append(events, event.Event{
				Stream: workflow.Name,
				Type:   workflow.Name + "." + process.TypeWoken,
				Data:   []byte("null"),
				Tags:   []string{workflow.Tag},
			})
		}
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), wakeTimeout) // continue even if the client has disconnected
	defer cancel()
	for batch := range slices.Chunk(events, maxWakeupsPerAppend) {
		outcome, err := remover.Propose(ctx, &event.Append{Events: batch, ByNumber: access.Of(ctx).Number})
		if err == nil && outcome.Code != event.Accepted {
			reason, _ := work.FinalRefusal(&outcome)
			err = fmt.Errorf("the append was refused: %s", reason)
		}
		if err != nil {
			remover.Logger.Warn("workflows that lack removed events were not woken", "processes", len(batch), "error", err)
		}
	}
}

package attention

import (
	"context"
	"time"

	"cairn/client/api"
	"cairn/event"
	"cairn/feature/process"
	"cairn/feature/removal"
	"cairn/fsm"
)

const (
	failureAge     = 24 * time.Hour // how long a failed workflow is listed
	maxEndings     = 10_000         // how many finished workflows of a group are examined, because outcomes are not indexed
	failureStreams = 3              // how many streams an entry names
)

// addFailedWorkflows adds an entry for each consumer group whose workflows have failed recently and have not been rerun.
func (s *Scanner) addFailedWorkflows(ctx context.Context, a *api.Attention) error {
	for _, g := range s.Reads.Groups().All() {
		workflows := removal.WorkflowOf(s.Reads, g)
		if workflows == nil {
			continue
		}
		entry := api.AttentionEntry{Kind: api.AttentionFailed, Group: g.Name}
		if err := s.InTurn(ctx, func() error { return s.countFailures(ctx, workflows, &entry) }); err != nil {
			return err
		}
		if entry.Events > 0 {
			a.Entries = append(a.Entries, entry)
		}
	}
	return nil
}

// countFailures adds the recent failures of workflows to entry.
func (s *Scanner) countFailures(ctx context.Context, workflows *process.Group, entry *api.AttentionEntry) error {
	v := s.Reads.View(0)
	defer v.Close()
	needs := removal.WorkflowNeeds(v)
	recent := event.Filter{Query: workflows.Endings(api.ProcessFailed), FromTime: s.Groups.LogTime() - int64(failureAge)}
	examined := 0
	return v.Each(ctx, fsm.Selection{Filter: recent, Backward: true}, func(e *event.Event) (bool, error) {
		examined++
		finished, err := needs.Finished(ctx, workflows, e)
		if finished == nil || finished.Outcome != api.ProcessFailed || finished.Rerun {
			return examined < maxEndings, err
		}
		if entry.Events == 0 {
			entry.Reason = finished.Reason
			entry.Last = finished.Time
		}
		entry.Events++
		entry.First = finished.Time
		if len(entry.Streams) < failureStreams {
			entry.Streams = append(entry.Streams, finished.Stream)
		}
		return examined < maxEndings, nil
	})
}

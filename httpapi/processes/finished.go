package processes

import (
	"context"
	"errors"
	"math"
	"net/http"
	"strconv"

	"cairn/client/api"
	"cairn/event"
	"cairn/feature/process"
	"cairn/feature/removal"
	"cairn/fsm"
	"cairn/httpapi/request"
)

// maxExamined bounds the events that one page of finished workflows examines, because outcomes are not indexed.
const maxExamined = 20_000

// listFinished handles GET /v1/processes/{name}/finished.
func (s *Service) listFinished(x *request.Exchange, name string) error {
	p := x.Params()
	outcome := ""
	if p.Has("outcome") {
		outcome = p.Choice("outcome", api.ProcessCompleted, api.ProcessFailed, api.ProcessCancelled, api.ProcessTerminated, api.ProcessErased, api.ProcessIgnored)
	}
	limit := int(p.Number("limit", 100, 1, 1000))
	selection := fsm.Selection{
		Filter:   event.Filter{FromTime: p.Moment("from_time"), ToTime: p.Moment("to_time")},
		Before:   p.Number("after", 0, 1, math.MaxInt64), // the list is newest first, so later pages have lower positions
		Backward: true,
	}

	if _, err := x.AwaitRead(p); err != nil {
		return err
	}
	ctx := x.Within(request.MaxTimeout)
	_, workflows, err := s.open(ctx, x, name)
	if err != nil {
		return err
	}
	selection.Filter.Query = workflows.Endings(outcome)
	v := s.Reads.View(0)
	x.SetPosition(v.Position())
	var page api.FinishedProcesses
	needs := removal.WorkflowNeeds(v)
	examined := 0
	size := 0
	err = v.Each(ctx, selection, func(e *event.Event) (bool, error) {
		finished, err := needs.Finished(ctx, workflows, e)
		listed := finished != nil && (outcome == "" || finished.Outcome == outcome) && x.Caller.MayRead(finished.Stream)
		full := len(page.Finished) == limit || size > request.PageBytes
		examined++
		if examined > maxExamined || listed && full {
			page.Next = x.NextAfter(strconv.FormatUint(e.Position+1, 10))
		} else if listed {
			page.Finished = append(page.Finished, *finished)
			size += len(finished.Reason)
		}
		return page.Next == "", err
	})
	v.Close()
	if err != nil {
		return err
	}
	return x.AnswerJSON(http.StatusOK, &page)
}

// countOutcomes makes workflows count the ends that this request stores.
func (s *Service) countOutcomes(workflows *process.Group) {
	workflows.Ended = func(outcome string) { s.Metrics.Workflows.WithLabelValues(workflows.Name, outcome).Inc() }
}

// initOutcomes creates the series of a workflow definition, so that monitoring sees its first failure as an increase.
func (s *Service) initOutcomes(name string) {
	for _, outcome := range [...]string{api.ProcessCompleted, api.ProcessFailed, api.ProcessCancelled, api.ProcessTerminated} {
		s.Metrics.Workflows.WithLabelValues(name, outcome)
	}
}

// recordIgnored records that the start event at position started nothing. The workflow does not depend on the record, so
// a rejected append is not an error.
func (l *nodeLog) recordIgnored(ctx context.Context, workflows *process.Group, position uint64) error {
	start, _, err := l.Event(ctx, position)
	if err != nil || start == nil {
		return err
	}
	v := l.Reads.View(0)
	withDeleted := l.Reads.View(v.Position()).WithDeleted()
	record, err := removal.WorkflowNeeds(v).Ignored(ctx, workflows, start, removal.WorkflowNeeds(withDeleted))
	withDeleted.Close()
	v.Close()
	if record == nil {
		return err
	}
	l.workflows.Logger.Warn("workflow start ignored because its tag was already used", "group", workflows.Name, "position", position)
	_, err = l.Append(ctx, &event.Append{Events: []event.Event{*record}}, process.TimerChanges{})
	if errors.As(err, new(*process.Refusal)) {
		return nil
	}
	return err
}

package processes

import (
	"context"

	"cairn/event"
	"cairn/feature/process"
	"cairn/fsm"
)

// Event omits an event whose workflow has since been ended and deleted, if the event or the workflow is also erased, as after
// offboarding. A worker may still be running that workflow's first step. Its report would otherwise find no history, start the
// workflow again, and store the step's result after the erasure.
func (l *nodeLog) Event(ctx context.Context, position uint64) (e *event.Event, deleted bool, err error) {
	e, deleted, err = l.Log.Event(ctx, position)
	if err != nil || e == nil {
		return e, deleted, err
	}
	workflow := l.workflows.Of(l.Group)
	if workflow == nil || len(workflow.Tags(e)) != 1 {
		return e, deleted, nil
	}

	v := l.Reads.View(0).WithDeleted()
	defer v.Close()
	isGone := false
	history := fsm.Selection{Filter: event.Filter{Stream: workflow.Stream(workflow.Tags(e)[0])}, Backward: true}
	err = v.Each(ctx, history, func(last *event.Event) (bool, error) {
		endedSince := last.Type == workflow.Own(process.TypeEnded) && last.Position > position
		isErased := e.Erased || v.Erasures.Erased(last.Position)
		isGone = endedSince && isErased && v.Deletions.Deleted(last.Position)
		return false, nil
	})
	if err != nil || isGone {
		return nil, false, err
	}
	return e, deleted, nil
}

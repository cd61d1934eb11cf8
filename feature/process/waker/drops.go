package waker

import (
	"context"
	"fmt"

	"cairn/event"
	"cairn/feature/process"
	"cairn/feature/process/nodelog"
	"cairn/feature/removal"
	"cairn/fsm"
	"cairn/fsm/group"
)

// dropsBack is how many log positions a starting node scans back for dropped workflow events.
const dropsBack = 100_000

// dropWatch wakes workflows whose parked events an operator has dropped, since nothing else would run them again. If
// the cause persists, they are parked again. It also records in the log when an event is parked because its leases
// expired, since the group forgets that once the event is retried or dropped.
type dropWatch struct {
	*waker
	log     string
	through uint64 // last log position scanned
}

// look appends the wake-up events that are due. After an error, the next call scans the same positions again.
func (w *dropWatch) look(ctx context.Context) error {
	wakes, through, err := w.find(ctx)
	if err != nil {
		return err
	}
	for _, wake := range wakes {
		if err := w.wakeAsOperator(ctx, wake); err != nil {
			return err
		}
	}
	w.through = through
	return nil
}

// find scans for new drops and expired leases. It returns the wake-up events to append and the last position scanned.
func (w *dropWatch) find(ctx context.Context) (wakes []event.Event, through uint64, err error) {
	view := w.Reads.View(0)
	defer view.Close()
	through = view.Position()
	if view.LogID() != w.log {
		w.log = view.LogID()
		w.through = through - min(through, dropsBack)
	}

	needs := removal.WorkflowNeeds(view)
	for _, consumers := range w.Reads.Groups().All() {
		workflow := w.Of(consumers)
		if workflow == nil || through == w.through {
			continue
		}
		groupEvents := fsm.Selection{Filter: event.Filter{Stream: event.StreamGroupPrefix + workflow.Name}, After: w.through}
		err := view.Each(ctx, groupEvents, func(e *event.Event) (bool, error) {
			for i, dropped := range nodelog.ResultsOf(e, event.ResultDrop) {
				lives, err := needs.Lives(ctx, workflow, dropped.Key)
				if err != nil {
					return false, err
				}
				if lives {
					wakes = append(wakes, workflow.Woken(dropped.Key, fmt.Sprintf("dropped/%d/%d", e.Position, i)))
				}
			}
			lost, err := lostAt(view.State(), consumers, workflow, e)
			wakes = append(wakes, lost...)
			return true, err
		})
		if err != nil {
			return nil, 0, err
		}
	}
	return wakes, through, nil
}

// lostAt returns an event for each workflow whose lease expiry is recorded in e, an event in the consumer group's
// system stream.
func lostAt(records group.Source, consumers *group.Group, workflow *process.Group, e *event.Event) (lost []event.Event, err error) {
	// The returned events are delivered to the workflow's workers. With OnFailureHold, they wait behind the parked event. Otherwise
	// each would be delivered at once, could crash another worker, and would then cause a further such event, without end.
	if consumers.OnFailure != group.OnFailureHold {
		return nil, nil
	}
	for i, expired := range nodelog.ResultsOf(e, event.ResultExpired) {
		row, err := group.RowOf(records, consumers, group.ID{Key: expired.Key})
		if err != nil {
			return nil, err
		}
		if row != nil { // without a delivery record for the key, the event is no longer parked
			lost = append(lost, workflow.NoteOfLoss(expired.Key, fmt.Sprintf("%d/%d", e.Position, i)))
		}
	}
	return lost, nil
}

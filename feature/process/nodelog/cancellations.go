package nodelog

import (
	"context"
	"slices"
	"strings"

	"cairn/event"
	"cairn/feature/process"
	"cairn/feature/removal"
	"cairn/fsm"
	"cairn/fsm/group"
)

// EachCancelled visits the workflows that may have a pending cancellation and whose tags sort after the given one, in
// tag order. It scans the consumer group's backlog once per batch of workflows, and holds no view while visit runs.
func (l *Log) EachCancelled(ctx context.Context, workflow *process.Group, after string, batch int, visit func(tag string, b process.Backlog) error) error {
	for {
		tags, err := l.mayBeCancelled(ctx, workflow, after, batch)
		if err != nil {
			return err
		}
		backlogs, err := l.backlogs(ctx, tags...)
		if err != nil {
			return err
		}

		for i, tag := range tags {
			if err := visit(tag, backlogs[i]); err != nil {
				return err
			}
		}
		if len(tags) < batch {
			return nil
		}
		after = tags[batch-1]
	}
}

// mayBeCancelled returns the first limit tags after the given one that have both a cancellation and pending work in the
// consumer group. A cancelled workflow never sleeps, so it is enough to scan the group's backlog instead of the whole log.
func (l *Log) mayBeCancelled(ctx context.Context, workflow *process.Group, after string, limit int) (found []string, err error) {
	v := l.all.Reads.View(0)
	defer v.Close()
	cursor, err := group.Cursor(v.State(), l.Group) // read the cursor before the per-key rows, so that a concurrent delivery is not missed
	if err != nil {
		return nil, err
	}

	// slotFor returns where tag belongs in the sorted result, and whether it would be a new entry within the limit.
	slotFor := func(tag string) (at int, wanted bool) {
		at, known := slices.BinarySearch(found, tag)
		return at, tag > after && at < limit && !known
	}
	search := func(from uint64, tags ...string) error {
		woken := event.Query{Items: []event.QueryItem{{Types: []string{workflow.Own(process.TypeWoken)}, Tags: tags}}}
		return v.Each(ctx, fsm.Selection{Filter: event.Filter{Query: woken}, After: from}, func(e *event.Event) (bool, error) {
			tags := workflow.Tags(e)
			if len(tags) != 1 {
				return true, nil
			}
			at, wanted := slotFor(tags[0])
			if wanted && workflow.IsCancellation(e) {
				found = found[:min(len(found), limit-1)] // a full list drops its last tag
				found = slices.Insert(found, at, strings.Clone(tags[0]))
			}
			return true, nil
		})
	}

	searched := map[string]bool{} // recent tags, because one workflow can have many parked events
	searchBusy := func(id group.ID, _ *group.Row) (bool, error) {
		_, wanted := slotFor(id.Key)
		if !wanted || searched[id.Key] || ctx.Err() != nil {
			return true, ctx.Err()
		}
		if len(searched) == limit {
			clear(searched)
		}
		searched[id.Key] = true
		return true, search(0, id.Key)
	}
	if err := group.EachRow(v.State(), l.Group, searchBusy); err != nil {
		return nil, err
	}
	if err := group.EachParked(v.State(), l.Group, 0, func(p group.Parked) (bool, error) { return searchBusy(p.ID, nil) }); err != nil {
		return nil, err
	}

	hasOldWorkers, err := removal.WorkflowNeeds(v).EarlierWorkers(ctx, workflow)
	if err != nil {
		return nil, err
	}
	if hasOldWorkers { // workers older than 0.4 acknowledge a cancellation and ignore it, so scan the whole log
		cursor = 0
	}
	err = search(cursor)
	return found, err
}

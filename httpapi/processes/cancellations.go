package processes

import (
	"context"
	"maps"
	"net/http"
	"slices"

	"cairn/client/api"
	"cairn/event"
	"cairn/feature/process"
	"cairn/feature/removal"
	"cairn/fsm"
	"cairn/fsm/group"
	"cairn/httpapi/request"
)

// listCancellations handles GET /v1/processes/{name}/cancellations.
func (s *Service) listCancellations(x *request.Exchange, name string) error {
	if _, err := x.AwaitRead(x.Params()); err != nil {
		return err
	}
	ctx := x.Within(request.MaxTimeout)
	log, all, err := s.open(ctx, x, name)
	if err != nil {
		return err
	}
	x.SetPosition(s.Applied())
	tags, err := log.mayBeCancelled(ctx, all)
	if err != nil {
		return err
	}
	list := api.ProcessCancellations{Cancellations: []api.ProcessCancellation{}}
	for _, tag := range slices.Sorted(maps.Keys(tags)) {
		c, err := process.Cancellation(ctx, log, all, tag)
		if err != nil {
			return err
		}
		if c != nil {
			list.Cancellations = append(list.Cancellations, *c)
		}
	}
	return x.AnswerJSON(http.StatusOK, &list)
}

// mayBeCancelled returns the tags of workflow instances that have both a cancellation and pending work in the consumer
// group. A cancelled workflow never sleeps, so it is enough to scan the group's backlog instead of the whole log.
func (l *nodeLog) mayBeCancelled(ctx context.Context, all *process.Group) (map[string]bool, error) {
	v := l.Reads.View(0)
	defer v.Close()
	records := v.State()
	cursor, err := group.Cursor(records, l.group) // read the cursor before the per-key rows, so that a concurrent delivery is not missed
	if err != nil {
		return nil, err
	}
	busy := map[string]bool{}
	err = group.EachRow(records, l.group, func(id group.ID, _ *group.Row) (bool, error) {
		busy[id.Key] = true
		return true, ctx.Err()
	})
	if err != nil {
		return nil, err
	}
	err = group.EachParked(records, l.group, 0, func(p group.Parked) (bool, error) {
		busy[p.ID.Key] = true
		return true, ctx.Err()
	})
	if err != nil {
		return nil, err
	}
	delete(busy, "")

	found := map[string]bool{}
	search := func(after uint64, tags ...string) error {
		woken := event.Query{Items: []event.QueryItem{{Types: []string{all.Own(process.TypeWoken)}, Tags: tags}}}
		return v.Each(ctx, fsm.Selection{Filter: event.Filter{Query: woken}, After: after}, func(e *event.Event) (bool, error) {
			if tags := all.Tags(e); len(tags) == 1 && all.IsCancellation(e) {
				found[tags[0]] = true
			}
			return true, nil
		})
	}
	for tag := range busy {
		if err := search(0, tag); err != nil {
			return nil, err
		}
	}
	earlier, err := removal.NeedsOfProcesses(v).EarlierWorkers(ctx, all)
	if err != nil {
		return nil, err
	}
	if earlier { // workers older than 0.4 acknowledge a cancellation and ignore it, so scan the whole log
		cursor = 0
	}
	return found, search(cursor)
}

package removal

import (
	"context"
	"maps"
	"slices"

	"cairn/event"
	"cairn/feature/process"
	"cairn/fsm"
	"cairn/fsm/fold"
)

// Left lists data that an erasure does not cover but that may concern the same person. Each list has at most leftNames
// entries.
type Left struct {
	// Mixed lists streams that contain selected events and also other data, in events or in scheduled appends.
	Mixed []string
	// Related are streams that have no selected event, but an event with the same correlation id as a selected one.
	Related []string
	// Shared lists the streams in Mixed and Related whose erasure could also erase scheduled appends (timers) about other people.
	Shared []string
	// Tagged lists tags that the selected events share with events that keep their data.
	Tagged []string
	// More is true if the result may be incomplete, because a list is full or the search timed out.
	More bool
}

const leftNames = 20

// FindLeft finds related data that p does not erase, as of the plan's position. It may be called before or after the
// erasure.
func (planner *Planner) FindLeft(ctx context.Context, p *ErasePlan) (Left, error) {
	v := planner.m.View(p.Through).WithDeleted() // deleted payloads may still be on disk
	defer v.Close()
	s := leftSearch{planner: planner, v: v, plan: p}
	left := Left{More: len(p.hits) == planNames || len(p.related) == planNames || len(p.tags) == planNames}
	searches := []struct {
		find func(context.Context) ([]string, error)
		to   *[]string
	}{
		{s.mixed, &left.Mixed},
		{s.related, &left.Related},
		{s.tagged, &left.Tagged},
	}
	for _, search := range searches {
		searchCtx, cancel := context.WithTimeout(ctx, eraseTime)
		names, err := search.find(searchCtx)
		timedOut := searchCtx.Err() != nil
		cancel()
		if err != nil && !timedOut {
			return left, err
		}
		*search.to = names
		left.More = left.More || timedOut || len(names) == leftNames
	}

	for _, stream := range slices.Concat(left.Mixed, left.Related) {
		shared, err := s.hasOthersTimers(ctx, stream)
		if shared || err != nil { // if in doubt, do not suggest the stream
			left.Shared = append(left.Shared, stream)
		}
	}
	return left, ctx.Err()
}

// hasOthersTimers reports whether erasing a stream may erase another person's timer. Only a stream that contains selected
// events, and nothing about anyone else, can be presumed to be this person's.
func (s *leftSearch) hasOthersTimers(ctx context.Context, stream string) (found bool, err error) {
	if s.planner.wakesWorkflows(stream) {
		return true, nil
	}
	isOthers := func(e event.Event) bool {
		unrelated := s.plan.hits[stream] == 0 && !slices.Contains(s.plan.related, e.CorrelationID)
		return e.Stream == stream && (unrelated || hasOtherTag(&e, s.plan.tags))
	}
	ctx, cancel := context.WithTimeout(ctx, eraseTime)
	defer cancel()

	anyStays := false
	err = s.planner.eachTimer(ctx, s.v, &EraseTarget{Streams: []string{stream}}, func(timer *event.Event, a *event.Append) {
		if !s.plan.isSelected(timer.Position) {
			anyStays = true
			found = found || slices.ContainsFunc(a.Events, isOthers)
		}
	})
	if err == nil && anyStays && !found {
		return s.plan.isShared(ctx, s.v, s.planner, stream)
	}
	return found, err
}

// leftSearch holds the state of one FindLeft call.
type leftSearch struct {
	planner *Planner
	v       *fsm.View
	plan    *ErasePlan
}

// stays reports whether an event has data that the plan does not erase.
func (s *leftSearch) stays(e *event.Event) (bool, error) {
	if s.plan.isSelected(e.Position) || s.v.Erasures.Erased(e.Position) {
		return false, nil
	}
	if !e.Erased {
		isEmpty := string(e.Data) == "null" && len(e.Meta) == 0
		return !isEmpty || !s.planner.wakesWorkflows(e.Stream), nil
	}
	size, err := fold.ExtractSize(s.v.State(), e.Position) // fields of a deleted event retained for projections
	return size > 0, err
}

// anyStays reports whether any event that matches f keeps its data after the erasure.
func (s *leftSearch) anyStays(ctx context.Context, f event.Filter) (stays bool, err error) {
	err = s.v.Each(ctx, fsm.Selection{Filter: f}, func(e *event.Event) (more bool, err error) {
		stays, err = s.stays(e)
		return !stays, err
	})
	return stays, err
}

// mixed finds the streams that the plan erases only partially.
func (s *leftSearch) mixed(ctx context.Context) (names []string, err error) {
	var fullyErased []string // streams in which all events are erased
	for _, stream := range slices.Sorted(maps.Keys(s.plan.hits)) {
		if event.IsSystem(stream) { // the timer stream is always shared with unrelated data
			continue
		}
		if s.plan.target.Processes && s.planner.wakesWorkflows(stream) { // the rest belongs to other workflows
			continue
		}
		head, err := s.v.Head(stream)
		if err != nil {
			return names, err
		}

		stays := false
		if head.Version != s.plan.hits[stream] {
			stays, err = s.anyStays(ctx, event.Filter{Stream: stream})
		}
		if err != nil || len(names) == leftNames {
			return names, err
		}
		if stays {
			names = append(names, stream)
		} else if !s.planner.wakesWorkflows(stream) { // timers that only wake workflows carry no personal data
			fullyErased = append(fullyErased, stream)
		}
	}

	err = s.planner.eachTimer(ctx, s.v, &EraseTarget{Streams: fullyErased}, func(timer *event.Event, a *event.Append) {
		for i := range a.Events {
			stream := a.Events[i].Stream
			if !s.plan.isSelected(timer.Position) && len(names) < leftNames && slices.Contains(fullyErased, stream) {
				names = addName(names, stream)
			}
		}
	})
	return names, err
}

// related finds other streams that share a correlation ID with the selected events. An application or agent that
// reacted to an event may have copied its data.
func (s *leftSearch) related(ctx context.Context) (names []string, err error) {
	for _, id := range s.plan.related {
		err := s.v.Each(ctx, fsm.Selection{Filter: event.Filter{CorrelationID: id}}, func(e *event.Event) (bool, error) {
			if s.plan.hits[e.Stream] > 0 || event.IsSystem(e.Stream) {
				return true, nil
			}
			stays, err := s.stays(e)
			if stays {
				names = addName(names, e.Stream)
			}
			return len(names) < leftNames, err
		})
		if err != nil || len(names) == leftNames {
			return names, err
		}
	}
	return names, nil
}

// tagged finds tags of the selected events that also occur on events that keep their data. For a tenant, it includes timers.
func (s *leftSearch) tagged(ctx context.Context) (tags []string, err error) {
	for _, tag := range s.plan.tags {
		if slices.Contains(s.plan.target.Tags, tag) || tag == process.ToldTag || tag == process.RowTag { // internal workflow tags identify no person
			continue
		}
		stays, err := s.anyStays(ctx, withTag(tag))
		if err == nil && !stays && s.plan.target.Tenant {
			err = s.planner.eachTimer(ctx, s.v, &EraseTarget{Tags: []string{tag}}, func(timer *event.Event, _ *event.Append) {
				stays = stays || !s.plan.isSelected(timer.Position)
			})
		}
		if err != nil || len(tags) == leftNames {
			return tags, err
		}
		if stays {
			tags = append(tags, tag)
		}
	}
	return tags, nil
}

package removal

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"math/bits"
	"slices"
	"strings"
	"time"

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

const (
	leftNames = 20

	// searchedNames limits how many streams, tags and correlation IDs of the selected events FindLeft examines.
	searchedNames = 100_000
	// prefixSearchTime replaces eraseTime for an erasure by stream prefix, which selects a whole tenant instead of one person.
	prefixSearchTime = 5 * time.Second
)

var errTooManyNames = errors.New("too many names")

// FindLeft finds related data that p does not erase, as of the plan's position. It may be called before or after the
// erasure.
func (planner *Planner) FindLeft(ctx context.Context, p *ErasePlan) (Left, error) {
	v := planner.m.View(p.Through).WithDeleted() // deleted payloads may still be on disk
	defer v.Close()
	s := leftSearch{planner: planner, v: v, plan: p, hits: p.hits, tags: p.tags, correlations: p.related}
	limit := eraseTime
	if p.target.StreamPrefix != "" {
		limit = prefixSearchTime
	}

	var left Left
	if len(p.hits) == planNames || len(p.related) == planNames || len(p.tags) == planNames {
		searchCtx, cancel := context.WithTimeout(ctx, limit)
		err := s.addUnlistedNames(searchCtx)
		left.More = err != nil && (searchCtx.Err() != nil || errors.Is(err, errTooManyNames))
		cancel()
		if err != nil && !left.More {
			return left, err
		}
	}

	searches := []struct {
		find func(context.Context) ([]string, error)
		to   *[]string
	}{
		{s.mixed, &left.Mixed},
		{s.related, &left.Related},
		{s.tagged, &left.Tagged},
	}
	for _, search := range searches {
		searchCtx, cancel := context.WithTimeout(ctx, limit)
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
		unrelated := s.hits[stream] == 0 && !slices.Contains(s.plan.related, e.CorrelationID)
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

	// These fields begin as the plan's hits, tags and related, which addUnlistedNames extends.
	hits               map[string]uint64
	tags, correlations []string
}

// addUnlistedNames rereads the selected events for the names that did not fit in the plan's lists. It skips the streams within
// the target's prefix, in which nothing stays.
func (s *leftSearch) addUnlistedNames(ctx context.Context) error {
	p := s.plan
	s.hits = maps.Clone(p.hits)
	tags, correlations := newNameList(p.tags), newNameList(p.related)
	defer func() {
		s.tags = tags.names
		s.correlations = correlations.names
	}()

	if p.target.Tenant { // an event that stays may be the only one with such a tag
		for _, g := range workflowGroups(s.planner.m) {
			err := eachName(ctx, s.v.Index().Tags, g.Key+":"+p.target.StreamPrefix, func(tag string) error {
				tags.add(tag)
				return nil
			})
			if err != nil {
				return err
			}
		}
	}
	for position := range p.selected {
		e, err := s.v.Event(position)
		if err = cmp.Or(err, ctx.Err()); err != nil {
			return err
		}
		for _, tag := range e.Tags {
			tags.add(tag)
		}
		if event.IsSystem(e.Stream) {
			continue
		}
		correlations.add(cmp.Or(e.CorrelationID, e.ID))

		isWithinPrefix := p.target.StreamPrefix != "" && strings.HasPrefix(e.Stream, p.target.StreamPrefix)
		if !isWithinPrefix && p.hits[e.Stream] == 0 && len(s.hits) < searchedNames {
			s.hits[strings.Clone(e.Stream)]++
		}
	}
	if max(len(s.hits), len(tags.names), len(correlations.names)) == searchedNames {
		return errTooManyNames
	}
	return nil
}

// nameList holds up to searchedNames different names, in the order in which they were added.
type nameList struct {
	names []string
	known map[string]bool
}

func newNameList(names []string) *nameList {
	l := &nameList{known: map[string]bool{}}
	for _, name := range names {
		l.add(name)
	}
	return l
}

func (l *nameList) add(name string) {
	if len(l.names) < searchedNames && !l.known[name] {
		name = strings.Clone(name)
		l.known[name] = true
		l.names = append(l.names, name)
	}
}

// selected yields the positions of the selected events in ascending order, including those that are already erased.
func (p *ErasePlan) selected(yield func(position uint64) bool) {
	const wordBits = 64
	for _, word := range slices.Sorted(maps.Keys(p.seen)) {
		for rest := p.seen[word]; rest != 0; rest &= rest - 1 {
			if !yield(word*wordBits + uint64(bits.TrailingZeros64(rest))) {
				return
			}
		}
	}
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
	for _, stream := range slices.Sorted(maps.Keys(s.hits)) {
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
		if head.Version != s.hits[stream] {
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
	for _, id := range s.correlations {
		err := s.v.Each(ctx, fsm.Selection{Filter: event.Filter{CorrelationID: id}}, func(e *event.Event) (bool, error) {
			if s.hits[e.Stream] > 0 || event.IsSystem(e.Stream) {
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
	for _, tag := range s.tags {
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

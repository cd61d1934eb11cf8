package removal

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"time"

	"cairn/event"
	"cairn/feature/process"
	"cairn/feature/rows"
	"cairn/fsm"
	"cairn/fsm/fold"
)

// Residue lists data that an erasure does not cover, but that may concern the same person. It is advice for the operator.
// The selected events are those that the erasure does cover. Each list has at most maxResidueNames entries.
type Residue struct {
	// MixedStreams lists streams that contain selected events and also other data, in events or in scheduled appends.
	MixedStreams []string
	// RelatedStreams lists streams that have no selected event, but an event with the same correlation ID as a selected
	// one.
	RelatedStreams []string
	// SharedStreams lists those of the streams above whose erasure could also erase scheduled appends (timers) about other
	// people.
	SharedStreams []string
	// SharedTags lists tags that the selected events share with events that keep their data.
	SharedTags []string
	// Incomplete is true if the result may be incomplete, because a list is full or the search timed out.
	Incomplete bool
}

const (
	maxResidueNames = 20

	// maxSearchedNames limits how many streams, tags and correlation IDs of the selected events FindResidue examines.
	maxSearchedNames = 100_000
	// prefixSearchTimeout replaces dryRunSearchTimeout for an erasure by stream prefix, which selects a whole tenant
	// instead of one person.
	prefixSearchTimeout = 5 * time.Second
)

var errTooManyNames = errors.New("too many names")

// FindResidue finds related data that p does not erase, as of the plan's position. It may be called before or after the
// erasure.
func (planner *Planner) FindResidue(ctx context.Context, plan *ErasePlan) (Residue, error) {
	v := planner.machine.View(plan.AsOfPosition).WithDeleted() // deleted payloads may still be on disk
	defer v.Close()
	finder := residueSearch{
		planner:           planner,
		view:              v,
		plan:              plan,
		selectedPerStream: plan.selectedPerStream,
		tags:              plan.selectedTags,
		correlationIDs:    plan.correlationIDs,
	}
	timeout := dryRunSearchTimeout
	if plan.expandedTarget.StreamPrefix != "" {
		timeout = prefixSearchTimeout
	}

	var residue Residue
	// A plan keeps only maxPlanNames names of each kind. If one of its lists is full, collect the names that it has
	// dropped.
	if len(plan.selectedPerStream) == maxPlanNames || len(plan.correlationIDs) == maxPlanNames || len(plan.selectedTags) == maxPlanNames {
		searchCtx, cancel := context.WithTimeout(ctx, timeout)
		err := finder.addUnlistedNames(searchCtx)
		residue.Incomplete = err != nil && (searchCtx.Err() != nil || errors.Is(err, errTooManyNames))
		cancel()
		if err != nil && !residue.Incomplete {
			return residue, err
		}
	}

	// Each search has its own timeout. One that times out contributes what it has found so far.
	searches := []struct {
		find   func(context.Context) ([]string, error)
		result *[]string
	}{
		{finder.findMixedStreams, &residue.MixedStreams},
		{finder.findRelatedStreams, &residue.RelatedStreams},
		{finder.findSharedTags, &residue.SharedTags},
	}
	for _, search := range searches {
		searchCtx, cancel := context.WithTimeout(ctx, timeout)
		names, err := search.find(searchCtx)
		timedOut := searchCtx.Err() != nil
		cancel()
		if err != nil && !timedOut {
			return residue, err
		}
		*search.result = names
		residue.Incomplete = residue.Incomplete || timedOut || len(names) == maxResidueNames
	}

	for _, stream := range slices.Concat(residue.MixedStreams, residue.RelatedStreams) {
		shared, err := finder.hasOtherPersonsTimer(ctx, stream)
		if shared || err != nil { // if in doubt, do not suggest the stream
			residue.SharedStreams = append(residue.SharedStreams, stream)
		}
	}
	return residue, ctx.Err()
}

// hasOtherPersonsTimer reports whether erasing a stream may erase another person's timer. Only a stream that contains selected
// events, and nothing about anyone else, can be presumed to be this person's.
func (s *residueSearch) hasOtherPersonsTimer(ctx context.Context, stream string) (found bool, err error) {
	if s.planner.isWakeupStream(stream) {
		return true, nil
	}
	concernsOtherPerson := func(e event.Event) bool {
		unrelated := s.selectedPerStream[stream] == 0 && !slices.Contains(s.plan.correlationIDs, e.CorrelationID)
		return e.Stream == stream && (unrelated || hasOtherTagOfSameKind(&e, s.plan.selectedTags))
	}
	ctx, cancel := context.WithTimeout(ctx, dryRunSearchTimeout)
	defer cancel()

	// Examine the stream's timers that the plan does not erase. If none of them is plainly about another person, the answer
	// depends on whether the stream as a whole is shared with one.
	hasUnselectedTimer := false
	err = s.planner.eachTimer(ctx, s.view, &EraseTarget{Streams: []string{stream}}, func(timer *event.Event, scheduled *event.Append) {
		if !s.plan.isSelected(timer.Position) {
			hasUnselectedTimer = true
			found = found || slices.ContainsFunc(scheduled.Events, concernsOtherPerson)
		}
	})
	if err == nil && hasUnselectedTimer && !found {
		return s.plan.isSharedStream(ctx, s.view, s.planner, stream)
	}
	return found, err
}

// residueSearch holds the state of one FindResidue call.
type residueSearch struct {
	planner *Planner
	view    *fsm.View
	plan    *ErasePlan

	// These fields describe the selected events: their number in each stream, their tags and their correlation IDs. They
	// begin as the plan's capped lists, which addUnlistedNames extends.
	selectedPerStream    map[string]uint64
	tags, correlationIDs []string
}

// addUnlistedNames rereads the selected events for the names that did not fit in the plan's lists. It skips the streams
// within the target's prefix, because those are erased completely.
func (s *residueSearch) addUnlistedNames(ctx context.Context) error {
	p := s.plan
	s.selectedPerStream = maps.Clone(p.selectedPerStream)
	tags, correlations := newNameList(p.selectedTags), newNameList(p.correlationIDs)
	defer func() {
		s.tags = tags.names
		s.correlationIDs = correlations.names
	}()

	// Add the tags of the tenant's workflows from the index, because such a tag may occur only on events that are not
	// selected.
	if p.expandedTarget.IsTenant {
		for _, g := range workflowDefinitions(s.planner.machine) {
			err := eachName(ctx, s.view.Index().Tags, g.Key+":"+p.expandedTarget.StreamPrefix, func(tag string) error {
				tags.add(tag)
				return nil
			})
			if err != nil {
				return err
			}
		}
	}
	for position := range p.selectedPositions {
		e, err := s.view.Event(position)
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

		isWithinPrefix := p.expandedTarget.StreamPrefix != "" && strings.HasPrefix(e.Stream, p.expandedTarget.StreamPrefix)
		if !isWithinPrefix && p.selectedPerStream[e.Stream] == 0 && len(s.selectedPerStream) < maxSearchedNames {
			s.selectedPerStream[strings.Clone(e.Stream)]++
		}
	}
	if max(len(s.selectedPerStream), len(tags.names), len(correlations.names)) == maxSearchedNames {
		return errTooManyNames
	}
	return nil
}

// nameList holds up to maxSearchedNames different names, in the order in which they were added.
type nameList struct {
	names    []string
	isListed map[string]bool
}

func newNameList(names []string) *nameList {
	l := &nameList{isListed: map[string]bool{}}
	for _, name := range names {
		l.add(name)
	}
	return l
}

func (l *nameList) add(name string) {
	if len(l.names) < maxSearchedNames && !l.isListed[name] {
		name = strings.Clone(name)
		l.isListed[name] = true
		l.names = append(l.names, name)
	}
}

// keepsData reports whether an event has data that the plan does not erase.
func (s *residueSearch) keepsData(e *event.Event) (bool, error) {
	if s.plan.isSelected(e.Position) || s.view.Erasures.Erased(e.Position) {
		return false, nil
	}
	// The event is readable. It has data unless it is an empty wake-up event, such as a workflow's timeout.
	if !e.Erased {
		isEmpty := string(e.Data) == "null" && len(e.Meta) == 0
		return !isEmpty || !s.planner.isWakeupStream(e.Stream), nil
	}
	// A deletion has removed the payload, but the fields that projections read (the event's extract) may remain.
	size, err := fold.ExtractSize(s.view.State(), e.Position)
	return size > 0, err
}

// anyKeepsData reports whether any event that matches f keeps its data after the erasure.
func (s *residueSearch) anyKeepsData(ctx context.Context, f event.Filter) (keepsData bool, err error) {
	err = s.view.Each(ctx, fsm.Selection{Filter: f}, func(e *event.Event) (more bool, err error) {
		keepsData, err = s.keepsData(e)
		return !keepsData, err
	})
	return keepsData, err
}

// findMixedStreams finds the streams that the plan erases only partially.
func (s *residueSearch) findMixedStreams(ctx context.Context) (names []string, err error) {
	var fullyErased []string // streams in which all events are erased
	for _, stream := range slices.Sorted(maps.Keys(s.selectedPerStream)) {
		if event.IsSystem(stream) { // the timer stream is always shared with unrelated data
			continue
		}
		if s.plan.expandedTarget.IncludeWorkflows && s.planner.isWakeupStream(stream) { // the rest belongs to other workflows
			continue
		}
		head, err := s.view.Head(stream)
		if err != nil {
			return names, err
		}

		keepsData := false
		if head.Version != s.selectedPerStream[stream] { // the stream has events that are not selected
			keepsData, err = s.anyKeepsData(ctx, event.Filter{Stream: stream})
		}
		if err != nil || len(names) == maxResidueNames {
			return names, err
		}
		if keepsData {
			names = append(names, stream)
		} else if !s.planner.isWakeupStream(stream) { // timers that only wake workflows carry no personal data
			fullyErased = append(fullyErased, stream)
		}
	}

	// A fully erased stream is still mixed if a timer that the plan does not erase contains an event for it.
	err = s.planner.eachTimer(ctx, s.view, &EraseTarget{Streams: fullyErased}, func(timer *event.Event, a *event.Append) {
		for i := range a.Events {
			stream := a.Events[i].Stream
			if !s.plan.isSelected(timer.Position) && len(names) < maxResidueNames && slices.Contains(fullyErased, stream) {
				names = addName(names, stream)
			}
		}
	})
	return names, err
}

// findRelatedStreams finds other streams that share a correlation ID with the selected events. An application or agent that
// reacted to an event may have copied its data.
func (s *residueSearch) findRelatedStreams(ctx context.Context) (names []string, err error) {
	for _, id := range s.correlationIDs {
		err := s.view.Each(ctx, fsm.Selection{Filter: event.Filter{CorrelationID: id}}, func(e *event.Event) (bool, error) {
			if s.selectedPerStream[e.Stream] > 0 || event.IsSystem(e.Stream) {
				return true, nil
			}
			keepsData, err := s.keepsData(e)
			if keepsData {
				names = addName(names, e.Stream)
			}
			return len(names) < maxResidueNames, err
		})
		if err != nil || len(names) == maxResidueNames {
			return names, err
		}
	}
	return names, nil
}

// findSharedTags finds tags of the selected events that also occur on events that keep their data. For a tenant, it includes timers.
func (s *residueSearch) findSharedTags(ctx context.Context) (tags []string, err error) {
	for _, tag := range s.tags {
		isInternal := tag == process.ToldTag || tag == process.RowTag // these workflow tags identify no person
		if isInternal || slices.Contains(s.plan.expandedTarget.Tags, tag) {
			continue
		}
		keepsData, err := s.anyKeepsData(ctx, withTag(tag))
		if err == nil && !keepsData && s.plan.expandedTarget.IsTenant {
			err = s.planner.eachTimer(ctx, s.view, &EraseTarget{Tags: []string{tag}}, func(timer *event.Event, _ *event.Append) {
				keepsData = keepsData || !s.plan.isSelected(timer.Position)
			})
		}
		if err != nil || len(tags) == maxResidueNames {
			return tags, err
		}
		if keepsData {
			tags = append(tags, tag)
		}
	}
	return tags, nil
}

// SideEffects lists the side effects found by a dry run of an erasure.
type SideEffects struct {
	rows.Without // how projection rows would change without the erased events
	Residue      // the related data that would remain
}

// dryRunSearchTimeout is the time limit for each search of a dry run.
const dryRunSearchTimeout = 500 * time.Millisecond

// FindSideEffects finds the side effects of an erasure for a dry run. Its time is limited, so it may not find all of them.
func (planner *Planner) FindSideEffects(ctx context.Context, plan *ErasePlan) (effects SideEffects, err error) {
	if effects.Residue, err = planner.FindResidue(ctx, plan); err != nil {
		return effects, err
	}
	ctx, cancel := context.WithTimeout(ctx, dryRunSearchTimeout)
	defer cancel()
	names := slices.Clone(plan.Projections)
	// Examine the projections with guards first, because their rows determine which appends are accepted.
	for _, g := range planner.machine.Catalog().Guarding() {
		if at := slices.Index(names, g.Name); at > 0 {
			names = slices.Insert(slices.Delete(names, at, at+1), 0, g.Name)
		}
	}
	// Recompute the affected rows in memory. Stops lists the rows that would stop updating, and Removed those that would
	// disappear.
	for _, name := range names {
		if effects.Without, err = planner.rows.TryWithout(ctx, name, plan.Positions, effects.Without); err != nil || len(effects.Stops) == rows.MaxStops {
			break
		}
	}
	cutShort := ctx.Err() != nil || len(effects.Stops) == rows.MaxStops
	if cutShort && len(effects.Removed) > 0 {
		effects.MoreRemoved = true
	}
	if ctx.Err() != nil {
		return effects, nil
	}
	return effects, err
}

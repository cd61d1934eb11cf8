package removal

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"math/bits"
	"slices"
	"strings"

	"cairn/client/api"
	"cairn/event"
	"cairn/feature/process"
	"cairn/feature/rows"
	"cairn/fsm"
	"cairn/fsm/fold"
	"cairn/fsm/projection"
	"cairn/fsm/removed"
)

// EraseTarget selects the events to erase: the union of those at Positions, in Streams or under StreamPrefix, with any
// of Tags, and applied to one projection row.
type EraseTarget struct {
	Positions        []uint64
	Streams, Tags    []string
	StreamPrefix     string // empty selects no stream
	Projection, Row  string // projection name and row key; empty selects no row
	WholeStreams     bool   // also erase the rest of each stream, unless it is shared with another data subject
	IncludeWorkflows bool   // also erase the streams and timers of the workflows that the selected events started
	IsTenant         bool   // StreamPrefix is a tenant's, so also erase the workflows whose tags have it; requires IncludeWorkflows

	AfterPosition, BeforePosition uint64 // exclusive position bounds, not applied to Positions; 0 means unbounded

	// firstCommand returns the position of the erasure's first command, which further limits BeforePosition, or 0 if there is
	// none yet. It is nil for a request without an idempotency key.
	firstCommand func() (uint64, error)

	chosenWholeStreams     []string // streams that an earlier plan chose to erase whole; another person's events may have arrived since
	alreadyErasedPositions []uint64 // positions that earlier attempts erased
}

// filters returns one filter for each of the target's tags and streams, and one for its stream prefix.
func (t *EraseTarget) filters() []event.Filter {
	var filters []event.Filter
	for _, tag := range t.Tags {
		filters = append(filters, withTag(tag))
	}
	for _, stream := range t.Streams {
		filters = append(filters, event.Filter{Stream: stream})
	}
	if t.StreamPrefix != "" {
		filters = append(filters, event.Filter{StreamPrefix: t.StreamPrefix})
	}
	return filters
}

// selectsScheduled reports whether t selects an event of a timer, which has no position yet.
func (t *EraseTarget) selectsScheduled(e *event.Event) bool {
	hasPrefix := t.StreamPrefix != "" && strings.HasPrefix(e.Stream, t.StreamPrefix)
	hasTag := slices.ContainsFunc(e.Tags, func(tag string) bool { return slices.Contains(t.Tags, tag) })
	return hasPrefix || hasTag || slices.Contains(t.Streams, e.Stream)
}

// selectsSameNames reports whether t selects the same streams and tags as a recorded erasure.
func (t *EraseTarget) selectsSameNames(e *event.PayloadsErased) bool {
	return t.StreamPrefix == e.StreamPrefix && sameNames(t.Streams, e.Stream, e.Streams) && sameNames(t.Tags, e.Tag, e.Tags)
}

// sameNames reports whether requested is the same set as a recorded singular field and its plural counterpart.
func sameNames(requested []string, singular string, plural []string) bool {
	set := func(names []string) []string { return slices.Compact(slices.Sorted(slices.Values(names))) }
	return slices.Equal(set(requested), set(MergeNames(singular, plural)))
}

// ErasePlan describes an erasure before it happens. The selected events are all that its target covers, including those
// that are already erased.
type ErasePlan struct {
	AsOfPosition        uint64   // the plan reflects the log up to this position
	Positions           []uint64 // selected events that are not yet erased, ascending
	AlreadyErasedCount  int      // number of selected events that are already erased
	LastErasurePosition uint64   // position of the latest erasure that covers a selected event
	PayloadBytes        int64    // size of the data and meta to erase
	Streams             []string // streams of the events; Streams, Tags and IDs are each capped at maxPlanNames
	Tags                []string
	IDs                 []string // event, correlation and causation IDs
	Projections         []string // projections that may have applied one of the events
	ExtendedStreams     []string // streams from which WholeStreams or IncludeWorkflows adds events; at most maxPlanNames

	StartedWorkflows    []StartedWorkflow // workflows that the selected events started
	TenantWorkflowNames []string          // for a tenant: the workflow definitions for which it has tags

	possiblyStarted map[string]DependentWorkflow // workflows that a selected event may or may not start, by stream
	lostTimers      api.LostTimers               // pending timers that are erased although they also have unselected events
	userAddedEvents []event.Event                // the selected events that added users
	rowPositions    []uint64                     // positions of the selected row's events that are not yet erased
	rowGeneration   *projection.Generation       // the build of the projection that has the selected row, or nil
	catalog         *projection.Catalog          // the definitions of all projections

	positionsInFoundOrder []uint64          // the same elements as Positions; see Parts
	selectedBitmap        map[uint64]uint64 // bitmap of the selected events; see bitmapSlot
	requestedTarget       EraseTarget       // the target as the caller passed it to PlanErasure
	expandedTarget        EraseTarget       // that target, plus the streams that its WholeStreams option added
	selectedPerStream     map[string]uint64 // by stream: number of selected events, including erased ones; at most maxPlanNames streams
	selectedTags          []string          // tags of the selected events, including erased ones; at most maxPlanNames
	correlationIDs        []string          // correlation IDs under which the data may have been copied; at most maxPlanNames
}

// isSelected reports whether the plan selects the event at a position, which may already be erased.
func (p *ErasePlan) isSelected(position uint64) bool {
	word, mask := bitmapSlot(position)
	return p.selectedBitmap[word]&mask != 0
}

// selectedPositions yields the positions of the selected events in ascending order, including those that are already erased.
func (p *ErasePlan) selectedPositions(yield func(position uint64) bool) {
	const wordBits = 64
	for _, word := range slices.Sorted(maps.Keys(p.selectedBitmap)) {
		for rest := p.selectedBitmap[word]; rest != 0; rest &= rest - 1 { // each iteration clears the lowest set bit
			if !yield(word*wordBits + uint64(bits.TrailingZeros64(rest))) {
				return
			}
		}
	}
}

// bitmapSlot locates a position in ErasePlan.selectedBitmap.
func bitmapSlot(position uint64) (word, mask uint64) {
	const wordBits = 64
	return position / wordBits, 1 << (position % wordBits)
}

// Parts splits Positions into batches that each fit in one erasure event. Events are erased in the reverse of the order in
// which they were found, so that those left by an interruption still lead to the remaining streams, workflows, timers and
// failure reasons. Only the first batch may be short.
func (p *ErasePlan) Parts() (parts [][]uint64) {
	for part := range slices.Chunk(p.positionsInFoundOrder, event.MaxErased) {
		parts = append(parts, slices.Sorted(slices.Values(part)))
	}
	slices.Reverse(parts)
	return parts
}

// FollowUpTarget returns the target for a second plan, which covers the matching events that were appended after this plan
// was made and before its erasure committed at erasurePosition.
func (p *ErasePlan) FollowUpTarget(erasurePosition uint64) EraseTarget {
	target := p.expandedTarget
	target.Positions = nil
	target.AfterPosition = p.AsOfPosition
	target.BeforePosition = erasurePosition
	// Unselect the streams that WholeStreams added, so that the second plan checks again that they concern only this
	// person.
	target.Streams = slices.DeleteFunc(slices.Clone(target.Streams), func(stream string) bool {
		return slices.Contains(target.chosenWholeStreams, stream)
	})
	return target
}

// WholeStreams returns up to maxPlanNames streams that the target's WholeStreams option selects completely. Unlike
// ExtendedStreams, it includes those whose events were all selected directly.
func (p *ErasePlan) WholeStreams() []string {
	return p.expandedTarget.chosenWholeStreams[:min(len(p.expandedTarget.chosenWholeStreams), maxPlanNames)]
}

// UnfinishedWorkflows returns the started workflows that have not ended.
func (p *ErasePlan) UnfinishedWorkflows() []StartedWorkflow {
	return slices.DeleteFunc(slices.Clone(p.StartedWorkflows), func(s StartedWorkflow) bool { return s.Ended })
}

// ContinuingWorkflows returns the affected workflows that keep running after the erasure: the dependents, which need the
// erased data, and those that an erased event might start. It omits the workflows that the erasure itself ends.
func (p *ErasePlan) ContinuingWorkflows(dependents []DependentWorkflow) []DependentWorkflow {
	dependents = slices.Clone(dependents)
	dependentCount := len(dependents)
	for _, stream := range slices.Sorted(maps.Keys(p.possiblyStarted)) {
		workflow := p.possiblyStarted[stream]
		if !slices.Contains(dependents[:dependentCount], workflow) {
			dependents = append(dependents, workflow)
		}
	}
	if !p.expandedTarget.IncludeWorkflows {
		return dependents
	}

	endedByErasure := map[[2]string]bool{} // by definition name and tag
	for _, s := range p.StartedWorkflows {
		endedByErasure[[2]string{s.Definition.Name, s.Tag}] = true
	}
	return slices.DeleteFunc(dependents, func(workflow DependentWorkflow) bool { return endedByErasure[[2]string{workflow.Name, workflow.Tag}] })
}

// maxPlanNames limits how many streams, tags and ids a plan contains.
const maxPlanNames = 1_000

// maxPlanEvents limits the events that one request may erase, because the plan keeps their positions in memory.
const maxPlanEvents = 5_000_000

// Planner plans erasures. It is safe for concurrent use.
type Planner struct {
	machine   fsm.Reader
	rows      *rows.Reader
	maxEvents int // maxPlanEvents, except in tests
}

// NewPlanner returns a Planner.
func NewPlanner(m fsm.Reader, r *rows.Reader) *Planner {
	return &Planner{machine: m, rows: r, maxEvents: maxPlanEvents}
}

// PlanErasure finds the selected events as of the last applied entry. If the target selects an
// event that can't be erased, the error is an *event.InvalidError.
//
// A payload can have copies elsewhere in the log. The plan therefore starts with the events that the target names, extends to whole
// streams and workflows if the target asks for that, and ends with the timers and failure reasons that may repeat those payloads.
func (planner *Planner) PlanErasure(ctx context.Context, target EraseTarget) (ErasePlan, error) {
	v := planner.machine.View(0).WithDeleted() // deleted payloads may still be on disk
	defer v.Close()
	if target.firstCommand != nil { // after the view has fixed the plan's position
		first, err := target.firstCommand()
		if err != nil {
			return ErasePlan{}, err
		}
		target.BeforePosition = earliest(target.BeforePosition, first)
	}
	builder := erasePlanBuilder{
		ErasePlan: ErasePlan{
			AsOfPosition:      v.Position(),
			requestedTarget:   target,
			expandedTarget:    target,
			selectedPerStream: map[string]uint64{},
			selectedBitmap:    map[uint64]uint64{},
		},
		touchedStreams:      map[string]bool{},
		visitedTimers:       map[uint64]bool{},
		maxEvents:           planner.maxEvents,
		erasures:            planner.machine.Erasures(),
		deletions:           v.Deletions,
		generations:         planner.machine.Catalog().Generations(),
		extractSource:       v.State(),
		workflowDefinitions: workflowDefinitions(planner.machine),
		candidateWorkflows:  map[string]StartedWorkflow{},
	}
	builder.catalog = planner.machine.Catalog()
	if slices.ContainsFunc(target.Streams, event.IsSystem) || event.IsSystem(target.StreamPrefix) {
		return builder.ErasePlan, &event.InvalidError{Field: "stream", Reason: "is a system stream, which can't be erased"}
	}

	if target.IsTenant {
		var err error
		if builder.formerDefinitions, err = formerDefinitions(ctx, planner.machine, v); err != nil {
			return builder.ErasePlan, err
		}
	}

	// Step 1: select the events that the target names by row, tag, stream, prefix or position.
	if target.Projection != "" {
		row, err := planner.rows.EventsOf(ctx, target.Projection, target.Row, v.Position())
		if err != nil {
			return builder.ErasePlan, err
		}
		defer row.Close()
		if err := builder.addSelection(ctx, v, fsm.Selection{Among: row, After: target.AfterPosition, Before: target.BeforePosition}); err != nil {
			return builder.ErasePlan, err
		}
		builder.rowPositions = slices.Clone(builder.Positions)
		builder.rowGeneration = row.Generation()
	}
	for _, filter := range target.filters() {
		selection := fsm.Selection{Filter: filter, After: target.AfterPosition, Before: target.BeforePosition}
		if err := builder.addSelection(ctx, v, selection); err != nil {
			return builder.ErasePlan, err
		}
	}

	if err := builder.addPositions(planner.machine, v); err != nil {
		return builder.ErasePlan, err
	}

	// Step 2: extend the selection to whole streams and workflows, as far as the target asks for that.
	if target.WholeStreams {
		if err := builder.addWholeStreams(ctx, v, planner); err != nil {
			return builder.ErasePlan, err
		}
	}
	if target.IsTenant {
		if err := builder.addTenantWorkflows(ctx, v, planner); err != nil {
			return builder.ErasePlan, err
		}
	}
	if err := builder.addStartedWorkflows(ctx, planner); err != nil {
		return builder.ErasePlan, err
	}

	// Step 3: select the copies of those payloads, in timers and in the failure reasons of workers.
	if err := builder.addTimers(ctx, v, planner); err != nil {
		return builder.ErasePlan, err
	}
	if err := builder.addFailureReasons(ctx, v); err != nil {
		return builder.ErasePlan, err
	}

	builder.positionsInFoundOrder = slices.Clone(builder.Positions)
	slices.Sort(builder.Positions)
	return builder.ErasePlan, cmp.Or(builder.extractErr, ctx.Err())
}

// addPositions adds the events that the target selects by position.
func (builder *erasePlanBuilder) addPositions(m fsm.Reader, v *fsm.View) error {
	sorted := slices.Sorted(slices.Values(builder.expandedTarget.Positions))
	for _, position := range slices.Compact(sorted) {
		e, err := readErasableEvent(m, v, position)
		if err != nil {
			return err
		}
		builder.addEvent(&e)
		if e.Stream == event.StreamAccess && e.Type == event.TypeUserAdded && !e.Erased {
			builder.userAddedEvents = append(builder.userAddedEvents, e)
		}
	}
	for _, position := range builder.expandedTarget.alreadyErasedPositions {
		e, err := v.Event(position)
		if err != nil {
			return err
		}
		builder.addEvent(&e)
	}
	return nil
}

// withTag returns the filter for the events with a tag.
func withTag(tag string) event.Filter {
	return event.Filter{Query: event.Query{Items: []event.QueryItem{{Tags: []string{tag}}}}}
}

// addSelection adds the events of a selection.
func (builder *erasePlanBuilder) addSelection(ctx context.Context, v *fsm.View, s fsm.Selection) error {
	return v.Each(ctx, s, builder.addWithinLimit)
}

// addWithinLimit adds an event, and returns an error if the plan then has too many.
func (builder *erasePlanBuilder) addWithinLimit(e *event.Event) (more bool, err error) {
	builder.addEvent(e)
	if len(builder.Positions)-builder.wipeableCount > builder.maxEvents {
		return false, &event.InvalidError{Field: "erasure", Reason: fmt.Sprintf(
			"selects more than %d events: split it into several requests, by stream, prefix, tag or position", builder.maxEvents)}
	}
	return true, nil
}

// addFailureReasons adds the reasons that workers gave when they failed on the selected events. A reason may quote the payload.
func (builder *erasePlanBuilder) addFailureReasons(ctx context.Context, v *fsm.View) error {
	groups, err := v.Streams(event.StreamGroupPrefix, "", 1)
	if err != nil || len(groups) == 0 {
		return err
	}
	for _, position := range builder.Positions {
		selected, err := v.Event(position)
		if err != nil {
			return err
		}
		filter := event.Filter{StreamPrefix: event.StreamGroupPrefix, CausationID: selected.ID}
		err = v.Each(ctx, fsm.Selection{Filter: filter, After: position}, func(e *event.Event) (bool, error) {
			if e.Type != event.TypeFailed || e.Erased || builder.isSelected(e.Position) {
				return true, nil
			}
			var body event.Failed
			err := json.Unmarshal(e.Data, &body)
			if err == nil && body.Position == position { // the causation ID is not enough: IDs are unique only within a stream
				builder.Positions = append(builder.Positions, e.Position)
				builder.PayloadBytes += int64(len(e.Data))
			}
			return true, err
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// readErasableEvent returns the event at a position, or an error if it can't be erased.
func readErasableEvent(m fsm.Reader, v *fsm.View, position uint64) (e event.Event, err error) {
	if position == 0 || position > v.Position() {
		return e, &event.InvalidError{Field: "positions", Reason: fmt.Sprintf("there is no event at position %d", position)}
	}
	e, err = v.Event(position)
	if err != nil || !event.IsSystem(e.Stream) {
		return e, err
	}
	// Only a few system events can contain personal data: the append that a timer has scheduled, a worker's failure reason,
	// and the record of a token or user. The last two must be revoked first.
	if e.Type == event.TypeTimerAppend || e.Type == event.TypeFailed && event.IsWork(e.Stream) {
		return e, nil
	}
	if e.Type != event.TypeTokenCreated && e.Type != event.TypeUserAdded {
		return e, &event.InvalidError{Field: "positions", Reason: fmt.Sprintf(
			"the event at position %d is in the system stream %s, and can't be erased", position, e.Stream)}
	}
	if m.Access().IsValid(position) {
		return e, &event.InvalidError{Field: "positions", Reason: fmt.Sprintf(
			"the token that was created at position %d is still valid: revoke it first", position)}
	}
	return e, nil
}

// erasePlanBuilder holds the state of one PlanErasure call. Some of its methods are in the files on timers, workflows,
// tenants and whole streams.
type erasePlanBuilder struct {
	ErasePlan
	touchedStreams map[string]bool // for WholeStreams: all streams of the selected events
	visitedTimers  map[uint64]bool // the timers whose predecessors addTimerChain has added
	erasures       *removed.Erasures
	deletions      *removed.Deletions
	generations    []*projection.Generation // the current builds of all projections
	extractSource  fold.Source              // stores extracts, which are the fields of deleted events that projections still read
	maxEvents      int
	wipeableCount  int   // events in Positions that only await their removal from files; maxEvents does not count them
	extractErr     error // first error from reading extractSource

	workflowDefinitions []*process.Group
	formerDefinitions   []*formerDefinition        // only for a tenant
	candidateWorkflows  map[string]StartedWorkflow // by stream: workflows that a selected event may have started

	tenantStreams map[string]bool // for a tenant: streams of its workflows, which end regardless of which event starts them
}

// extractSizeAt returns the size of a deleted event's extract (the fields retained for projections), or 0 if it has none.
func (builder *erasePlanBuilder) extractSizeAt(position uint64) int {
	size, err := fold.ExtractSize(builder.extractSource, position)
	builder.extractErr = cmp.Or(builder.extractErr, err)
	return size
}

// addEvent selects an event, unless it is already selected. It lists the event in Positions unless it is already erased.
// That includes an event that a deletion permits wiping, because segments, archives and backups may still have its payload.
func (builder *erasePlanBuilder) addEvent(e *event.Event) {
	if builder.isSelected(e.Position) {
		return
	}
	word, mask := bitmapSlot(e.Position)
	builder.selectedBitmap[word] |= mask

	// Record what leads to related data, even if the event is already erased.
	builder.noteCandidateWorkflows(e)
	if builder.expandedTarget.WholeStreams && !event.IsSystem(e.Stream) {
		builder.touchedStreams[e.Stream] = true
	}
	_, isCounted := builder.selectedPerStream[e.Stream]
	if isCounted || len(builder.selectedPerStream) < maxPlanNames {
		builder.selectedPerStream[e.Stream]++
	}
	if !event.IsSystem(e.Stream) { // include erased events, so that a later plan still finds related data
		builder.correlationIDs = addName(builder.correlationIDs, cmp.Or(e.CorrelationID, e.ID))
	}
	for _, tag := range e.Tags {
		builder.selectedTags = addName(builder.selectedTags, tag)
	}

	// e.Erased only means that reads omit the payload, which a deletion may have caused too.
	erasurePosition, erased := builder.erasures.FirstErasure(e.Position)
	if erased || e.ErasedCopy {
		builder.AlreadyErasedCount++
		builder.LastErasurePosition = max(builder.LastErasurePosition, erasurePosition)
		return
	}
	builder.Positions = append(builder.Positions, e.Position)
	builder.addNames(e)

	extractSize := 0
	if e.Erased {
		extractSize = builder.extractSizeAt(e.Position)
	}
	// Extracts precede the wipe permit, so an event that has the permit but no extract has no data left for any row.
	isBare := extractSize == 0 && builder.deletions.IsWipeable(e.Position)
	if isBare {
		builder.wipeableCount++
	} else {
		builder.PayloadBytes += int64(len(e.Data) + len(e.Meta) + extractSize)
	}
	for _, g := range builder.generations {
		mayCount := !isBare || !g.Unseen.Has(e.Position) && fold.AppliesWithoutExtract(g, e.Type)
		if mayCount && g.Matches(e) && !slices.Contains(builder.Projections, g.Name) {
			builder.Projections = append(builder.Projections, g.Name)
		}
	}
}

// addNames lists the stream, tags and IDs of an event that the plan erases.
func (builder *erasePlanBuilder) addNames(e *event.Event) {
	builder.Streams = addName(builder.Streams, e.Stream)
	for _, tag := range e.Tags {
		builder.Tags = addName(builder.Tags, tag)
	}
	for _, id := range []string{e.ID, e.CorrelationID, e.CausationID} {
		if id != "" {
			builder.IDs = addName(builder.IDs, id)
		}
	}
}

// addName appends name to names, unless the list already has it or is full.
func addName(names []string, name string) []string {
	if len(names) == maxPlanNames || slices.Contains(names, name) {
		return names
	}
	return append(names, name)
}

// addWholeStreams selects the remaining events in the streams of the selected events. It skips streams that also concern
// another person, because erasure is irreversible. Residue.MixedStreams reports those streams.
func (builder *erasePlanBuilder) addWholeStreams(ctx context.Context, v *fsm.View, planner *Planner) error {
	// The candidates are the streams of the selected events and those that an earlier plan erased whole, except the streams
	// that the target selects by name anyway.
	alreadyWhole := builder.expandedTarget.chosenWholeStreams
	for _, stream := range alreadyWhole {
		builder.touchedStreams[stream] = true
	}
	for _, stream := range builder.expandedTarget.Streams {
		delete(builder.touchedStreams, stream)
	}

	builder.expandedTarget.Streams = slices.Clone(builder.expandedTarget.Streams)
	builder.expandedTarget.chosenWholeStreams = nil
	for _, stream := range slices.Sorted(maps.Keys(builder.touchedStreams)) {
		shared, err := builder.isSharedStream(ctx, v, planner, stream)
		if err != nil {
			return err
		}
		if shared {
			continue
		}

		selection := fsm.Selection{Filter: event.Filter{Stream: stream}, Before: builder.expandedTarget.BeforePosition}
		if slices.Contains(alreadyWhole, stream) { // the earlier plan has covered the older events
			selection.After = builder.expandedTarget.AfterPosition
		}

		countBefore := len(builder.Positions)
		if err := builder.addSelection(ctx, v, selection); err != nil {
			return err
		}
		if len(builder.Positions) > countBefore {
			builder.ExtendedStreams = addName(builder.ExtendedStreams, stream)
		}

		// Listing the stream also selects its scheduled appends, and lets the follow-up plan cover concurrent appends.
		builder.expandedTarget.Streams = append(builder.expandedTarget.Streams, stream)
		builder.expandedTarget.chosenWholeStreams = append(builder.expandedTarget.chosenWholeStreams, stream)
	}
	return nil
}

// isSharedStream reports whether a stream has an event about another data subject, or a timer will append one. Selected
// events count too, because an event that names two customers may be in the other customer's stream.
func (p *ErasePlan) isSharedStream(ctx context.Context, v *fsm.View, planner *Planner, stream string) (shared bool, err error) {
	if planner.isWakeupStream(stream) {
		return true, nil
	}
	concernsOtherPerson := func(e event.Event) bool {
		return e.Stream == stream && (hasOtherTagOfSameKind(&e, p.expandedTarget.Tags) || p.isOfOtherRow(&e))
	}
	events := fsm.Selection{Filter: event.Filter{Stream: stream}, Before: p.expandedTarget.BeforePosition}
	err = v.Each(ctx, events, func(e *event.Event) (bool, error) {
		shared = concernsOtherPerson(*e)
		return !shared, nil
	})
	if shared || err != nil {
		return shared, err
	}

	target := EraseTarget{Streams: []string{stream}, BeforePosition: p.expandedTarget.BeforePosition}
	err = planner.eachTimer(ctx, v, &target, func(_ *event.Event, scheduled *event.Append) {
		shared = shared || slices.ContainsFunc(scheduled.Events, concernsOtherPerson)
	})
	return shared, err
}

// isWakeupStream reports whether stream holds the wake-up events (timeouts and operator commands) that a workflow's instances share.
func (planner *Planner) isWakeupStream(stream string) bool {
	return WorkflowOf(planner.machine, planner.machine.Groups().Find(stream)) != nil
}

// hasOtherTagOfSameKind reports whether an event has another tag of the same kind as one of tags, such as customer:8 if tags has
// customer:7. An erased event counts too, because the other events of its stream may be about that customer.
func hasOtherTagOfSameKind(e *event.Event, tags []string) bool {
	return slices.ContainsFunc(tags, func(asked string) bool {
		kind, _, hasKind := strings.Cut(asked, ":")
		return hasKind && slices.ContainsFunc(e.Tags, func(tag string) bool {
			return strings.HasPrefix(tag, kind+":") && !slices.Contains(tags, tag)
		})
	})
}

// isOfOtherRow reports whether an event belongs to another row of the target's projection.
func (p *ErasePlan) isOfOtherRow(e *event.Event) bool {
	if p.rowGeneration == nil || e.Erased || !p.rowGeneration.Matches(e) {
		return false
	}
	return slices.ContainsFunc(p.catalog.KeysOf(p.rowGeneration, e), func(key string) bool { return key != p.expandedTarget.Row })
}

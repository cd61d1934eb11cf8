package removal

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"slices"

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
	Positions       []uint64
	Streams, Tags   []string
	StreamPrefix    string // empty selects no stream
	Projection, Row string // projection name and row key; empty selects no row
	WholeStreams    bool   // also erase the rest of each stream, unless it is shared with another data subject
	Processes       bool   // also erase the streams and timers of the workflows that the selected events started
	Tenant          bool   // also erase the workflows whose tags have StreamPrefix; requires Processes

	After, Before uint64 // exclusive position bounds, not applied to Positions; 0 means unbounded

	whole  []string // streams that an earlier plan chose to erase whole; another person's events may have arrived since
	erased []uint64 // positions that earlier attempts erased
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

// ErasePlan describes an erasure before it happens, as of position Through.
type ErasePlan struct {
	Through     uint64
	Positions   []uint64 // selected events that are not yet erased, ascending
	Erased      int      // number of selected events that are already erased
	Last        uint64   // position of the latest erasure that covers a selected event
	Bytes       int64    // size of the data and meta to erase
	Streams     []string // streams of the events; Streams, Tags and IDs are each capped at planNames
	Tags        []string
	IDs         []string // event, correlation and causation IDs
	Projections []string // projections that may have applied one of the events
	Whole       []string // streams from which WholeStreams or Processes adds events; at most planNames

	Started   []StartedProcess // workflows that the selected events started
	Workflows []string         // for a Tenant: the workflow definitions for which it has tags

	uncertain map[string]NeedingProcess // workflows that a selected event may or may not start, by stream
	users     []event.Event             // the selected events that added users
	ofRow     []uint64                  // positions of the selected row's events that are not yet erased
	keyedBy   *projection.Generation    // the generation with the selected row, or nil
	catalog   *projection.Catalog

	found   []uint64          // Positions in the order in which they were found
	seen    map[uint64]uint64 // bitmap of the selected events; see seenBit
	asked   EraseTarget       // the target as the caller passed it to PlanErasure
	target  EraseTarget       // that target, plus the streams that its WholeStreams option added
	hits    map[string]uint64 // by stream: number of selected events, including erased ones; at most planNames streams
	tags    []string          // tags of the selected events, including erased ones; at most planNames
	related []string          // correlation IDs under which the data may have been copied; at most planNames
}

// isSelected reports whether the plan selects the event at a position, which may already be erased.
func (p *ErasePlan) isSelected(position uint64) bool {
	word, mask := seenBit(position)
	return p.seen[word]&mask != 0
}

// seenBit locates a position in the bitmap ErasePlan.seen.
func seenBit(position uint64) (word, mask uint64) {
	const wordBits = 64
	return position / wordBits, 1 << (position % wordBits)
}

// Parts splits Positions into batches that each fit in one erasure event. Events are erased in the reverse of the order in
// which they were found, so that those left by an interruption still lead to the remaining streams, workflows, timers and
// failure reasons. Only the first batch may be short.
func (p *ErasePlan) Parts() (parts [][]uint64) {
	for part := range slices.Chunk(p.found, event.MaxErased) {
		parts = append(parts, slices.Sorted(slices.Values(part)))
	}
	slices.Reverse(parts)
	return parts
}

// Meanwhile returns a target for a follow-up erasure, which covers matching events appended between planning and position before.
func (p *ErasePlan) Meanwhile(before uint64) EraseTarget {
	t := p.target
	t.Positions = nil
	t.After = p.Through
	t.Before = before
	t.Streams = slices.DeleteFunc(slices.Clone(t.Streams), func(stream string) bool { return slices.Contains(t.whole, stream) })
	return t
}

// WholeStreams returns up to planNames streams that the target's WholeStreams option selects completely. Unlike Whole,
// it includes those whose events were all selected directly.
func (p *ErasePlan) WholeStreams() []string {
	return p.target.whole[:min(len(p.target.whole), planNames)]
}

// planNames limits how many streams, tags and ids a plan contains.
const planNames = 1_000

// planEvents limits the events that one request may erase, because the plan keeps their positions in memory.
const planEvents = 5_000_000

// Planner plans erasures. It is safe for concurrent use.
type Planner struct {
	m         fsm.Reader
	rows      *rows.Reader
	maxEvents int // planEvents, except in tests
}

// NewPlanner returns a Planner.
func NewPlanner(m fsm.Reader, r *rows.Reader) *Planner {
	return &Planner{m: m, rows: r, maxEvents: planEvents}
}

// PlanErasure finds the selected events as of the last applied entry. If the target selects an
// event that can't be erased, the error is an *event.InvalidError.
//
// A payload can have copies elsewhere in the log. The plan therefore starts with the events that the target names, extends to whole
// streams and workflows if the target asks for that, and ends with the timers and failure reasons that may repeat those payloads.
func (planner *Planner) PlanErasure(ctx context.Context, target EraseTarget) (ErasePlan, error) {
	v := planner.m.View(0).WithDeleted() // deleted payloads may still be on disk
	defer v.Close()
	p := planning{
		ErasePlan:   ErasePlan{Through: v.Position(), asked: target, target: target, hits: map[string]uint64{}, seen: map[uint64]uint64{}},
		partial:     map[string]bool{},
		followed:    map[uint64]bool{},
		maxEvents:   planner.maxEvents,
		erasures:    planner.m.Erasures(),
		deletions:   planner.m.Deletions(),
		generations: planner.m.Catalog().Generations(),
		extracts:    v.State(),
		workflows:   workflowGroups(planner.m),
		concerned:   map[string]StartedProcess{},
	}
	p.catalog = planner.m.Catalog()
	if slices.ContainsFunc(target.Streams, event.IsSystem) || event.IsSystem(target.StreamPrefix) {
		return p.ErasePlan, &event.InvalidError{Field: "stream", Reason: "is a system stream, which can't be erased"}
	}

	if target.Projection != "" {
		row, err := planner.rows.EventsOf(ctx, target.Projection, target.Row, v.Position())
		if err != nil {
			return p.ErasePlan, err
		}
		defer row.Close()
		if err := p.addAll(ctx, v, fsm.Selection{Among: row, After: target.After, Before: target.Before}); err != nil {
			return p.ErasePlan, err
		}
		p.ofRow = slices.Clone(p.Positions)
		p.keyedBy = row.Generation()
	}
	for _, filter := range target.filters() {
		selection := fsm.Selection{Filter: filter, After: target.After, Before: target.Before}
		if err := p.addAll(ctx, v, selection); err != nil {
			return p.ErasePlan, err
		}
	}

	if err := p.addPositions(planner.m, v); err != nil {
		return p.ErasePlan, err
	}
	if target.WholeStreams {
		if err := p.addWholeStreams(ctx, v, planner); err != nil {
			return p.ErasePlan, err
		}
	}
	if target.Tenant {
		if err := p.addTenantWorkflows(ctx, v, planner); err != nil {
			return p.ErasePlan, err
		}
	}
	if err := p.addProcesses(ctx, planner); err != nil {
		return p.ErasePlan, err
	}
	if err := p.addTimers(ctx, v, planner); err != nil {
		return p.ErasePlan, err
	}
	if err := p.addReasons(ctx, v); err != nil {
		return p.ErasePlan, err
	}

	p.found = slices.Clone(p.Positions)
	slices.Sort(p.Positions)
	return p.ErasePlan, cmp.Or(p.err, ctx.Err())
}

// addPositions adds the events that the target selects by position.
func (p *planning) addPositions(m fsm.Reader, v *fsm.View) error {
	sorted := slices.Sorted(slices.Values(p.target.Positions))
	for _, position := range slices.Compact(sorted) {
		e, err := erasable(m, v, position)
		if err != nil {
			return err
		}
		p.add(&e)
		if e.Stream == event.StreamAccess && e.Type == event.TypeUserAdded && !e.Erased {
			p.users = append(p.users, e)
		}
	}
	for _, position := range p.target.erased {
		e, err := v.Event(position)
		if err != nil {
			return err
		}
		p.add(&e)
	}
	return nil
}

// withTag returns the filter for the events with a tag.
func withTag(tag string) event.Filter {
	return event.Filter{Query: event.Query{Items: []event.QueryItem{{Tags: []string{tag}}}}}
}

// addAll adds the events of a selection.
func (p *planning) addAll(ctx context.Context, v *fsm.View, s fsm.Selection) error {
	return v.Each(ctx, s, func(e *event.Event) (bool, error) {
		p.add(e)
		if len(p.Positions) > p.maxEvents {
			return false, &event.InvalidError{Field: "erasure", Reason: fmt.Sprintf(
				"selects more than %d events: split it into several requests, by stream, prefix, tag or position", p.maxEvents)}
		}
		return true, nil
	})
}

// addReasons adds the reasons that workers gave when they failed on the selected events. A reason may quote the payload.
func (p *planning) addReasons(ctx context.Context, v *fsm.View) error {
	groups, err := v.Streams(event.StreamGroupPrefix, "", 1)
	if err != nil || len(groups) == 0 {
		return err
	}
	for _, position := range slices.Concat(p.Positions, p.removed) {
		selected, err := v.Event(position)
		if err != nil {
			return err
		}
		filter := event.Filter{StreamPrefix: event.StreamGroupPrefix, CausationID: selected.ID}
		err = v.Each(ctx, fsm.Selection{Filter: filter, After: position}, func(e *event.Event) (bool, error) {
			if e.Type != event.TypeFailed || e.Erased || p.isSelected(e.Position) {
				return true, nil
			}
			var body event.Failed
			err := json.Unmarshal(e.Data, &body)
			if err == nil && body.Position == position { // the causation ID is not enough: IDs are unique only within a stream
				p.Positions = append(p.Positions, e.Position)
				p.Bytes += int64(len(e.Data))
			}
			return true, err
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// erasable returns the event at a position, or an error if it can't be erased.
func erasable(m fsm.Reader, v *fsm.View, position uint64) (e event.Event, err error) {
	if position == 0 || position > v.Position() {
		return e, &event.InvalidError{Field: "positions", Reason: fmt.Sprintf("there is no event at position %d", position)}
	}
	e, err = v.Event(position)
	if err != nil || !event.IsSystem(e.Stream) {
		return e, err
	}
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

// planning builds an ErasePlan.
type planning struct {
	ErasePlan
	partial     map[string]bool // for WholeStreams: all streams of the selected events
	removed     []uint64        // selected events whose payloads a deletion has removed; timers and failure reasons may still have copies
	followed    map[uint64]bool // the timers whose predecessors addChain has added
	erasures    *removed.Erasures
	deletions   *removed.Deletions
	generations []*projection.Generation
	extracts    fold.Source
	maxEvents   int
	err         error // first error from reading the fields retained from deleted events

	workflows []*process.Group
	concerned map[string]StartedProcess // by stream: workflows that a selected event may have started

	tenantStreams map[string]bool // for a Tenant: streams of its workflows, which end regardless of which event starts them
}

// extract returns the size of a deleted event's extract (the fields retained for projections), or 0 if it has none.
func (p *planning) extract(position uint64) int {
	size, err := fold.ExtractSize(p.extracts, position)
	p.err = cmp.Or(p.err, err)
	return size
}

// add adds an event to the plan, unless the plan already has it.
func (p *planning) add(e *event.Event) {
	if p.isSelected(e.Position) {
		return
	}
	word, mask := seenBit(e.Position)
	p.seen[word] |= mask

	p.noteProcesses(e)
	if p.target.WholeStreams && !event.IsSystem(e.Stream) {
		p.partial[e.Stream] = true
	}
	_, isCounted := p.hits[e.Stream]
	if isCounted || len(p.hits) < planNames {
		p.hits[e.Stream]++
	}
	if !event.IsSystem(e.Stream) { // include erased events, so that a later plan still finds related data
		p.related = addName(p.related, cmp.Or(e.CorrelationID, e.ID))
	}
	for _, tag := range e.Tags {
		p.tags = addName(p.tags, tag)
	}

	erasedAt, erased := p.erasures.FirstErasure(e.Position)
	extractSize := 0 // size of the fields retained from a deleted event
	if e.Erased && !erased {
		extractSize = p.extract(e.Position)
	}
	// A deletion hides a timer's copy at once, but may keep it on disk for long.
	isOnDisk := !e.Erased || e.Stream == event.StreamTimers && !p.deletions.Gone(e.Position)
	if erased || !isOnDisk && extractSize == 0 {
		p.Erased++
		if !erased {
			p.removed = append(p.removed, e.Position)
		}
		p.Last = max(p.Last, erasedAt)
		return
	}

	p.Positions = append(p.Positions, e.Position)
	p.Bytes += int64(len(e.Data) + len(e.Meta) + extractSize)
	p.addNames(e)
}

// addNames lists the stream, tags, IDs and projections of an event that the plan erases.
func (p *planning) addNames(e *event.Event) {
	p.Streams = addName(p.Streams, e.Stream)
	for _, tag := range e.Tags {
		p.Tags = addName(p.Tags, tag)
	}
	for _, id := range []string{e.ID, e.CorrelationID, e.CausationID} {
		if id != "" {
			p.IDs = addName(p.IDs, id)
		}
	}
	for _, g := range p.generations {
		if g.Matches(e) && !slices.Contains(p.Projections, g.Name) {
			p.Projections = append(p.Projections, g.Name)
		}
	}
}

// addName appends name to names, unless the list already has it or is full.
func addName(names []string, name string) []string {
	if len(names) == planNames || slices.Contains(names, name) {
		return names
	}
	return append(names, name)
}

package process

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"cairn/client/api"
	"cairn/event"
	"cairn/internal/eventtype"
)

// A history records which compensations ran, but not which steps they undid. A wrong guess would either repeat a payment or rely on one
// that was refunded, so the operator declares it. This file turns the declarations into the plan of a rerun.

// rerunFailed starts another run of a failed workflow.
func rerunFailed(c *command) error {
	if !c.failed {
		return c.refuse("cannot be rerun, because only a failed workflow can: it has completed or was terminated, or its result was erased")
	}
	// Nodes of earlier cluster versions would not understand the Begun event.
	if c.log.ClusterVersion() < event.ClusterVersionReruns {
		return c.refuse("cannot be rerun before cluster version 11: upgrade all nodes, then run 'cairn cluster upgrade'")
	}
	failed, err := c.readFailedRun()
	if err != nil {
		return err
	}
	if failed.cancelled != nil || c.cancelledAhead {
		return c.refuse("cannot be rerun, because it was cancelled")
	}

	p := &rerunPlan{history: failed, command: c, repeats: map[eventtype.ID]bool{}}
	if c.CheckNames {
		c.unrecorded = p.unrecordedNames()
		c.done = "is unchanged"
		return nil
	}
	if len(c.Parked) > 0 { // they would hold back the Woken event
		return c.refuse("cannot be rerun while events with its tag are parked: 'cairn workflow end %s %s' drops them", c.Name, Quote(c.tag))
	}
	if err := p.readDeclarations(); err != nil {
		return err
	}
	if err := p.divide(); err != nil {
		return err
	}
	c.add(c.Own(TypeBegun), "", encode(struct {
		Rerun *rerunData `json:"rerun"`
	}{&p.next}))
	if failed.strictSince > 0 || len(failed.declined) > 0 || failed.skippedThrough > 0 {
		c.appends[0].Meta = encode(notes{Strict: failed.strictSince > 0, Skipped: failed.skippedThrough > 0, Declined: slices.Sorted(maps.Keys(failed.declined))})
	}
	c.addWoken("", []byte("null"))
	c.done = p.describe()
	return nil
}

// readFailedRun returns the history that precedes the workflow's Ended event, provided that it is complete.
func (c *command) readFailedRun() (*history, error) {
	var events []event.Event
	err := c.log.Earlier(c.ctx, c.Stream(c.tag), c.last, func(e *event.Event) (bool, error) {
		events = append(events, *e)
		return !c.BeginsOrEnds(e), c.log.Hold(e.JSONSize())
	})
	if err != nil {
		return nil, err
	}
	errIncomplete := c.refuse("cannot be rerun, because a part of its history was erased or deleted, so a completed step might run twice")
	slices.Reverse(events)
	if len(events) == 0 || events[0].Type != c.Own(TypeBegun) {
		return nil, errIncomplete
	}

	h := newHistory(c.Group, c.tag)
	err = h.begin(c.ctx, c.log, &events[0], c.StartType)
	if err == nil {
		err = h.extend(c.ctx, c.log, events)
	}
	lacksEvent := func(o *outcome) bool { return o.Heard > 0 && (h.returned(o) == nil || h.returned(o).Erased) }
	switch {
	case err != nil && !errors.As(err, new(*leave)):
		return nil, err
	case errors.Is(err, errImported):
		return nil, c.refuse("cannot be rerun, because " + importedReason)
	case err != nil, h.damage != nil, slices.ContainsFunc(h.outcomes, lacksEvent):
		return nil, errIncomplete
	}
	return h, nil
}

// rerunPlan divides the history of a failed run into what the next run keeps and what it repeats.
type rerunPlan struct {
	*history
	command *command
	repeats map[eventtype.ID]bool // the types of the steps that run again, and of the events that are awaited again
	next    rerunData

	kept, repeated, droppedMarkers, unknown []string // for the response
}

// subject returns the name by which declarations refer to o: the type of a step, or of the event that a wait returned. It may be "".
func (p *rerunPlan) subject(o *outcome) string {
	if e := p.returned(o); e != nil {
		return e.Type
	}
	return o.step
}

// count returns the number of outcomes other than compensations that have the given subject. It includes failures, because a step may
// have had its effect before it failed.
func (p *rerunPlan) count(name string) (recorded int) {
	for _, o := range p.outcomes {
		if !o.Undoes && p.isAmong(p.subject(o), name) {
			recorded++
		}
	}
	return recorded
}

// unrecordedNames returns the sorted names in the command's declarations that match nothing in the failed run.
func (p *rerunPlan) unrecordedNames() []string {
	names := []string{}
	subjects := slices.Clone(p.command.Repeat)
	for compensation, undone := range p.command.Undoes {
		subjects = append(subjects, undone...)
		if !slices.ContainsFunc(p.outcomes, func(o *outcome) bool { return o.Undoes && p.isAmong(o.step, compensation) }) {
			names = append(names, compensation)
		}
	}
	for _, name := range subjects {
		if p.count(name) == 0 {
			names = appendNew(names, name)
		}
	}
	slices.Sort(names)
	return names
}

// readDeclarations sets p.repeats. A declaration for a compensation that did not run has no effect, so that one command can serve
// workflows that failed at different points.
func (p *rerunPlan) readDeclarations() error {
	c := p.command
	for _, name := range c.Repeat {
		p.repeats[p.Identity(name)] = true
		if p.count(name) == 0 {
			p.unknown = appendNew(p.unknown, name)
		}
	}

	var compensations, subjects []string
	runs := map[eventtype.ID]int{}
	for _, o := range p.outcomes {
		if o.Undoes {
			compensations = appendNew(compensations, o.step)
			runs[p.Identity(o.step)]++
		} else if p.subject(o) != "" && o.failure == nil {
			subjects = appendNew(subjects, p.subject(o))
		}
	}

	declared := slices.Sorted(maps.Keys(c.Undoes))
	undeclared := slices.DeleteFunc(slices.Clone(compensations), func(name string) bool { return p.isAmong(name, declared...) })
	if len(undeclared) > 0 {
		return c.refuse("was compensated by %s after %s. Declare what each compensation undoes with --undoes %s=TYPE, or with --undoes %[3]s= if it undoes nothing",
			strings.Join(undeclared, " and "), cmp.Or(strings.Join(subjects, ", "), "no completed step"), Quote(undeclared[0]))
	}
	for _, compensation := range declared {
		if err := p.readUndone(compensation, runs[p.Identity(compensation)]); err != nil {
			return err
		}
	}
	return nil
}

// readUndone adds what a compensation undoes to p.repeats, if it has run.
func (p *rerunPlan) readUndone(compensation string, runs int) error {
	c := p.command
	undone := c.Undoes[compensation]
	if runs == 0 || len(undone) == 0 {
		return nil
	}
	var unrecorded []string
	for _, name := range undone {
		recorded := p.count(name)
		if runs < recorded && !p.isAmong(name, c.Repeat...) {
			return c.refuse("has recorded %d of %s but only %d of %s, so some may not be undone. If all of them may happen again, add --repeat %s",
				recorded, name, runs, compensation, Quote(name))
		}
		if recorded == 0 {
			unrecorded = append(unrecorded, name)
			p.unknown = appendNew(p.unknown, name)
		}
		p.repeats[p.Identity(name)] = true
	}
	if len(unrecorded) == len(undone) || len(unrecorded) > 0 && !c.AllowUnrecorded {
		return c.refuse("has recorded nothing named %s that %s could have undone", strings.Join(unrecorded, " or "), compensation)
	}
	return nil
}

func (p *rerunPlan) isRepeated(o *outcome) bool {
	name := p.subject(o)
	return name != "" && p.repeats[p.Identity(name)]
}

// placeOf returns the position at or after which o belongs in the order of the function's calls.
func placeOf(o *outcome) uint64 { return cmp.Or(o.Late, o.From, o.Position) }

func byKeptPosition(a, b keptEvent) int { return cmp.Compare(a.At, b.At) }

// divide sets p.next.
func (p *rerunPlan) divide() error {
	p.next = rerunData{Number: 1, Begun: p.firstBegun, After: p.after, Early: p.early, Keys: map[string]uint32{}}
	if p.rerun != nil {
		p.inherit()
	}

	calls := slices.DeleteFunc(slices.Clone(p.outcomes), func(o *outcome) bool { return o.Undoes })
	slices.SortStableFunc(calls, func(a, b *outcome) int { return cmp.Compare(placeOf(a), placeOf(b)) })
	fixed := p.fixedCalls(calls)
	for _, o := range calls[:fixed] {
		if err := p.keepOrRepeat(o); err != nil {
			return err
		}
	}
	for _, o := range calls[fixed:] {
		if o.step == "" && p.isRepeated(o) {
			p.next.Discarded = append(p.next.Discarded, o.Heard)
		}
	}
	// A marker after the fixed path is not kept, because the rerun may take a path without it. Strict replay would refuse that.
	for _, name := range slices.Sorted(maps.Keys(p.markers)) {
		m := p.markers[name]
		if fixed > 0 && (m.adopted || m.position < placeOf(calls[fixed-1])) {
			p.next.Kept = append(p.next.Kept, keptEvent{At: m.position})
		} else {
			p.droppedMarkers = append(p.droppedMarkers, Quote(name))
		}
	}
	slices.SortFunc(p.next.Kept, byKeptPosition)

	for _, o := range p.outcomes {
		if p.isRepeated(o) && !o.Undoes {
			p.repeated = appendNew(p.repeated, p.subject(o))
		}
		if o.Undoes || o.step != "" && p.isRepeated(o) {
			maps.DeleteFunc(p.next.Keys, func(name string, _ uint32) bool { return p.isAmong(name, o.step) })
			p.next.Keys[o.step] = p.next.Number
		}
	}
	return nil
}

// inherit carries over what earlier reruns have decided, including the gaps that the failed run did not reach.
func (p *rerunPlan) inherit() {
	p.next.Number = p.rerun.Number + 1
	p.next.Discarded = slices.Clone(p.rerun.Discarded)
	maps.Copy(p.next.Keys, p.rerun.Keys)
	for _, g := range p.rerun.Gaps {
		isFilled := func(name string) bool { return p.byID[p.id(name, g.N)] != nil }
		if !slices.ContainsFunc(p.namesOf(g.Step), isFilled) {
			p.next.Gaps = append(p.next.Gaps, g)
		}
	}
}

// fixedCalls returns how many of calls form the path that the rerun must take again. That path leads to the last step whose effect
// remains, because another path might have the same effect under another name. It includes the sleeps and answered waits that directly
// follow, because they would only end in the same way.
func (p *rerunPlan) fixedCalls(calls []*outcome) (n int) {
	for i, o := range calls {
		isSleep := len(o.For) == 0 && o.notes.Row == nil
		endsAlike := o.step == "" && !o.old && !p.isRepeated(o) && (isSleep || o.Heard > 0)
		if p.remains(o) || i == n && endsAlike {
			n = i + 1
		}
	}
	return n
}

// remains reports whether o is a step whose effect remains.
func (p *rerunPlan) remains(o *outcome) bool {
	return o.step != "" && o.failure == nil && !o.Undoes && !p.isRepeated(o)
}

// wasHandled reports whether the function continued after the failed step o with a step whose effect remains. If o filled a gap, the
// steps that follow it in the function may be older than o.
func (p *rerunPlan) wasHandled(o *outcome) bool {
	return slices.ContainsFunc(p.outcomes, func(later *outcome) bool { return later.Position > o.Position && p.remains(later) })
}

// keepOrRepeat adds an outcome of the fixed path to p.next.
func (p *rerunPlan) keepOrRepeat(o *outcome) error {
	switch {
	case o.old:
		return p.command.refuse("cannot be rerun, because a worker from before release 0.4 has recorded a wait without its arguments")
	case p.isRepeated(o) && o.step == "":
		return p.command.refuse("cannot wait for another %s, because the effect of a later step remains. If the later steps may run again, name them with --repeat", p.subject(o))
	case p.isRepeated(o), o.failure != nil && !p.wasHandled(o):
		p.next.Gaps = append(p.next.Gaps, gap{Step: o.step, N: o.n, After: placeOf(o)})
		return nil
	case o.failure != nil:
		p.kept = appendNew(p.kept, "the failure of "+o.step)
	case p.subject(o) != "":
		p.kept = appendNew(p.kept, p.subject(o))
	case o.wasUp() && (len(o.For) > 0 || o.notes.Row != nil):
		p.kept = appendNew(p.kept, "the timeout of the wait "+Quote(waitName(&o.notes)))
	}
	p.next.Kept = append(p.next.Kept, keptEvent{At: o.Position, N: o.n, Late: o.Late})
	return nil
}

// describe returns the response to the command.
func (p *rerunPlan) describe() string {
	done := "runs again"
	if len(p.kept) > 0 {
		done += ". It keeps " + strings.Join(p.kept, ", ")
	}
	if len(p.repeated) > 0 {
		done += ". It repeats " + strings.Join(p.repeated, ", ") + " if the code gets there"
	}
	if len(p.droppedMarkers) > 0 {
		done += ". It drops the marker " + strings.Join(p.droppedMarkers, " and the marker ") + ", so older code can take the old branch"
	}
	if len(p.unknown) > 0 {
		done += fmt.Sprintf(". It has recorded nothing named %s", strings.Join(p.unknown, " or "))
	}
	return done
}

// checkRerun validates the fields of a command that only a rerun has.
func checkRerun(to string, c *api.ProcessCommand) error {
	hasRerunField := len(c.Undoes)+len(c.Repeat) > 0 || c.AllowUnrecorded || c.CheckNames
	if to != api.CommandRerun && hasRerunField {
		return &event.InvalidError{Field: "body", Reason: "only rerun has undoes, repeat, allow_unrecorded and check_names"}
	}
	names := slices.Clone(c.Repeat)
	for compensation, undone := range c.Undoes {
		names = append(append(names, compensation), undone...)
	}
	if slices.Contains(names, "") {
		return &event.InvalidError{Field: "body", Reason: "undoes and repeat must not contain an empty name"}
	}
	return nil
}

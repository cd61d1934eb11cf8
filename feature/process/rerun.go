package process

import (
	"context"
	"fmt"
	"slices"

	"cairn/client/api"
	"cairn/event"
)

// A rerun continues the stream of a failed workflow with another Begun event. That event lists the outcomes of the failed run that remain
// valid, and the history of the rerun begins with them. The steps among them that must run again are gaps, which the function fills like
// steps that a deploy inserted. rerunplan.go chooses the outcomes, and this file replays them.

// beginRerun initializes h from first, the Begun event of the rerun r.
func (h *history) beginRerun(ctx context.Context, log Reader, first *event.Event, r *rerunData, begins string) error {
	var earlier []event.Event // the first run's Begun event and the kept events
	err := log.Earlier(ctx, h.stream, first.Position, func(e *event.Event) (bool, error) {
		more := e.Position > r.Begun
		if e.Position != r.Begun && r.keptAt(e.Position) == nil {
			return more, nil
		}
		earlier = append(earlier, *e)
		return more, log.Hold(e.JSONSize())
	})
	if err != nil {
		return err
	}
	slices.Reverse(earlier)
	isComplete := len(earlier) == 1+len(r.Kept) && earlier[0].Position == r.Begun
	if !isComplete {
		h.damage = park("the history that the rerun of %s continues was deleted: 'cairn workflow end' ends it", h.stream)
		h.begun = *first
		h.after = first.Position
		h.through = first.Position
		return nil
	}

	if err := h.begin(ctx, log, &earlier[0], begins); err != nil {
		return err
	}
	h.rerun = r
	h.rerunAt = first.Position
	for i := range earlier[1:] {
		if err := h.take(&earlier[1+i]); err != nil {
			return err
		}
	}
	// The failed run has already run its compensations. The rerun records those that it registers.
	h.compensations = nil
	h.compensationsThrough = 0

	h.gaps = map[string]gap{}
	for _, g := range r.Gaps {
		for _, name := range h.namesOf(g.Step) {
			h.gaps[h.id(name, g.N)] = gap{Step: name, N: g.N, After: g.After}
		}
	}
	for _, position := range r.Discarded {
		h.taken[position] = true
	}
	return nil
}

// keptAt returns the kept event at position, or nil.
func (r *rerunData) keptAt(position uint64) *keptEvent {
	at, found := slices.BinarySearchFunc(r.Kept, keptEvent{At: position}, byKeptPosition)
	if !found {
		return nil
	}
	return &r.Kept[at]
}

// isKept reports whether o belongs to a run before the current one.
func (h *history) isKept(o *outcome) bool { return o.Position < h.rerunAt }

// identifyInRerun does the work of identify for a kept step or a gap, whose numbers need not follow those of the preceding events.
func (h *history) identifyInRerun(o *outcome) bool {
	if h.isKept(o) {
		kept := h.rerun.keptAt(o.Position)
		o.n = kept.N
		o.Late = kept.Late
		h.byID[h.id(o.step, o.n)] = o // checkRenamed looks for it under the ID that it would have in this run
		return true
	}
	g, isGap := h.gaps[o.ID]
	if isGap {
		o.step = g.Step
		o.n = g.N
	}
	return isGap
}

// fillsGap reports whether s is a step of the failed run that must run again.
func (t *turn) fillsGap(s *api.ProcessStep) bool {
	_, isGap := t.gaps[t.id(s.Type, s.N)]
	return isGap
}

// followsGap reports whether part is kept history that came after the step s in the failed run.
func (t *turn) followsGap(part skipped, s *api.ProcessStep) bool {
	g, isGap := t.gaps[t.id(s.Type, s.N)]
	return isGap && g.After < part.position && part.position < t.rerunAt
}

// mayAbandon reports whether the function fails before part, and part is kept history. The earlier failure has already left it as it is.
func (t *turn) mayAbandon(part skipped) bool {
	fails := t.report.Fails != nil || t.report.Ends != nil && t.report.Ends.Failure != nil
	return fails && part.position < t.rerunAt
}

// isBehindOwnRun is like isBehind, but disregards kept history.
func (t *turn) isBehindOwnRun() bool {
	return t.asleep() != nil || slices.ContainsFunc(t.ahead(), func(o *outcome) bool { return !t.isKept(o) })
}

// keyNames returns the names from which workers derive the new idempotency keys of a rerun, by step type. No step type can have such a
// name, because it begins like an internal type.
func (h *history) keyNames() map[string]string {
	if h.rerun == nil {
		return nil
	}
	names := map[string]string{}
	for typ, number := range h.rerun.Keys {
		for _, name := range h.namesOf(typ) {
			names[name] = h.Own(fmt.Sprintf("rerun/%d/%s", number, typ))
		}
	}
	return names
}

// checkKey returns an error if the worker would run s with the idempotency key of the failed run, although s needs a new one.
func (t *turn) checkKey(s *api.ProcessStep) error {
	name := t.keyNames()[s.Type]
	if name == "" || s.Key == api.DerivedID(t.begun.Stream, t.begun.ID, t.Name+"/"+name, uint64(s.N)) {
		return nil
	}
	return t.otherVersion("the rerun gives %s a new idempotency key, which workers before release 0.8 cannot use: upgrade the workers", s.Type)
}

package process

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"cairn/client/api"
	"cairn/internal/eventtype"
)

// During a deploy or after a rollback, a worker's code may skip a part of the history that another version recorded. This file determines
// which parts it must not skip. Such a worker gives the delivery back, so that one with matching code can take it.

// skipped is a part of the history that the function must reach, and has not reached yet.
type skipped struct {
	position uint64 // of the event that first recorded it
	kind     string // "step", "wait", "event", "marker" or "compensation"
	name     string // by which a removal is declared
	answer   string // type of the event that has answered a wait, if any
}

func (s skipped) String() string {
	if s.answer != "" {
		return fmt.Sprintf("the wait %s (answered by %s)", Quote(s.name), s.answer)
	}
	return "the " + s.kind + " " + Quote(s.name)
}

// isStrict reports whether the function must replay its whole history. Once that is recorded, it applies to every worker.
func (t *turn) isStrict() bool { return t.report.Strict || t.strictSince > 0 }

// unreached returns what the function had to reach before the call that it reports, in log order.
func (t *turn) unreached() []skipped {
	if t.damage != nil {
		return nil
	}
	if !t.isStrict() && t.foundBranch() != nil { // the old branch must replay as much as the new one
		return t.unreplayed(nil)
	}
	return t.required(slices.Concat(t.unreachedSteps(), t.unreachedWaits(), t.unreachedMarkers(), t.unregistered()))
}

// required sorts parts in log order, and omits those that the function may skip.
func (t *turn) required(all []skipped) []skipped {
	all = slices.DeleteFunc(all, t.maySkip)
	slices.SortStableFunc(all, func(a, b skipped) int { return cmp.Compare(a.position, b.position) })
	return all
}

func (t *turn) maySkip(part skipped) bool { return t.isRemoved(part) || t.mayAbandon(part) }

// isRemoved reports whether the worker's code or an operator has declared that the function may skip part.
func (t *turn) isRemoved(part skipped) bool {
	byOperator := func(name string) bool { return part.position < t.removed[name] }
	return t.isAmong(part.name, t.report.Removed...) || slices.ContainsFunc(t.namesOf(part.name), byOperator)
}

func (t *turn) unreachedSteps() (all []skipped) {
	fails := t.report.Fails
	for _, o := range t.left {
		switch {
		case o.step == "", fails != nil && t.isAmong(o.step, fails.Undo...):
		case o.Undoes:
			if fails == nil && (t.cancelled == nil || t.report.Ends != nil) { // the function continues although compensation has begun
				all = append(all, skipped{position: o.Position, kind: "compensation", name: o.step})
			}
		case t.isStrict(), t.isKept(o), fails != nil && t.hasUnknownCompensation(o):
			all = append(all, skipped{position: o.Position, kind: "step", name: o.step})
		}
	}
	if !t.isStrict() || fails != nil {
		return all
	}
	for id, s := range t.started {
		isReported := t.report.Starts != nil && t.stepID(t.report.Starts) == id
		if !s.Doubt && !isReported {
			all = append(all, skipped{position: s.Position, kind: "step", name: s.step})
		}
	}
	return all
}

// hasUnknownCompensation reports whether o is a completed step that may have a compensation which is not in t.compensations.
func (t *turn) hasUnknownCompensation(o *outcome) bool {
	return o.step != "" && o.failure == nil && o.Position > t.compensationsThrough
}

func (t *turn) unreachedWaits() []skipped {
	// A cancellation takes precedence over answers. But code that ends early must not evade it, and a strict workflow runs no inserted step.
	evadesCancellation := t.cancelled != nil && (t.report.Ends != nil || t.report.Starts != nil && t.isStrict())
	if t.cancelled != nil && !evadesCancellation {
		return nil
	}
	return t.skippedWaits(evadesCancellation)
}

// skippedAnswers returns the unreached waits that an event has answered, even if the workflow is cancelled.
func (t *turn) skippedAnswers() []skipped {
	return slices.DeleteFunc(t.required(t.skippedWaits(false)), func(part skipped) bool { return part.answer == "" })
}

func (t *turn) skippedWaits(evadesCancellation bool) (all []skipped) {
	for _, o := range t.left {
		if o.step == "" && (t.isStrict() || !o.wasUp() && !t.isPastSignal(o)) {
			all = append(all, t.skippedWait(o.Position, &o.notes, t.heardAt(o.Heard)))
		}
	}
	for _, w := range t.unfinished {
		answer := t.answerTo(w)
		wasAbandoned := w != t.pending && (t.strictSince == 0 || w.Position < t.strictSince) // before the workflow became strict
		isStrict := t.isStrict() && !wasAbandoned && !w.passed
		if answer != nil && !t.movedOnBefore(w, answer) || isStrict || evadesCancellation && w == t.sleeps {
			all = append(all, t.skippedWait(w.since, &w.notes, answer))
		}
	}
	return all
}

// isPastSignal reports whether the wait o could have had no other result, and the function has replayed a later step. Any other answer
// may still decide something, because the function can evaluate it at any later point.
func (t *turn) isPastSignal(o *outcome) bool {
	e := t.returned(o)
	if e == nil || e.Erased || o.old || len(o.For) != 1 || o.Limit != "" {
		return false
	}
	isEmpty := func(payload []byte) bool { return slices.Contains([]string{"", "null", "{}"}, string(payload)) }
	isLaterStep := func(s *outcome) bool { return s.step != "" && !s.late && s.Position > o.Position && !t.isLeft(s) }
	return isEmpty(e.Data) && isEmpty(e.Meta) && slices.ContainsFunc(t.outcomes, isLaterStep)
}

// movedOnBefore reports whether the workflow had left w for another wait when the answer arrived, and the function has reached that wait.
func (t *turn) movedOnBefore(w *waiting, answer *incoming) bool {
	for id, next := range t.waits {
		isReached := next == t.resumed || t.byID[id] != nil && !t.isLeft(t.byID[id])
		if isReached && w.Position < next.since && next.since < answer.position {
			return true
		}
	}
	return false
}

// unregistered returns the recorded compensations that the function lacks. Without strict replay, only a failure requires them.
func (t *turn) unregistered() (all []skipped) {
	registered := t.report.Compensations
	if t.report.Fails != nil {
		registered = t.report.Fails.Undo
	} else if !t.isStrict() || registered == nil {
		return nil
	}
	for _, c := range t.compensations {
		if !t.isAmong(c.name, registered...) {
			all = append(all, c)
		}
	}
	return all
}

// addRequirements adds what later replays must satisfy to the metadata of a new event of type typ, unless it is already recorded.
func (t *turn) addRequirements(typ string, n *notes) {
	switch typ {
	case t.Own(TypeBegun):
		n.Strict = t.isStrict()
		return
	case t.Own(TypeEnded):
		return
	}
	n.Strict = t.report.Strict && t.strictSince == 0 && t.version > 0
	for _, name := range t.report.Compensations {
		if !slices.ContainsFunc(t.compensations, func(c skipped) bool { return c.name == name }) {
			n.Compensations = append(n.Compensations, name)
		}
	}
	if typ != t.Own(TypeReached) {
		n.Declined = t.undecidedMarkers()
	}
	if typ == t.Own(TypeWaiting) && t.report.Compensations != nil {
		n.AllCompensations = slices.ContainsFunc(t.outcomes, t.hasUnknownCompensation) && !slices.ContainsFunc(t.left, t.hasUnknownCompensation)
	}
}

// takeRequirements applies what addRequirements has recorded in the event at position.
func (h *history) takeRequirements(position uint64, n *notes) {
	if n.Strict && h.strictSince == 0 {
		h.strictSince = position
	}
	for _, name := range n.Compensations {
		h.compensations = append(h.compensations, skipped{position: position, kind: "compensation", name: name})
	}
	for _, name := range n.Declined {
		h.declined[name] = true
	}
	if n.AllCompensations {
		h.compensationsThrough = position
	}
}

// without removes the wait at a position from all.
func without(all []skipped, position uint64) []skipped {
	return slices.DeleteFunc(all, func(s skipped) bool { return s.kind == "wait" && s.position == position })
}

// answerTo returns the event that completes the unfinished wait w before its timeout, or nil. For a row, that is the Woken event.
func (t *turn) answerTo(w *waiting) *incoming {
	awaited := eventtype.NewSet(t.Group, w.For...)
	hasDate := w.wait.Until != nil && !limitOf(&w.notes).date.IsZero()
	rowWoken := rowWokenID(&w.Event)
	for i := range t.heard {
		in := &t.heard[i]
		switch {
		case in.wakes == w.wait.ID && w.wait.Until != nil:
			return nil
		case in.wakes == rowWoken:
			return in
		case hasDate && time.Unix(0, in.time).After(*w.wait.Until):
		case awaited.Has(in.typ) && !t.taken[in.position]:
			return in
		}
	}
	return nil
}

// waitName returns the name by which messages and declarations refer to a wait.
func waitName(n *notes) string {
	switch {
	case n.Name != "":
		return n.Name
	case n.Row != nil:
		return n.Row.Projection
	case len(n.For) > 0:
		return n.For[0]
	}
	return "sleep"
}

func (t *turn) skippedWait(position uint64, n *notes, answer *incoming) skipped {
	part := skipped{position: position, kind: "wait", name: waitName(n)}
	if answer != nil {
		part.answer = t.nameAmong(answer.typ, n.For)
	}
	return part
}

// unreachedBy returns what the function had to reach before a new call with the given names or IDs, unless that is known to be inserted.
func (t *turn) unreachedBy(call ...string) []skipped {
	return slices.DeleteFunc(t.unreached(), func(part skipped) bool {
		return slices.ContainsFunc(call, func(name string) bool { return part.position < t.inserted[name] })
	})
}

// checkStep returns an error if the new step s may be the result of skipping a part of the history.
func (t *turn) checkStep(s *api.ProcessStep) error {
	if s.Undoes {
		return nil
	}
	missing := t.unreachedBy(s.Type, t.id(s.Type, s.N))
	missing = slices.DeleteFunc(missing, func(part skipped) bool { return t.followsGap(part, s) })
	return t.verifyInsertion(dryRunNote{Step: s.Type, N: s.N}, "runs "+s.Type, missing)
}

// checkSuspension returns an error if suspending the workflow at c would hide an answer. A suspension acknowledges the delivery, so
// nothing would wake the code that handles that answer.
func (t *turn) checkSuspension(c *current) error {
	if t.isStrict() { // checkWait has required the whole history
		return nil
	}
	name := waitName(new(c.notes()))
	missing := slices.DeleteFunc(t.unreachedBy(name, c.id), func(part skipped) bool {
		_, isConsumed := t.find(part.position)
		wasHandled := isConsumed && t.pending != nil && t.pending.Position > part.position
		return part.kind != "wait" || wasHandled || c.slept != nil && part.position == c.slept.since
	})
	return t.verifyInsertion(dryRunNote{Wait: c.id}, "waits at "+Quote(name), missing)
}

// checkWait does the same for a wait without a stored outcome. A wait has no side effect, so without strict replay it only must not ignore
// an event that it awaited when the workflow was suspended.
func (t *turn) checkWait(c *current) error {
	if t.cancelled != nil { // mayFail checks the history
		return nil
	}
	name := waitName(new(c.notes()))
	var missing []skipped
	if t.isStrict() {
		missing = t.unreachedBy(name)
	}
	if w := c.slept; w != nil {
		missing = append(without(missing, w.since), t.ignoredAnswer(c.question, w)...)
	}
	return t.refuse("waits at "+Quote(name), missing)
}

// ignoredAnswer returns the event that has answered w, if q does not await its type.
func (t *turn) ignoredAnswer(q *question, w *waiting) []skipped {
	typ := t.skippedWait(w.since, &w.notes, t.answerTo(w)).answer
	if typ == "" || t.isAmong(typ, q.For...) {
		return nil
	}
	return t.required([]skipped{{position: w.since, kind: "event", name: typ}})
}

// refuse gives the delivery back if anything is missing. The reason is the same for all workflows with the same cause.
func (t *turn) refuse(action string, missing []skipped) error {
	if len(missing) == 0 {
		return nil
	}
	return t.otherVersion("%s. Run matching code, or declare the change: see 'cairn workflow retry --help'", mismatch(action, missing))
}

// mismatch describes an action of the function that skips parts of the history.
func mismatch(action string, missing []skipped) string {
	const maxListed = 10
	var descriptions []string
	for _, part := range missing {
		if len(descriptions) < maxListed {
			descriptions = appendNew(descriptions, part.String())
		}
	}
	return fmt.Sprintf("the function %s without %s, which the workflow has recorded", action, strings.Join(descriptions, " and "))
}

func appendNew(list []string, s string) []string {
	if slices.Contains(list, s) {
		return list
	}
	return append(list, s)
}

// otherVersion handles a history that does not fit this worker's code. It requests redelivery, because during a deploy a worker with the
// matching code may still be running. It parks the event longestDeploy after that event or the last outcome, whichever is later.
func (t *turn) otherVersion(format string, args ...any) error {
	since := t.delivered
	if n := len(t.outcomes); n > 0 && t.outcomes[n-1].Time > since.Time {
		since = &t.outcomes[n-1].Event
	}
	reason := fmt.Sprintf(format, args...)
	if t.clock.Sub(timeOf(since)) < longestDeploy {
		return t.later(since, "%s", reason)
	}
	return park("%s", reason)
}

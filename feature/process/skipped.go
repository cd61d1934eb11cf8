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
	position    uint64 // of the outcome, or of the wait's first suspension
	description string
}

// unreached returns what the function must reach before it does anything new, in log order.
func (t *turn) unreached() (all []skipped) {
	if t.damage != nil || t.cancelled != nil {
		return nil
	}
	for _, o := range t.left {
		if o.step == "" && !o.wasUp() {
			all = append(all, skipped{o.Position, t.describeWait(&o.notes, t.heardAt(o.Heard))})
		}
	}
	for _, w := range t.unfinished {
		if answer := t.answerTo(w); answer != nil {
			all = append(all, skipped{w.since, t.describeWait(&w.notes, answer)})
		}
	}
	slices.SortFunc(all, func(a, b skipped) int { return cmp.Compare(a.position, b.position) })
	return all
}

// without removes the part at a position from all.
func without(all []skipped, position uint64) []skipped {
	return slices.DeleteFunc(all, func(s skipped) bool { return s.position == position })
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

func (t *turn) describeWait(n *notes, answer *incoming) string {
	description := "the wait " + Quote(waitName(n))
	if answer != nil && len(n.For) > 0 {
		description += " (answered by " + cmp.Or(t.nameAmong(answer.typ, n.For), "an event") + ")"
	}
	return description
}

// checkStep returns an error if the new step s may be the result of skipping a part of the history.
func (t *turn) checkStep(s *api.ProcessStep) error {
	if s.Undoes {
		return nil
	}
	insertedAt := t.inserted[t.id(s.Type, s.N)]
	missing := slices.DeleteFunc(t.unreached(), func(part skipped) bool { return part.position < insertedAt })
	if len(missing) > 0 && t.mayRequestDryRun() {
		return t.requestDryRun(s)
	}
	return t.refuse("runs "+s.Type, missing)
}

// refuse gives the delivery back if anything is missing. The reason is the same for all workflows with the same cause.
func (t *turn) refuse(action string, missing []skipped) error {
	if len(missing) == 0 {
		return nil
	}
	var descriptions []string
	for _, part := range missing {
		descriptions = appendNew(descriptions, part.description)
	}
	return t.otherVersion("the function %s without %s. Deploy code that matches the history", action, strings.Join(descriptions, " and "))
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

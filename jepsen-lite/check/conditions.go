package check

import (
	"fmt"
	"slices"
	"sort"

	"cairn/jepsen-lite/history"
)

// An accepted append has a place (an index in the final log, one less than its position), so its conditions can be
// evaluated exactly there. A rejected append has none: it was evaluated at some moment between request and response.
// A rejection is therefore reported only if the conditions held during that whole time.

var conditions = checker{
	"conditions",
	"The conditions of every accepted append held at its position in the log, so each name is claimed once. An append was rejected for a condition only if that condition could have failed.",
	checkConditions,
}

const conditionFailed = "condition-failed"

func checkConditions(v *evidence, _ Options, verdict *Verdict) {
	tagged := v.placesByTag()
	held := 0
	failed := 0
	for _, g := range v.groups {
		op := v.writer(g)
		if op == nil {
			continue
		}
		for _, c := range op.Append.Conditions {
			held++
			fault := v.broken(c, g.first, tagged)
			if fault != "" {
				verdict.problem("%s was accepted at position %d, where %s", opName(op), g.first+1, fault)
			}
		}
	}

	for _, op := range v.appends {
		if op.Outcome != history.Refused || op.Code != conditionFailed {
			continue
		}
		failed++
		if v.surelyHeld(op, tagged) {
			verdict.problem("%s was refused for its conditions, but all of them held from its start to its end", opName(op))
		}
		ack := v.acknowledgedBefore(op)
		if ack != nil {
			verdict.problem("%s was refused for its conditions, though its events had been acknowledged to %s", opName(op), opName(ack))
		}
	}
	verdict.Detail = fmt.Sprintf("%s of accepted appends, %s", count(held, "condition"), count(failed, "refusal"))
}

// placesByTag returns the distinct log indexes of the events with each tag, except system events.
func (v *evidence) placesByTag() map[string][]int {
	tagged := map[string][]int{}
	for i := range v.log {
		if own(v.log[i].Stream) {
			continue
		}
		for _, tag := range v.log[i].Tags {
			places := tagged[tag]
			if len(places) == 0 || places[len(places)-1] != i {
				tagged[tag] = append(places, i)
			}
		}
	}
	return tagged
}

// writer returns an attempt with the conditions under which g was written. It returns nil if g is
// not in the log, or if attempts with different conditions may have written it.
func (v *evidence) writer(g *group) *history.Op {
	if g.first < 0 {
		return nil
	}
	if g.author != nil {
		return g.author
	}
	var candidate *history.Op
	for _, op := range g.tries {
		if op.Outcome == history.Refused {
			continue
		}
		if candidate != nil && !slices.Equal(candidate.Append.Conditions, op.Append.Conditions) {
			return nil
		}
		candidate = op
	}
	return candidate
}

// broken returns why a condition does not hold at an index of the log, or "" if it holds.
func (v *evidence) broken(c history.Condition, place int, tagged map[string][]int) string {
	if c.Tag == "" {
		got := v.shownAt(c.Stream, uint64(place), uint64(place))
		if got != c.Version {
			return fmt.Sprintf("stream %q is at version %d, not at the expected version %d", c.Stream, got, c.Version)
		}
		return ""
	}
	notDeleted := func(other int) bool { return v.deleted[other] == 0 || v.deleted[other] > uint64(place) }
	if other, ok := firstTagged(tagged[c.Tag], c.After, notDeleted); ok && other < place {
		return fmt.Sprintf("an event with tag %q already exists at position %d, after %d", c.Tag, other+1, c.After)
	}
	return ""
}

// firstTagged returns the first of the log indexes after a position for which accept returns true.
func firstTagged(places []int, after uint64, accept func(place int) bool) (int, bool) {
	n := sort.Search(len(places), func(i int) bool { return uint64(places[i]) >= after })
	for ; n < len(places); n++ {
		if accept(places[n]) {
			return places[n], true
		}
	}
	return 0, false
}

// surelyHeld reports whether all conditions of a refused append held from its start to its end,
// whatever else happened.
func (v *evidence) surelyHeld(op *history.Op, tagged map[string][]int) bool {
	for _, c := range op.Append.Conditions {
		if c.Tag != "" {
			// The condition may have failed if a tagged event could have committed before the operation ended. Tagged events can commit in
			// a different order than they were sent.
			present := func(place int) bool { return !v.deletedBefore(place, op.Start) && v.sent[place] <= op.End }
			if _, ok := firstTagged(tagged[c.Tag], c.After, present); ok {
				return false
			}
			continue
		}
		if len(v.ends[c.Stream]) > 0 {
			return false // the linearizability checker covers deleted streams
		}
		places := v.byStream[c.Stream]
		finalVersion := uint64(len(places))
		if c.Version > finalVersion || c.Version > 0 && v.seen[places[c.Version-1]] >= op.Start {
			return false // the stream may have been at a lower version, or not have existed
		}
		if c.Version < finalVersion && v.sent[places[c.Version]] <= op.End {
			return false // it may have been at a higher version
		}
	}
	return true
}

// acknowledgedBefore returns an attempt with the same events that was acknowledged before op began,
// or nil.
func (v *evidence) acknowledgedBefore(op *history.Op) *history.Op {
	for _, other := range v.groupOf[keyOf(&op.Append.Events[0])].tries {
		if other.Outcome == history.OK && other.End < op.Start && slices.EqualFunc(other.Append.Events, op.Append.Events, sameEvent) {
			return other
		}
	}
	return nil
}

func sameEvent(a, b history.Event) bool { return unequal(&a, &b) == "" }

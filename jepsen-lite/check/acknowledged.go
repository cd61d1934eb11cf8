package check

import (
	"fmt"
	"slices"

	"cairn/jepsen-lite/history"
)

var acknowledged = checker{
	"acknowledged",
	"Every acknowledged append is in the final log, at the positions and versions that were returned and with the same content. No refused append is.",
	checkAcknowledged,
}

func checkAcknowledged(v *evidence, _ Options, verdict *Verdict) {
	var accepted, refused, unknown, unknownButStored int
	for _, op := range v.appends {
		switch op.Outcome {
		case history.OK:
			accepted++
			fault := v.misplaced(op)
			if fault != "" {
				verdict.problem("%s was acknowledged at positions %d to %d, but %s", opName(op), op.Append.First, op.Append.Last, fault)
			}
			if op.Append.Duplicate && !v.triedBefore(op) {
				verdict.problem("%s was acknowledged as a duplicate, but its events had not been sent before", opName(op))
			}
		case history.Refused:
			refused++
			v.refusedButThere(op, verdict)
		default:
			unknown++
			if v.groupOf[keyOf(&op.Append.Events[0])].first >= 0 {
				unknownButStored++
			}
		}
	}
	verdict.Detail = fmt.Sprintf("%s acknowledged, %s refused, %s of unknown outcome, of which %s happened",
		count(accepted, "append"), comma(refused), comma(unknown), comma(unknownButStored))
}

// misplaced returns how the final log differs from the response to an append, or "".
func (v *evidence) misplaced(op *history.Op) string {
	sent := op.Append
	if sent.Last-sent.First != uint64(len(sent.Events)-1) || sent.First == 0 || sent.Last < sent.First {
		return fmt.Sprintf("it has %s", count(len(sent.Events), "event"))
	}
	versions := map[string]uint64{}
	for i := range sent.Events {
		e := &sent.Events[i]
		position := sent.First + uint64(i)
		if position > uint64(len(v.log)) {
			return fmt.Sprintf("the final log ends at position %d, before %s", len(v.log), eventName(e))
		}
		got := &v.log[position-1]
		if keyOf(got) != keyOf(e) {
			return fmt.Sprintf("%s is at position %d of the final log instead of %s, which is %s", eventName(got), position, eventName(e), v.where(e))
		}
		fault := differs(got, e)
		if fault != "" {
			return fmt.Sprintf("%s at position %d differs in %s from what was sent", eventName(e), position, fault)
		}
		versions[e.Stream] = got.Version
	}

	for _, e := range sent.Events {
		if got, ok := sent.Versions[e.Stream]; !ok || got != versions[e.Stream] {
			return fmt.Sprintf("the response reported version %d of stream %q, which is at %d there", got, e.Stream, versions[e.Stream])
		}
	}
	if len(sent.Versions) != len(versions) {
		return "the response has versions of streams that it did not write to"
	}
	return ""
}

// where describes an event's location in the final log.
func (v *evidence) where(e *history.Event) string {
	if place, ok := v.at[keyOf(e)]; ok {
		return fmt.Sprintf("at position %d", place+1)
	}
	return "missing"
}

// differs names the property in which a stored event differs from what was sent, or "".
func differs(stored, sent *history.Event) string {
	switch {
	case stored.Type != sent.Type:
		return "type"
	case stored.Sum != sent.Sum:
		return "content"
	case !slices.Equal(stored.Tags, sent.Tags):
		return "tags"
	}
	return ""
}

// triedBefore reports whether another attempt to append the events of op began before op ended.
func (v *evidence) triedBefore(op *history.Op) bool {
	return slices.ContainsFunc(v.groupOf[keyOf(&op.Append.Events[0])].tries, func(other *history.Op) bool {
		return other != op && other.Outcome != history.Refused && other.Start <= op.End
	})
}

// refusedButThere reports the events of op that are in the final log although every attempt to append them was rejected.
func (v *evidence) refusedButThere(op *history.Op, verdict *Verdict) {
	mayHaveCommitted := func(a attempt) bool { return a.op.Outcome != history.Refused }
	for _, e := range op.Append.Events {
		place, isStored := v.at[keyOf(&e)]
		if isStored && !slices.ContainsFunc(v.attempts[keyOf(&e)], mayHaveCommitted) {
			verdict.problem("%s was refused (%s), but %s is stored at position %d", opName(op), op.Code, eventName(&e), place+1)
		}
	}
}

package check

import (
	"fmt"
	"slices"

	"cairn/event"
	"cairn/jepsen-lite/history"
)

// An erasure removes the data of events, but leaves the events in the log. It is itself an event, which lists their
// positions. The checker finds the request for an erasure by the reason that both carry.

var erasures = checker{
	"erasures",
	"Exactly the requested events are erased. No response as of a later position contains their data, and at the end neither does any response or file of any node.",
	checkErasures,
}

// findErased fills erased and erasures. It gives erased and deleted events in the final log the content that
// was sent, because the other checkers compare that with what was read earlier.
func (v *evidence) findErased() {
	v.erased = make([]uint64, len(v.log))
	v.erasures = map[string][]int{}
	for i := range v.log {
		e := stored(&v.log[i])
		if !event.IsErasure(&e) {
			continue
		}
		body, err := event.DecodeErasure(&e)
		if err != nil {
			continue // checkErasures reports it
		}
		v.erasures[body.Reason] = append(v.erasures[body.Reason], i)
		for _, p := range body.Positions {
			if p > 0 && p <= uint64(i) && v.erased[p-1] == 0 {
				v.erased[p-1] = uint64(i) + 1
			}
		}
	}

	v.log = slices.Clone(v.log)
	for key, place := range v.at {
		for _, sent := range v.attempts[key] {
			e := &v.log[place]
			if v.erased[place] > 0 && e.Erased || e.Deleted {
				e.Erased = false
				e.Sum = sent.Sum
				e.Amount = sent.Amount
				e.Data = sent.Data
			}
		}
	}
}

func checkErasures(v *evidence, _ Options, verdict *Verdict) {
	requests := map[string]*history.Op{} // erasure requests, by reason
	acknowledged := 0
	for i := range v.h.Ops {
		op := &v.h.Ops[i]
		if op.Erase == nil {
			continue
		}
		requests[op.Erase.Reason] = op
		if op.Outcome == history.OK {
			acknowledged++
			fault := v.unerased(op)
			if fault != "" {
				verdict.problem("%s was acknowledged, but %s", opName(op), fault)
			}
		}
	}

	v.checkAsked(requests, verdict)
	readAsErased := 0
	compare := func(e *history.Event, asOf, most uint64, who func() string) {
		if e.Erased {
			readAsErased++
		}
		fault := v.misshown(e, asOf, most)
		if fault != "" {
			verdict.problem("%s got %s %s", who(), eventName(e), fault)
		}
	}

	for _, op := range v.reads {
		for j := range op.Read.Events {
			compare(&op.Read.Events[j], op.Read.Position, v.most(op.End), func() string { return opName(op) })
		}
	}
	for i := range v.h.Deliveries {
		d := &v.h.Deliveries[i]
		compare(&d.Event, d.AsOf, v.most(d.At), func() string {
			return fmt.Sprintf("follower %d, connected to %s at %.3fs,", d.Follower, d.Node, d.At.Seconds())
		})
	}

	end := uint64(len(v.log))
	for i := range v.h.Nodes {
		n := &v.h.Nodes[i]
		for j := range n.Events {
			if n.Events[j].Deleted {
				continue // the node did not return it
			}
			compare(&n.Events[j], end, end, func() string { return "the read of everything from " + n.Name + " at the end" })
		}
		for _, where := range n.Traces.Erased {
			verdict.problem("%s still has erased data: %s", n.Name, where)
		}
	}
	events := len(v.erased) - countZero(v.erased)
	verdict.Detail = fmt.Sprintf("%s acknowledged, of %s; %s read without their data", count(acknowledged, "erasure"), count(events, "event"), comma(readAsErased))
}

func countZero(all []uint64) (n int) {
	for _, p := range all {
		if p == 0 {
			n++
		}
	}
	return n
}

// unerased describes an event that an acknowledged erasure missed, or returns "".
func (v *evidence) unerased(op *history.Op) string {
	erasedAt := op.Erase.Position
	if erasedAt == 0 || erasedAt > uint64(len(v.log)) || v.log[erasedAt-1].Stream != event.StreamErasures {
		return fmt.Sprintf("the final log has no erasure at position %d", erasedAt)
	}
	places := slices.Concat(v.byStream[op.Erase.Stream], v.byTag[op.Erase.Tag])
	knownBefore := v.least(op)
	for _, p := range op.Erase.Positions {
		places = append(places, int(p)-1)
	}
	upgradedAt, _ := v.upgraded(event.ClusterVersionErasedDeletions)
	mayOmitDeleted := upgradedAt > knownBefore
	for _, place := range places {
		isMissed := uint64(place) < knownBefore && !happened(v.erased[place], erasedAt)
		if isMissed && (!mayOmitDeleted || !v.nothingLeft(place, erasedAt)) {
			return fmt.Sprintf("%s at position %d is not erased as of position %d", eventName(&v.log[place]), place+1, erasedAt)
		}
	}
	return ""
}

// nothingLeft reports whether, before a position, a deleted event's payload had a wipe permit and no extract of it
// was kept. Releases up to 0.9 omit such an event from an erasure.
func (v *evidence) nothingLeft(place int, before uint64) bool {
	for _, i := range v.byStream[event.StreamExtracts] {
		e := stored(&v.log[i])
		extracts, _ := event.DecodeExtraction(&e) // an erased extraction has no data, and keeps nothing
		if e.Position < before && slices.ContainsFunc(extracts, func(x event.Extract) bool { return x.Position == uint64(place)+1 }) {
			return false
		}
	}
	return slices.ContainsFunc(v.byStream[event.StreamDeletions], func(i int) bool {
		e := stored(&v.log[i])
		if e.Type != event.TypeDeletionsReleased || e.Position >= before {
			return false
		}
		r, err := event.DecodeRelease(&e)
		return err == nil && slices.Contains(r.Deletions, v.deleted[place])
	})
}

// meant reports whether an erasure was requested for the event at a position.
func meant(r *history.Erase, e *history.Event, position uint64) bool {
	matchesStream := r.Stream != "" && e.Stream == r.Stream
	matchesTag := r.Tag != "" && !own(e.Stream) && slices.Contains(e.Tags, r.Tag)
	return matchesStream || matchesTag || slices.Contains(r.Positions, position)
}

// checkAsked finds events that are erased without a request. The leader may continue a requested erasure with the batches of
// extracts, which have copies of fields of deleted events. It also erases those after it has reduced extracts.
func (v *evidence) checkAsked(requests map[string]*history.Op, verdict *Verdict) {
	requested := map[string]bool{} // by erasure ID
	isOtherThanExtracts := func(p uint64) bool {
		return p == 0 || p > uint64(len(v.log)) || v.log[p-1].Stream != event.StreamExtracts
	}
	for i := range v.log {
		e := stored(&v.log[i])
		if !event.IsErasure(&e) {
			continue
		}
		body, err := event.DecodeErasure(&e)
		if err != nil {
			verdict.problem("position %d is not a valid erasure: %v", i+1, err)
			continue
		}
		mayEraseExtracts := requested[body.Erasure] || len(body.Reduced) > 0
		if mayEraseExtracts && !slices.ContainsFunc(body.Positions, isOtherThanExtracts) {
			continue
		}
		op := requests[body.Reason]
		if op == nil || op.Start > v.seen[i] {
			verdict.problem("no client requested the erasure at position %d (%s)", i+1, body.Reason)
			continue
		}
		requested[body.Erasure] = true
		for _, p := range body.Positions {
			if p == 0 || p > uint64(i) || !meant(op.Erase, &v.log[p-1], p) {
				verdict.problem("the erasure at position %d erases position %d, which %s did not request", i+1, p, opName(op))
				break
			}
		}
	}
}

// misshown returns what is wrong with an event read as of position asOf, or "". most is an upper bound on the log's
// length at the time. An event must have no data from the position of its erasure onward.
func (v *evidence) misshown(e *history.Event, asOf, most uint64) string {
	place, ok := v.at[keyOf(e)]
	if !ok {
		return "" // other checkers report it
	}
	erasedAt := v.erased[place]
	switch {
	case e.Erased && (erasedAt == 0 || erasedAt > most):
		return "as erased, though it was not"
	case e.Erased && (e.Sum != nothing || e.Amount != 0):
		return "as erased, though with data"
	case !e.Erased && erasedAt > 0 && erasedAt <= asOf:
		return fmt.Sprintf("with its data as of position %d, though it was erased at position %d", asOf, erasedAt)
	}
	return ""
}

// nothing is the checksum of an erased event's data.
var nothing = history.Sum([]byte("null"))

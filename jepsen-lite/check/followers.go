package check

import (
	"fmt"
	"slices"
	"strings"

	"cairn/jepsen-lite/history"
)

// A follower in this file is a subscriber to the log, not a Raft follower. The checker walks through its deliveries and
// the final log side by side.

var followers = checker{
	"followers",
	"Every follower got each matching event once, in order and without a gap, over all its connections. Only deleted events may be missing.",
	checkFollowers,
}

func checkFollowers(v *evidence, _ Options, verdict *Verdict) {
	deliveries := map[int][]*history.Delivery{}
	for i := range v.h.Deliveries {
		d := &v.h.Deliveries[i]
		deliveries[d.Follower] = append(deliveries[d.Follower], d)
	}

	acknowledged := uint64(0)
	for i := range v.h.Ops {
		op := &v.h.Ops[i]
		if op.Append != nil && (v.h.Healed == 0 || op.End <= v.h.Healed) {
			acknowledged = max(acknowledged, reached(op))
		}
	}

	connections := 0
	known := map[int]bool{}
	for i := range v.h.Followers {
		f := &v.h.Followers[i]
		if known[f.ID] {
			verdict.problem("follower %d is recorded twice", f.ID)
			continue
		}
		known[f.ID] = true
		v.followed(f, deliveries[f.ID], acknowledged, verdict)
		sameConnection := func(a, b *history.Delivery) bool { return a.Connection == b.Connection }
		connections += len(slices.CompactFunc(deliveries[f.ID], sameConnection))
	}

	for i := range v.h.Deliveries {
		d := &v.h.Deliveries[i]
		if !known[d.Follower] {
			verdict.problem("%s was delivered to follower %d, which is not in the history", eventName(&d.Event), d.Follower)
			break
		}
	}
	verdict.Detail = fmt.Sprintf("%s in %s of %s", comma(len(v.h.Deliveries))+" deliveries", count(connections, "connection"), count(len(v.h.Followers), "follower"))
}

// followed checks one follower. It stops at the first problem, because later ones may only be consequences.
func (v *evidence) followed(f *history.Follower, deliveries []*history.Delivery, acknowledged uint64, verdict *Verdict) {
	for _, fault := range f.Faults {
		verdict.problem("follower %d received an invalid message: %s", f.ID, fault)
	}
	if !f.Done {
		verdict.problem("follower %d (%s) never caught up", f.ID, f.Form)
	}
	if f.Through > uint64(len(v.log)) {
		verdict.problem("follower %d (%s) reached position %d, but the final log ends at %d", f.ID, f.Form, f.Through, len(v.log))
	}
	if f.Through < acknowledged {
		verdict.problem("follower %d (%s) only reached position %d, though %d had been acknowledged before the last fault was healed", f.ID, f.Form, f.Through, acknowledged)
	}

	place := 0 // next log index to compare
	for n, d := range deliveries {
		maxPosition := v.most(d.At)
		for place < len(v.log) {
			e := &v.log[place]
			mayBeDeleted := v.deleted[place] > 0 && v.deleted[place] <= maxPosition
			skipped := mayBeDeleted && keyOf(e) != keyOf(&d.Event)
			if matches(f, place, e) && !skipped {
				break
			}
			place++
		}
		who := fmt.Sprintf("delivery %d of follower %d (%s, connection %d, %s, at %.3fs)", n+1, f.ID, f.Form, d.Connection, d.Node, d.At.Seconds())
		if place == len(v.log) {
			verdict.problem("%s is %s, though the final log has no more matching events", who, eventName(&d.Event))
			return
		}
		want := &v.log[place]
		difference := unlikeGiven(&d.Event, want, false /* raw */)
		if difference != "" {
			verdict.problem("%s is %s at position %d, but should be %s at %d (different %s)", who, eventName(&d.Event), d.Event.Position, eventName(want), place+1, difference)
			return
		}
		if d.At < v.sent[place] {
			verdict.problem("%s is %s, which was sent later", who, eventName(&d.Event))
		}
		place++
	}

	for ; uint64(place) < min(f.Through, uint64(len(v.log))); place++ {
		if matches(f, place, &v.log[place]) && v.deleted[place] == 0 {
			verdict.problem("follower %d (%s) never received %s at position %d, though it reached position %d", f.ID, f.Form, eventName(&v.log[place]), place+1, f.Through)
			break
		}
	}
}

// matches reports whether subscription f selects the event at a log index.
func matches(f *history.Follower, place int, e *history.Event) bool {
	return uint64(place) >= f.After && strings.HasPrefix(e.Stream, f.Prefix) &&
		(len(f.Types) == 0 || slices.Contains(f.Types, e.Type))
}

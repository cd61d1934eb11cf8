package check

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"cairn/event"
	"cairn/internal/positions"
	"cairn/jepsen-lite/history"
)

var deletion = checker{
	"deletions",
	"Exactly the requested events are deleted. Responses as of later positions omit them and include all others. Late retries do not restore them, readers are told that they cannot resume, totals never shrink, and the data is eventually removed from every node's files.",
	checkDeleted,
}

// deletions indexes the deletions in the final log.
//
// A deletion is itself an event, which lists the positions that it deletes. It removes either a stream's oldest events
// (a truncation) or the whole stream (an end). A place is an index in the final log, one less than the position.
type deletions struct {
	deleted   []uint64                  // by log index: the position of the event's deletion, or 0
	deletedBy map[uint64]*positions.Set // by deletion position: all events deleted up to then
	ends      map[string][]end          // whole-stream deletions, by stream, in order
	requests  map[string][]*history.Op  // delete requests that were not rejected, by stream, in order
}

// end is the deletion of a whole stream.
type end struct {
	place   int    // log index of the deletion event
	through uint64 // the stream's last version
}

func (v *evidence) findDeleted() {
	v.deletions = deletions{
		deleted:   make([]uint64, len(v.log)),
		deletedBy: map[uint64]*positions.Set{},
		ends:      map[string][]end{},
		requests:  map[string][]*history.Op{},
	}

	for i := range v.h.Ops {
		op := &v.h.Ops[i]
		if op.Delete != nil && op.Outcome != history.Refused {
			v.requests[op.Delete.Stream] = append(v.requests[op.Delete.Stream], op)
		}
	}

	var deletedSoFar *positions.Set
	for i := range v.log {
		e := stored(&v.log[i])
		if !event.IsDeletion(&e) {
			continue
		}
		body, err := event.DecodeDeletion(&e)
		if err != nil {
			continue // checkDeleted reports it
		}
		for j := range body.Streams {
			d := &body.Streams[j]
			listed, _ := d.Events() // checkDeleted reports the error
			deletedSoFar = deletedSoFar.With(listed)
			for _, p := range listed {
				if p <= uint64(i) && v.deleted[p-1] == 0 {
					v.deleted[p-1] = uint64(i) + 1
				}
			}
			if d.Whole {
				v.ends[d.Stream] = append(v.ends[d.Stream], end{i, d.Through})
			}
		}
		v.deletedBy[uint64(i)+1] = deletedSoFar
	}
}

// shownAt returns a stream's visible version within the first n events, given the deletions up to position known.
func (v *evidence) shownAt(stream string, n, known uint64) uint64 {
	version := v.versionAt(stream, n)
	if version == 0 {
		return 0
	}
	deletedAt := v.deleted[v.byStream[stream][version-1]]
	if deletedAt > 0 && deletedAt <= known {
		return 0
	}
	return version
}

// deletedBefore reports whether the event at a log index was certainly deleted before t: either a response reflected
// the deletion, or a delete request that started after the event was stored had been acknowledged.
func (v *evidence) deletedBefore(place int, t time.Duration) bool {
	deletedAt := v.deleted[place]
	e := &v.log[place]
	if deletedAt == 0 {
		return false
	}
	return v.seen[deletedAt-1] < t || slices.ContainsFunc(v.requests[e.Stream], func(op *history.Op) bool {
		covers := uint64(place) < v.least(op) && (op.Delete.Before == 0 || e.Version < op.Delete.Before)
		return covers && op.Outcome == history.OK && op.End < t
	})
}

// deletionTimes records in v.sent when each whole-stream deletion was first requested.
func (v *evidence) deletionTimes() {
	for stream, ends := range v.ends {
		for _, end := range ends {
			requests := v.requests[stream]
			if len(requests) > 0 {
				v.sent[end.place] = min(v.sent[end.place], requests[0].Start)
			}
		}
	}
}

// deletionSteps adds a step for each deletion of a whole stream. The deletion took effect after both its first request and the stream's
// last event were sent, and before any client observed it.
func (v *evidence) deletionSteps(add func(stream string, s *step, call, end int64)) {
	for stream, deletions := range v.ends {
		requests := v.requests[stream]
		places := v.byStream[stream]
		for _, end := range deletions {
			if end.through == 0 || end.through > uint64(len(places)) || len(requests) == 0 {
				continue // checkDeletions reports it
			}
			seen := v.seen[end.place]
			for _, op := range requests {
				if op.Outcome == history.OK && op.Delete.Before == 0 && v.versionAt(stream, v.least(op)) >= end.through {
					seen = min(seen, op.End)
				}
			}
			begin := max(requests[0].Start, v.sent[places[end.through-1]])
			add(stream, &step{op: requests[0], kind: ends, last: end.through}, int64(begin), int64(seen))
		}
	}
}

func checkDeleted(v *evidence, _ Options, verdict *Verdict) {
	v.checkDeletions(verdict)
	firstDeletion := v.checkGone(verdict)
	checkServed := func(e *history.Event, asOf uint64, who func() string) {
		if place, ok := v.at[keyOf(e)]; ok && v.deleted[place] > 0 && v.deleted[place] <= asOf {
			verdict.problem("%s got %s as of position %d, though it was deleted at position %d", who(), eventName(e), asOf, v.deleted[place])
		}
	}

	for i := range v.h.Ops {
		op := &v.h.Ops[i]
		r := op.Read
		switch {
		case appendOf(op) != nil && op.Outcome == history.OK:
			if op.Append.Deleted {
				verdict.Counts["late"]++
			}
			fault := v.misrepeated(op)
			if fault != "" {
				verdict.problem("%s %s", opName(op), fault)
			}
		case r != nil && op.Code == codeDeleted:
			verdict.Counts["told"]++
			if !v.broke(r, v.most(op.End)) {
				verdict.problem("%s was told that it cannot resume stream %q from version %d, but nothing before it was deleted", opName(op), r.Stream, r.After+1)
			}
		case r != nil && op.Outcome == history.OK:
			if r.Stream != "" && v.broke(r, r.Position) {
				verdict.problem("%s resumed stream %q from version %d, though a deletion should have prevented that", opName(op), r.Stream, r.After+1)
			}
			for j := range r.Events {
				e := &r.Events[j]
				checkServed(e, r.Position, func() string { return opName(op) })
				deleteOp := firstDeletion[v.at[keyOf(e)]]
				if deleteOp != nil && !r.Local && deleteOp.End < op.Start {
					verdict.problem("%s got %s, which %s had deleted", opName(op), eventName(e), opName(deleteOp))
				}
			}
		}
	}

	for i := range v.h.Deliveries {
		d := &v.h.Deliveries[i]
		checkServed(&d.Event, d.AsOf, func() string {
			return fmt.Sprintf("follower %d, connected to %s at %.3fs,", d.Follower, d.Node, d.At.Seconds())
		})
	}

	v.checkDeletedOnNodes(verdict)
	v.checkShrunk(verdict)
	events := len(v.deleted) - countZero(v.deleted)
	verdict.Detail = fmt.Sprintf("%s acknowledged, of %s; %s late retries; %s readers could not resume; the data of %s removed from all files", count(int(verdict.Counts["deletions"]), "deletion"),
		count(events, "event"), comma(int(verdict.Counts["late"])), comma(int(verdict.Counts["told"])), count(int(verdict.Counts["gone"]), "stream"))
}

// checkDeletedOnNodes checks that, at the end, each node omits exactly the deleted events and has none of their data.
func (v *evidence) checkDeletedOnNodes(verdict *Verdict) {
	for i := range v.h.Nodes {
		n := &v.h.Nodes[i]
		for _, where := range n.Traces.Deleted {
			verdict.problem("%s still has the data of %s", n.Name, where)
		}
		verdict.Counts["gone"] = max(verdict.Counts["gone"], int64(n.Traces.Gone))
		for j := range min(len(n.Events), len(v.log)) {
			e := &n.Events[j]
			switch {
			case e.Deleted && v.deleted[j] == 0:
				verdict.problem("%s did not return %s at position %d at the end, though it was never deleted", n.Name, eventName(e), j+1)
			case !e.Deleted && v.deleted[j] > 0:
				verdict.problem("%s still returned %s at position %d at the end, though it was deleted at position %d", n.Name, eventName(e), j+1, v.deleted[j])
			}
		}
	}
}

// codeDeleted is the problem code for a read that cannot resume from a version because of a deletion.
const codeDeleted = "deleted"

// checkDeletions checks that each deletion was requested and covers a prefix of each of its streams.
func (v *evidence) checkDeletions(verdict *Verdict) {
	for i := range v.log {
		e := stored(&v.log[i])
		if !event.IsDeletion(&e) {
			continue
		}
		body, err := event.DecodeDeletion(&e)
		if err != nil {
			verdict.problem("position %d is not a valid deletion: %v", i+1, err)
			continue
		}
		for j := range body.Streams {
			d := &body.Streams[j]
			listed, err := d.Events()
			places := v.byStream[d.Stream]
			if err != nil || d.Through > v.versionAt(d.Stream, uint64(i)) || uint64(len(listed)) > d.Through {
				verdict.problem("the deletion at position %d does not match the versions that stream %q had: %v", i+1, d.Stream, err)
				continue
			}
			for k, p := range listed {
				versionIndex := int(d.Through) - len(listed) + k
				if places[versionIndex] != int(p)-1 {
					verdict.problem("the deletion at position %d has position %d for version %d of stream %q, which is at %d", i+1, p, versionIndex+1, d.Stream, places[versionIndex]+1)
					break
				}
			}
			requested := slices.ContainsFunc(v.requests[d.Stream], func(op *history.Op) bool {
				asksWhole := d.Whole && op.Delete.Before == 0
				asksTruncation := !d.Whole && op.Delete.Before == d.Through+1
				return op.Start <= v.seen[i] && (asksWhole || asksTruncation)
			})
			expired := body.Expired == history.ExpiringCategory && event.Category(d.Stream) == body.Expired
			if !requested && !expired {
				verdict.problem("no client requested the deletion of stream %q through version %d at position %d", d.Stream, d.Through, i+1)
			}
		}
	}
}

// checkGone checks that each acknowledged deletion covers the events acknowledged before it. It returns the earliest
// such deletion for each log index.
func (v *evidence) checkGone(verdict *Verdict) map[int]*history.Op {
	firstDeletion := map[int]*history.Op{}
	for i := range v.h.Ops {
		op := &v.h.Ops[i]
		if op.Delete == nil || op.Outcome != history.OK {
			continue
		}
		verdict.Counts["deletions"]++
		through := v.versionAt(op.Delete.Stream, v.least(op))
		before := op.Delete.Before
		if before > 0 {
			through = min(through, before-1)
		}
		for _, place := range v.byStream[op.Delete.Stream][:through] {
			if v.deleted[place] == 0 {
				verdict.problem("%s was acknowledged, but %s at position %d is not deleted", opName(op), eventName(&v.log[place]), place+1)
				break
			}
			earliest := firstDeletion[place]
			if earliest == nil || op.End < earliest.End {
				firstDeletion[place] = op
			}
		}
	}
	return firstDeletion
}

// broke reports whether, as of a position, a deletion prevents r from resuming at its version.
func (v *evidence) broke(r *history.Read, position uint64) bool {
	if r.After == 0 {
		return false
	}
	places := v.byStream[r.Stream][:v.versionAt(r.Stream, min(position, uint64(len(v.log))))]
	if r.After < uint64(len(places)) {
		deletedAt := v.deleted[places[r.After]]
		if deletedAt > 0 && deletedAt <= position {
			return true
		}
	}
	return slices.ContainsFunc(v.ends[r.Stream], func(e end) bool { return e.through == r.After && uint64(e.place) < position })
}

// misrepeated returns what is wrong with the response to an append whose events may have been deleted, or "".
func (v *evidence) misrepeated(op *history.Op) string {
	deletedAt := uint64(0) // position of the earliest deletion of any of the append's events
	for i := range op.Append.Events {
		place, ok := v.at[keyOf(&op.Append.Events[i])]
		if !ok || v.deleted[place] == 0 {
			continue
		}
		if deletedAt == 0 || v.deleted[place] < deletedAt {
			deletedAt = v.deleted[place]
		}
	}
	switch {
	case deletedAt == 0 && op.Append.Deleted:
		return "was told that its events were deleted, which they never were"
	case deletedAt > 0 && op.Append.Deleted && deletedAt > v.most(op.End):
		return fmt.Sprintf("was told that its events were deleted, which they were only later, at position %d", deletedAt)
	case deletedAt > 0 && !op.Append.Deleted && deletedAt <= v.least(op):
		return fmt.Sprintf("was not told that its events were deleted at position %d", deletedAt)
	case op.Append.Deleted && !op.Append.Duplicate:
		return "was told that it appended events that are deleted"
	}
	return ""
}

// totalProjection counts the events of the workload in one row.
const totalProjection = "visit-total"

// checkShrunk checks that the total never counts fewer events than before.
func (v *evidence) checkShrunk(verdict *Verdict) {
	var totals []*history.Op
	for i := range v.h.Ops {
		op := &v.h.Ops[i]
		s := op.State
		readsTotal := s != nil && s.Projection == totalProjection && op.Outcome == history.OK
		if readsTotal && !s.Past() && !s.History && len(s.Rows) == 1 {
			totals = append(totals, op)
		}
	}
	slices.SortStableFunc(totals, func(a, b *history.Op) int { return cmp.Compare(a.State.AsOf, b.State.AsOf) })
	for i := 1; i < len(totals); i++ {
		before, now := totals[i-1], totals[i]
		if now.State.Rows[0].Events < before.State.Rows[0].Events {
			verdict.problem("%s got a total of %d events as of position %d, fewer than the %d as of position %d, in %s", opName(now), now.State.Rows[0].Events,
				now.State.AsOf, before.State.Rows[0].Events, before.State.AsOf, opName(before))
		}
	}
}

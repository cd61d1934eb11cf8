package check

import (
	"fmt"
	"slices"

	"cairn/jepsen-lite/history"
)

var reads = checker{
	"reads",
	"Every response has the content of the final log as of its position. Linearizable reads need a quorum and have everything acknowledged before, local reads are as new as requested, and none has events that were sent later.",
	checkReads,
}

func checkReads(v *evidence, _ Options, verdict *Verdict) {
	var local, linear, events int
	pauses := majorityPauses(v.h)
	for _, op := range v.reads {
		r := op.Read
		events += len(r.Events)
		if r.Local {
			local++
		} else {
			linear++
			for _, pause := range pauses {
				if pause.Paused[0] < op.Start && op.End < pause.Paused[1] {
					verdict.problem("%s succeeded without a quorum, during the %s", opName(op), pause.What)
				}
			}
			if earlier, ok := v.known.before(op.Start); ok && r.Position < earlier.position {
				verdict.problem("%s read as of position %d, though position %d was in an earlier response, to %s", opName(op), r.Position, earlier.position, opName(earlier.op))
			}
		}
		if r.Position < r.MinPosition {
			verdict.problem("%s read as of position %d, not of at least %d as requested", opName(op), r.Position, r.MinPosition)
		}
		if r.Position > uint64(len(v.log)) {
			verdict.problem("%s read as of position %d, but the final log ends at %d", opName(op), r.Position, len(v.log))
			continue
		}
		maxPosition := v.most(op.End)
		if r.Position > maxPosition {
			verdict.problem("%s read as of position %d, but %s at position %d was sent later", opName(op), r.Position, eventName(&v.log[maxPosition]), maxPosition+1)
		}
		fault := v.misread(r, v.most(op.End))
		if fault != "" {
			verdict.problem("%s, as of position %d: %s", opName(op), r.Position, fault)
		}
	}

	verdict.Detail = fmt.Sprintf("%s and %s with %s", count(linear, "linearizable read"), count(local, "local read"), count(events, "event"))
}

// majorityPauses returns the pauses of a majority that overlapped no other fault. No quorum round can complete during one.
// With real clocks, a leader steps down before it is replaced, so a skipped round rarely causes a stale read.
func majorityPauses(h *history.History) []history.Fault {
	return slices.DeleteFunc(slices.Clone(h.Faults), func(f history.Fault) bool {
		if 2*len(f.Nodes) <= len(h.Nodes) || f.Paused[1] == 0 {
			return true
		}
		return slices.ContainsFunc(h.Faults, func(other history.Fault) bool {
			return other.Nemesis != f.Nemesis && other.Start < f.End && f.Start < other.End
		})
	})
}

// misread returns how a read's response differs from the final log as of r.Position, or "". The final log must contain
// that position. most is an upper bound on the log's length at the time. A node may omit events deleted after
// r.Position.
func (v *evidence) misread(r *history.Read, most uint64) string {
	var places []int // log indexes of the stream's events, for a single-stream read
	end := r.Position
	if r.Stream != "" {
		places = v.byStream[r.Stream]
		end = v.versionAt(r.Stream, r.Position)
		version := v.shownAt(r.Stream, r.Position, r.Position)
		if r.Version != version && r.Version != v.shownAt(r.Stream, r.Position, most) {
			return fmt.Sprintf("stream %q is at version %d, not %d", r.Stream, version, r.Version)
		}
	}

	var want []int
	for n := r.After; n < end && (r.Limit == 0 || len(want) < r.Limit); n++ {
		place := int(n)
		if places != nil {
			place = places[n]
		}
		deletedAt := v.deleted[place]
		// An event that was deleted after the read's position, but possibly before its response, is optional.
		if deletedAt == 0 || deletedAt > r.Position && (deletedAt > most || has(r.Events, &v.log[place])) {
			want = append(want, place)
		}
	}

	if len(r.Events) != len(want) {
		return fmt.Sprintf("%s instead of %d", count(len(r.Events), "event"), len(want))
	}
	for i, place := range want {
		got, stored := &r.Events[i], &v.log[place]
		fault := unlikeGiven(got, stored, r.Raw)
		if fault != "" {
			return fmt.Sprintf("event %d of the response, %s, differs in %s from %s at position %d", i+1, eventName(got), fault, eventName(stored), place+1)
		}
	}
	return ""
}

func has(events []history.Event, e *history.Event) bool {
	return slices.ContainsFunc(events, func(other history.Event) bool { return keyOf(&other) == keyOf(e) })
}

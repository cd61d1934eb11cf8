package check

import (
	"fmt"

	"cairn/jepsen-lite/history"
)

var sessions = checker{
	"sessions",
	"Every session read reflects the earlier writes of its session (read-your-writes) and its earlier reads (monotonic reads), on any node and in any process.",
	checkSessions,
}

// sessionWorkload has one session per client, whose operations do not overlap.
const sessionWorkload = "session"

// checkSessions compares only positions. The checkers of reads and rows compare each response with the log at its position.
func checkSessions(v *evidence, _ Options, verdict *Verdict) {
	written := map[int]mark{} // by client
	read := map[int]mark{}
	total := 0
	for i := range v.h.Ops {
		op := &v.h.Ops[i]
		if op.Workload != sessionWorkload {
			continue
		}
		if op.Read == nil && op.State == nil {
			position := v.revealedBy(op)
			if position > written[op.Client].position {
				written[op.Client] = mark{op.End, position, op}
			}
			continue
		}
		if op.Outcome != history.OK {
			continue
		}
		total++
		position := reached(op)
		lastWrite := written[op.Client]
		if position < lastWrite.position {
			verdict.problem("read-your-writes: %s read as of position %d, but %s had reached %d", opName(op), position, opName(lastWrite.op), lastWrite.position)
		}
		lastRead := read[op.Client]
		if position < lastRead.position {
			verdict.problem("monotonic reads: %s read as of position %d, but %s had reached %d", opName(op), position, opName(lastRead.op), lastRead.position)
		} else {
			read[op.Client] = mark{op.End, position, op}
		}
	}
	if len(written) > 0 && total == 0 {
		verdict.undecided("no session read succeeded")
	}
	verdict.Detail = fmt.Sprintf("%s in %s", count(total, "read"), count(len(read), "session"))
}

// revealedBy returns the lowest position at which a read agrees with the response to a write, or 0.
func (v *evidence) revealedBy(op *history.Op) uint64 {
	switch {
	case op.Delete != nil && op.Delete.Events > 0:
		places := v.byStream[op.Delete.Stream]
		last := op.Delete.First - 1
		if 0 < last && last <= uint64(len(places)) {
			return v.deleted[places[last-1]]
		}
	case op.Append != nil && op.Outcome == history.Refused && op.Code == conditionFailed:
		return v.outdatedAt(op.Append.Conditions[0])
	}
	return reached(op)
}

// outdatedAt returns the position of the append or deletion with which a stream left a version that it once had, or 0.
func (v *evidence) outdatedAt(c history.Condition) uint64 {
	places := v.byStream[c.Stream]
	finalVersion := uint64(len(places))
	var deletedAt uint64
	if 0 < c.Version && c.Version <= finalVersion {
		deletedAt = v.deleted[places[c.Version-1]]
	}
	if c.Version >= finalVersion {
		return deletedAt
	}
	appendedAt := uint64(places[c.Version]) + 1
	if deletedAt == 0 {
		return appendedAt
	}
	return min(appendedAt, deletedAt)
}

package check

import (
	"cmp"
	"fmt"
	"slices"
	"sort"
	"time"

	"cairn/jepsen-lite/history"
)

var recovery = checker{
	"recovery",
	"An append succeeds within 5 s after the last fault is healed. Time in which other programs used the processors does not count.",
	checkRecovery,
}

const recoveryTime = 5 * time.Second

// given returns the time between from and to, minus the share that other processes took from the run.
func (v *evidence) given(from, to time.Duration) time.Duration {
	if to == never {
		return never
	}
	available := to - from
	begin := time.Duration(0)
	for _, busy := range v.h.Busy {
		overlap := min(to, busy.At) - max(from, begin)
		if overlap > 0 {
			available -= overlap - busy.Given(overlap)
		}
		begin = busy.At
	}
	return available
}

// checkRecovery checks that appends resume after each fault. It skips faults that were healed during another fault, or too shortly before
// the next fault or the end of the run.
func checkRecovery(v *evidence, _ Options, verdict *Verdict) {
	var succeeded []time.Duration // when appends succeeded
	lastAppend := time.Duration(0)
	for i := range v.h.Ops {
		op := &v.h.Ops[i]
		if op.Append == nil {
			continue
		}
		lastAppend = max(lastAppend, op.End)
		if op.Outcome == history.OK {
			succeeded = append(succeeded, op.End)
		}
	}

	slices.Sort(succeeded)
	faults := slices.Clone(v.h.Faults)
	slices.SortStableFunc(faults, func(a, b history.Fault) int { return cmp.Compare(a.End, b.End) })
	var delays []time.Duration
	overlapped := 0
	short := 0
	for i := range faults {
		f := &faults[i]
		if f.End <= 0 || f.End < f.Start {
			verdict.problem("%s (%s) was never healed", f.What, f.Nemesis)
			continue
		}
		overlaps, nextFault := around(faults, i)
		if overlaps {
			overlapped++
			continue
		}
		delay := never
		n := sort.Search(len(succeeded), func(i int) bool { return succeeded[i] > f.End })
		if n < len(succeeded) {
			delay = succeeded[n] - f.End
		}
		// The workloads have stopped before partial faults. Unless a writer is active, only the liveness checker sees the recovery.
		idle := f.Nemesis == "partial" && !slices.ContainsFunc(v.h.Ops, func(op history.Op) bool {
			return op.Append != nil && op.End > f.End && op.Start < f.End+time.Second
		})
		nextFaultTooSoon := v.given(f.End, nextFault) < recoveryTime
		endedTooSoon := delay == never && v.given(f.End, lastAppend) < recoveryTime
		if idle || nextFaultTooSoon || endedTooSoon {
			short++
			continue
		}
		if delay == never || v.given(f.End, f.End+delay) > recoveryTime {
			verdict.problem("after %s (%s) was healed at %.3fs %s", f.What, f.Nemesis, f.End.Seconds(), late(delay))
			continue
		}
		delays = append(delays, delay)
	}

	slices.Sort(delays)
	verdict.Counts["recovered"] = int64(len(delays))
	verdict.Counts["skipped_overlapping"] = int64(overlapped)
	verdict.Counts["skipped_short"] = int64(short)
	verdict.Detail = fmt.Sprintf("recovered from %s", count(len(delays), "fault"))
	if len(delays) > 0 {
		median, worst := delays[len(delays)/2], delays[len(delays)-1]
		verdict.Detail += fmt.Sprintf(", median %v, worst %v", median.Round(time.Millisecond), worst.Round(time.Millisecond))
	}
	verdict.Detail += v.failovers()
	verdict.Detail += fmt.Sprintf("; not measured: %s within another fault, %s with too little time after", comma(overlapped), comma(short))
}

// failovers describes the time from a fault that hit the leader until an append succeeded that
// was sent after it. There is no limit, because without a majority no append can succeed.
func (v *evidence) failovers() string {
	var took []time.Duration
	for i := range v.h.Faults {
		f := &v.h.Faults[i]
		if !f.Leader {
			continue
		}
		first := never
		for j := range v.h.Ops {
			op := &v.h.Ops[j]
			if op.Append != nil && op.Outcome == history.OK && op.Start >= f.Start {
				first = min(first, op.End-f.Start)
			}
		}
		if first != never {
			took = append(took, first)
		}
	}

	if len(took) == 0 {
		return ""
	}
	slices.Sort(took)
	return fmt.Sprintf("; %s without the leader, first append after %d ms at the median, %d ms at worst",
		count(len(took), "fault"), took[len(took)/2].Milliseconds(), took[len(took)-1].Milliseconds())
}

// around reports whether another fault was active when faults[i] was healed, and when the next one
// began.
func around(faults []history.Fault, i int) (overlaps bool, next time.Duration) {
	f := &faults[i]
	next = never
	for j := range faults {
		other := &faults[j]
		switch {
		case j == i:
		case other.Start <= f.End && (other.End > f.End || other.End == f.End && j > i):
			overlaps = true // of faults healed at the same time only the last counts
		case other.Start > f.End:
			next = min(next, other.Start)
		}
	}
	return overlaps, next
}

func late(window time.Duration) string {
	if window == never {
		return "no append succeeded any more"
	}
	return fmt.Sprintf("the first append succeeded only %.3fs later", window.Seconds())
}

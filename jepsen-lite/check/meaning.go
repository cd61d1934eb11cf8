package check

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"slices"

	"cairn/event"
	"cairn/jepsen-lite/history"
)

var meaning = checker{
	"meaning",
	"The run was demanding enough to expose bugs: there were enough operations, every fault type took effect, and the nodes rolled and compressed segments, wrote savepoints, installed snapshots and compacted.",
	checkMeaning,
}

// defaultRate is the default of Options.Rate.
const defaultRate = 50

func checkMeaning(v *evidence, o Options, verdict *Verdict) {
	o.Rate = cmp.Or(o.Rate, defaultRate)
	if o.Worked == nil {
		o.Worked = defaultWorked
	}
	done := 0
	for i := range v.h.Ops {
		op := &v.h.Ops[i]
		if op.Outcome == history.OK && op.Process == nil && op.Start <= v.h.Length {
			done++
		}
	}

	rate := 0.0
	if v.h.Length > 0 {
		rate = float64(done) / v.given(0, v.h.Length).Seconds()
	}
	if rate < o.Rate {
		verdict.undecided("%.1f operations a second were acknowledged, fewer than %g", rate, o.Rate)
	}
	checkStruck(v, verdict)
	checkUsed(v, verdict)
	for _, counter := range o.Worked {
		sum := int64(0)
		for i := range v.h.Nodes {
			sum += v.h.Nodes[i].Worked[counter]
		}
		_, upgraded := v.upgraded(event.ClusterVersionPacked)
		mayInstall := v.h.Nemeses == nil || slices.Contains(v.h.Nemeses, "install") || slices.Contains(v.h.Nemeses, "late-raft")
		exempt := counter == "installs" && !mayInstall || counter == "packing" && upgraded
		if sum <= 0 && !exempt {
			verdict.undecided("no node had any %s", counter)
		}
	}

	verdict.Detail = fmt.Sprintf("%s acknowledged, %.1f/s; %s", count(done, "operation"), rate, count(len(v.h.Faults), "fault"))
}

// checkStruck checks that every requested kind of fault occurred and showed an effect at least
// once. A single fault may come at a bad time and show none.
func checkStruck(v *evidence, verdict *Verdict) {
	injected := map[string]int{}
	effective := map[string]int{}
	for i := range v.h.Faults {
		f := &v.h.Faults[i]
		injected[f.Nemesis]++
		if f.TookEffect() {
			effective[f.Nemesis]++
		}
	}
	kinds := slices.AppendSeq(slices.Clone(v.h.Nemeses), maps.Keys(injected))
	slices.Sort(kinds)
	for _, kind := range slices.Compact(kinds) {
		switch {
		case injected[kind] == 0:
			verdict.undecided("there was no fault of the nemesis %s", kind)
		case effective[kind] == 0:
			verdict.undecided("nothing shows that the nemesis %s took effect, in %s", kind, count(injected[kind], "fault"))
		}
	}
}

// leastUse is how often each requested workload must have succeeded.
const leastUse = 3

// checkUsed checks that every requested workload completed enough operations.
func checkUsed(v *evidence, verdict *Verdict) {
	succeeded := map[string]int{follow: len(v.h.Deliveries)}
	refused := map[string]int{}
	rowReads := map[string]int{}
	var erased, deleted int
	for i := range v.h.Ops {
		op := &v.h.Ops[i]
		switch {
		case op.Outcome == history.OK && op.Append != nil:
			succeeded[op.Workload]++
		case op.Outcome == history.OK && op.State != nil:
			rowReads[op.Workload]++
		case op.Outcome == history.OK && op.Erase != nil:
			erased++
		case op.Outcome == history.OK && op.Delete != nil && op.Delete.Events > 0:
			deleted++
		case op.Code == codeGuardFailed:
			refused[op.Workload]++
		}
	}

	for _, workload := range v.h.Workloads {
		if succeeded[workload] < leastUse {
			verdict.undecided("workload %s: only %d operations succeeded", workload, succeeded[workload])
		}
		if workload == erasureWorkload {
			checkSearched(v, verdict)
		}
		switch {
		case workload == bankWorkload && refused[workload] < leastUse:
			verdict.undecided("workload %s: only %d appends were refused by its guard", workload, refused[workload])
		case workload == rowsWorkload && rowReads[workload] < leastUse:
			verdict.undecided("workload %s: only %d reads of rows succeeded", workload, rowReads[workload])
		case workload == erasureWorkload && erased < v.leastDone(event.ClusterVersionErasure, func(op *history.Op) bool { return op.Erase != nil }):
			verdict.undecided("workload %s: only %d erasures succeeded", workload, erased)
		case workload == deletionWorkload && deleted < v.leastDone(event.ClusterVersionDeletions, func(op *history.Op) bool { return op.Delete != nil }):
			verdict.undecided("workload %s: only %d deletions succeeded", workload, deleted)
		case workload == processWorkload && slices.Contains(v.h.Nemeses, "archive") && len(v.h.Restored) == 0:
			verdict.undecided("workload %s: no process went through a restore", workload)
		case workload == schemaWorkload && !v.defined().last().Types().Any():
			verdict.undecided("workload %s: no schema became active", workload)
		}
	}
}

// leastDone returns the required number of successes for operations that need a cluster version. If the run started on
// an older version, the number depends on how many were attempted after the upgrade.
func (v *evidence) leastDone(version uint32, kind func(*history.Op) bool) int {
	since, upgraded := v.upgraded(version)
	if !upgraded {
		return leastUse
	}
	tried := 0
	for i := range v.h.Ops {
		op := &v.h.Ops[i]
		if kind(op) && v.least(op) >= since {
			tried++
		}
	}
	return min(leastUse, tried/4)
}

// upgraded returns the position at which the cluster reached version to, and whether it started on an older version.
func (v *evidence) upgraded(to uint32) (since uint64, old bool) {
	since = uint64(len(v.log)) + 1
	for i := range v.log {
		var body struct {
			Born   uint32 `json:"cluster_version"`
			Raised uint32 `json:"version"`
		}
		e := &v.log[i]
		if e.Stream != event.StreamLog || json.Unmarshal(e.Data, &body) != nil {
			continue
		}
		version := max(body.Born, body.Raised)
		if version >= to {
			return uint64(i) + 1, old
		}
		if version > 0 {
			old = true
		}
	}
	return since, old
}

// checkSearched is a positive control for the search for erased data: the search must find data that was not erased, or
// its empty result proves nothing.
func checkSearched(v *evidence, verdict *Verdict) {
	if countZero(v.erased) == len(v.erased) {
		return // nothing was erased, so no search ran
	}
	for i := range v.h.Nodes {
		for _, kind := range []string{"answers", "files", "tables"} {
			n := &v.h.Nodes[i]
			if n.Traces.Kept[kind] == 0 {
				verdict.undecided("the search of the %s of %s found nothing, not even data that is not erased", kind, n.Name)
			}
		}
	}
}

// Workloads that must do more than append.
const (
	follow          = "follow"
	rowsWorkload    = "projection"
	schemaWorkload  = "schema-change-under-load"
	processWorkload = "process"
	// erasureWorkload writes marker strings, which the harness later searches for on the nodes.
	erasureWorkload  = "erasure"
	deletionWorkload = "deletion"
)

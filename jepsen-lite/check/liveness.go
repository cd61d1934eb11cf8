package check

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"cairn/jepsen-lite/history"
)

var liveness = checker{
	"liveness",
	"From 10 s into a partial fault, some node serves, every ready node serves within 1 s, every status names the fault, and the leader does not change. If one node is slow, a writer gets half of its normal rate. Equally slow nodes stay ready and keep their leader. A short stall of the leader causes no election, and only delays requests.",
	checkLiveness,
}

const (
	serveTime = time.Second
	// maxElections is how often the leader may change during the grace period. The first successor may be faulty too.
	maxElections = 2
)

func checkLiveness(v *evidence, _ Options, verdict *Verdict) {
	probes := 0
	rates := ""
	for i := range v.h.Episodes {
		e := &episode{Episode: &v.h.Episodes[i], evidence: v, verdict: verdict, reported: map[string]bool{}}
		e.checkService()
		e.checkProgress()
		e.checkStatuses()
		e.checkLeaders()
		rates += e.checkRate()
		probes += len(e.Probes)
	}
	verdict.Detail = fmt.Sprintf("%s in %s", count(probes, "probe"), count(len(v.h.Episodes), "episode")) + rates
}

// episode checks one history.Episode.
//
// An episode is a period in which the harness probes the nodes and records their statuses, typically under one lasting
// fault. The cluster has a grace period to react, so most checks ignore what was observed before its end.
type episode struct {
	*history.Episode
	evidence *evidence
	verdict  *Verdict
	reported map[string]bool // by node and message format
}

// due reports whether the grace period was over at a time.
func (e *episode) due(at time.Duration) bool {
	return e.evidence.given(e.Start, at) >= e.Expect.Grace()
}

// problem reports only the first violation of each kind at each node, because every later probe would repeat it.
func (e *episode) problem(node string, at time.Duration, format string, args ...any) {
	if !e.reported[node+format] {
		e.reported[node+format] = true
		e.verdict.problem("%s, after %.1fs (at %.3fs): %s: %s", e.Fault, (at - e.Start).Seconds(), at.Seconds(), node, fmt.Sprintf(format, args...))
	}
}

// checkService requires that ready nodes serve, and that at least one node does so in every probe after the grace period.
func (e *episode) checkService() {
	lapsed := map[string]bool{} // for each probed node, whether it ever failed to serve
	stalls := 0
	for _, probe := range e.Probes {
		if !e.due(probe.At) {
			continue
		}
		if !probe.Ready && e.Expect != history.Degraded {
			e.problem(probe.Node, probe.At, "not ready: %s", probe.Unready)
		}
		serves := probe.Failed == "" && e.evidence.given(probe.At, probe.At+probe.Slowest) <= serveTime+e.Stall
		switch {
		case e.Expect == history.Overloaded: // any latency is acceptable
			lapsed[probe.Node] = false
		case probe.Node != history.AnyNode:
			lapsed[probe.Node] = lapsed[probe.Node] || !probe.Ready || !serves
			if probe.Ready && !serves {
				e.problem(probe.Node, probe.At, "ready, but does not serve: %s", cmp.Or(probe.Failed, "a request took "+probe.Slowest.String()))
			}
		case probe.Failed != "":
			e.problem(probe.Node, probe.At, "the client does not find a node that serves: %s", probe.Failed)
		case !serves:
			stalls++
			if stalls > 1 { // a client may need one timeout to notice the fault
				e.problem(probe.Node, probe.At, "the client keeps returning to a node that does not serve")
			}
		}
	}

	for _, failed := range lapsed {
		if !failed {
			return
		}
	}

	if len(lapsed) == 0 {
		e.verdict.undecided("%s: no node was probed after the grace period", e.Fault)
		return
	}
	e.verdict.problem("%s: no node was ready and served throughout", e.Fault)
}

// checkRate requires that one writer gets at least half of its normal rate, and describes both rates.
func (e *episode) checkRate() string {
	if e.Normal == (history.Pace{}) {
		return ""
	}
	rate := func(p history.Pace) float64 {
		return float64(p.Appends) / max(e.evidence.given(p.Start, p.End), 1).Seconds()
	}
	text := fmt.Sprintf("%s: one writer made %.0f appends/s, and %.0f before the fault", e.Fault, rate(e.Writer), rate(e.Normal))
	if e.Normal.Appends == 0 || 2*rate(e.Writer) < rate(e.Normal) {
		e.verdict.problem("%s", text)
	}
	return "; " + text
}

// checkProgress requires that an overloaded cluster still acknowledges appends, although some may time out.
func (e *episode) checkProgress() {
	if e.Expect != history.Overloaded || len(e.Probes) == 0 {
		return
	}
	end := e.Probes[len(e.Probes)-1].At
	middle := (e.Start + end) / 2
	progressed := slices.ContainsFunc(e.evidence.h.Ops, func(op history.Op) bool {
		acknowledged := op.Append != nil && op.Outcome == history.OK
		return acknowledged && middle <= op.End && op.Start <= end
	})
	if !progressed {
		e.verdict.problem("%s: no append was acknowledged in the second half", e.Fault)
	}
}

// checkStatuses requires that the nodes report a fault if there is one, and none otherwise.
func (e *episode) checkStatuses() {
	if !slices.ContainsFunc(e.Statuses, func(status history.Status) bool { return e.due(status.At) }) {
		e.verdict.undecided("%s: no status was requested after the grace period", e.Fault)
	}
	suspected := func(node string) bool { return slices.Contains(e.Suspects, node) }
	for _, status := range e.Statuses {
		// A faulty node cannot always tell whether it or its peers are at fault.
		namesSuspect := slices.ContainsFunc(status.Suspects, suspected) || suspected(status.Node) && len(status.Suspects) > 0
		switch {
		case !e.due(status.At) || status.Error != "" && e.exited(status):
		case status.Error != "":
			e.problem(status.Node, status.At, "no status: %s", status.Error)
		case e.Expect != history.Degraded && (status.Alert || len(status.Suspects) > 0):
			e.problem(status.Node, status.At, "reports a problem although no node is faulty, and suspects %v", status.Suspects)
		case len(e.Suspects) == 0:
		case !namesSuspect:
			e.problem(status.Node, status.At, "the status suspects %v instead of one of %v", status.Suspects, e.Suspects)
		case !status.Alert:
			e.problem(status.Node, status.At, "the metrics raise no alert")
		case e.Fragile && status.Survives > 0:
			e.problem(status.Node, status.At, "the status claims that the cluster survives another failure")
		}
	}
}

// exited reports whether the node had exited or was exiting, as it does when its disk hangs. The processes checker decides
// whether the exit was justified.
func (e *episode) exited(s history.Status) bool {
	return slices.ContainsFunc(e.evidence.h.Exits, func(x history.Exit) bool {
		return x.Node == s.Node && e.Start <= x.At && x.At <= s.At+excuse
	})
}

// checkLeaders requires that elections are few, and end with the grace period.
func (e *episode) checkLeaders() {
	term := uint64(0)
	elections := 0
	for _, s := range e.Statuses {
		if s.Leader == "" || s.Term <= term {
			continue
		}
		if term > 0 {
			elections++
			// An election at the end of the grace period only shows in the next status.
			afterGrace := e.due(max(e.Start, s.At-serveTime))
			tooMany := elections > maxElections && !e.Unsteady
			if afterGrace || tooMany {
				e.problem(s.Leader, s.At, "leadership is not stable: won election %d of the episode, in term %d", elections, s.Term)
			}
		}
		term = s.Term
	}
}

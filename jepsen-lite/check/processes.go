package check

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"cairn/jepsen-lite/history"
)

var processes = checker{
	"processes",
	"Nodes stop cleanly on request. They exit on their own only because of a fault, and log the reason. None crashes, panics or keeps running when it must exit.",
	checkProcesses,
}

// excuse is how long after a fault a node's exit is still attributed to that fault.
const excuse = 5 * time.Second

// stallLimit is the 15 seconds for which a node waits for a write, less one because a fault begins before it is recorded.
const stallLimit = 14 * time.Second

// ended lists the statuses with which a node may exit on its own. Status 10 means that it cannot restart without
// intervention, for example because it was removed.
var ended = []int{1, 10}

// mayEnd returns the fault types that can make a node exit: disk failure, damage to open files, and removal from the cluster.
func mayEnd() []string { return []string{"disk", "partial", "membership", "damage"} }

func checkProcesses(v *evidence, _ Options, verdict *Verdict) {
	for _, find := range v.h.Finds {
		verdict.problem("%s", find)
	}

	for i := range v.h.Exits {
		exit := &v.h.Exits[i]
		verdict.Counts[exit.How]++
		switch {
		case exit.How == history.Stopped && exit.Code != 0:
			verdict.problem("%s was stopped and exited with %s at %.3fs: %s", exit.Node, exit.Status, exit.At.Seconds(), exit.LastLine)
		case exit.How == history.Itself && (!slices.Contains(ended, exit.Code) || !strings.Contains(exit.LastLine, "cairn-node: ")):
			verdict.problem("%s crashed with %s at %.3fs: %s", exit.Node, exit.Status, exit.At.Seconds(), exit.LastLine)
		case exit.How == history.Itself && !v.excused(exit):
			verdict.problem("%s exited on its own at %.3fs, without a fault that explains it: %s", exit.Node, exit.At.Seconds(), exit.LastLine)
		}
	}

	for i := range v.h.Nodes {
		node := &v.h.Nodes[i]
		if node.Panics > 0 {
			verdict.problem("%s: %s of request handlers", node.Name, count(node.Panics, "panic"))
		}
	}

	verdict.Detail = fmt.Sprintf("%d processes were killed, %d stopped when asked, %d exited on their own",
		verdict.Counts[history.Killed], verdict.Counts[history.Stopped], verdict.Counts[history.Itself])
}

// excused reports whether a fault on the node explains its exit.
func (v *evidence) excused(e *history.Exit) bool {
	return slices.ContainsFunc(v.h.Faults, func(f history.Fault) bool {
		duringFault := f.Start <= e.At && e.At <= f.End+excuse
		// On a busy machine, "usurp" can hold up a write for so long that the node must exit.
		stalled := f.Nemesis == "usurp" && min(e.At, f.End)-f.Start >= stallLimit && strings.HasSuffix(e.LastLine, "the disk stalls")
		return (stalled || slices.Contains(mayEnd(), f.Nemesis)) && slices.Contains(f.Nodes, e.Node) && duringFault
	})
}

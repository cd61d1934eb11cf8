package drill

import (
	"cmp"
	"fmt"
	"slices"

	"cairn/client"
	"cairn/jepsen-lite/history"
)

const (
	// outageGap is the number of seconds after a failure from which a success ends an outage. Earlier successes do not,
	// because a proxy may alternate between a failed node and healthy ones.
	outageGap = 2
	// mostOutages is the maximum number of outages described in the notes.
	mostOutages = 10
)

// Outage is an interval during which attempts at one address failed.
type Outage struct {
	Address string  `json:"address"`
	At      float64 `json:"at"`
	Seconds float64 `json:"seconds"`
	Failed  int     `json:"failed"`
	Failure string  `json:"failure"` // error of the first attempt
}

// failed reports whether op got an error or no response. Conflicts are expected, because the clients compete.
func failed(op *history.Op) bool {
	return op.Outcome != history.OK && op.Code != client.CodeConditionFailed
}

// addOutages groups the failures in ops, which are sorted by start, and describes the longest outages in the notes.
func (r *Result) addOutages(ops []history.Op) {
	open := map[string]int{} // index of each address's current outage
	for i := range ops {
		op := &ops[i]
		index, isOpen := open[op.Node]
		if !failed(op) {
			if isOpen && op.Start.Seconds() > r.Outages[index].At+r.Outages[index].Seconds+outageGap {
				delete(open, op.Node)
			}
			continue
		}
		if !isOpen {
			index = len(r.Outages)
			open[op.Node] = index
			r.Outages = append(r.Outages, Outage{Address: op.Node, At: op.Start.Seconds(), Failure: op.Detail})
		}
		outage := &r.Outages[index]
		outage.Failed++
		outage.Seconds = max(outage.Seconds, op.End.Seconds()-outage.At)
	}
	longest := slices.SortedStableFunc(slices.Values(r.Outages), func(a, b Outage) int { return cmp.Compare(b.Seconds, a.Seconds) })
	for _, outage := range longest[:min(len(longest), mostOutages)] {
		r.Notes = append(r.Notes, fmt.Sprintf("Attempts at %s failed for %s from %s (%d in total).", outage.Address, Duration(outage.Seconds), Clock(outage.At), outage.Failed))
	}
	if len(longest) > mostOutages {
		r.Notes = append(r.Notes, fmt.Sprintf("These are the longest of %d outages.", len(longest)))
	}
}

package offline

import (
	"fmt"
	"strings"
)

// Survivor is a node of the cluster that is or may be alive.
type Survivor struct {
	ID, Address string
	Successor   string // ID of the node's log if it was recovered from this one, and "" otherwise
	Doubt       string // set if liveness is uncertain: something listens at the address but did not respond to the probe as expected
}

// SurvivorsError means that recovery was refused because other nodes may be alive.
type SurvivorsError struct{ Survivors []Survivor }

// Error lists the nodes and what to do.
func (e *SurvivorsError) Error() string {
	var all []string
	for _, s := range e.Survivors {
		switch {
		case s.Successor != "":
			all = append(all, fmt.Sprintf("%s at %s was recovered as log %s: start this node with an empty directory, and it joins that cluster; "+
				"keep the old directory, because it may have events which that log lacks", s.ID, s.Address, s.Successor))
		case s.Doubt == "":
			all = append(all, fmt.Sprintf("%s is alive at %s: if more than half of the nodes still have intact data, start them; "+
				"if not, stop it, recover the directory with the highest term and index, and move the contents of each other one into a new subdirectory .old-N (such as .old-1; on Kubernetes, follow docs/kubernetes.md#lost-the-quorum instead)", s.ID, s.Address))
		default:
			all = append(all, fmt.Sprintf("%s may be alive, because something responds at %s (%s): stop it, or if it is lost and something else uses its address, give --lost %s",
				s.ID, s.Address, s.Doubt, s.ID))
		}
	}
	return strings.Join(all, "; ")
}

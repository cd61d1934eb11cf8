package node

import "slices"

// action is one step of a repair at startup.
type action string

const (
	actCorrect action = "correct" // repair a file of the event log locally
	actFetch   action = "fetch"   // download intact segments from a running node
	actMerge   action = "merge"   // assemble a segment from the damaged copies of all nodes
	actRebuild action = "rebuild" // rebuild the state from the event log
	actAsk     action = "ask"     // ask whether the other nodes have a quorum
	actWait    action = "wait"    // pause, and then try the other nodes again

	// These actions end the repair.
	actOpen    action = "open"    // continue the start
	actRestart action = "restart" // continue in a new process
	actRejoin  action = "rejoin"  // move the data aside, and join as a new server
	actStop    action = "stop"    // leave the repair to an operator
)

// remedies lists the actions that can repair each kind of damage, cheapest first. Nothing repairs metadata that
// offline.RepairMetadata has not restored, because the node may have lost a vote or an acknowledged entry.
var remedies = map[damageKind][]action{
	damagedSegment: {actCorrect, actFetch, actMerge},
	damagedErased:  {actCorrect},
	damagedState:   {actRebuild},
}

// situation is everything that determines the next action.
type situation struct {
	kind     damageKind
	tried    []action // the actions that have not helped
	opened   bool     // this process has failed to open the data, and cannot close it
	needed   bool     // the node is known to need the damaged file, although it has not opened its data
	diskFull bool     // a remedy has failed for lack of space
	alone    bool     // the node knows no other node
	quorum   bool     // the other nodes have a quorum without this one
	timedOut bool     // this process has waited peerPatience for the other nodes
}

// remedy returns the first remedy that may still help, or "".
func (s situation) remedy() action {
	for _, a := range remedies[s.kind] {
		if !slices.Contains(s.tried, a) {
			return a
		}
	}
	return ""
}

// plan returns the next action. The first matching row applies.
func plan(s situation) action {
	stuck := s.alone || s.diskFull
	copyMayAppear := s.kind == damagedSegment && !s.opened && !s.timedOut
	switch {
	case s.kind == undamaged:
		return actOpen
	case s.remedy() != "" && s.opened:
		return actRestart
	case s.remedy() != "":
		return s.remedy()
	case stuck && s.opened:
		return actStop
	case stuck:
		return actOpen
	case copyMayAppear:
		return actWait
	case !s.opened && !s.needed: // the node may be able to run without the file
		return actOpen
	case s.quorum:
		return actRejoin
	case !slices.Contains(s.tried, actAsk):
		return actAsk
	case s.timedOut: // an operator may have put the file back
		return actRestart
	}
	return actWait
}

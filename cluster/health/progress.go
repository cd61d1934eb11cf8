package health

import (
	"slices"
	"time"
)

// stallSyncs is how many syncs a healthy follower may wait for between two entries: those of the Raft messages that carry
// an entry and its commit index, and those of a snapshot, which can block writes to the same files.
const stallSyncs = 4

// progress tracks whether this node applies entries. How far it is behind does not matter.
type progress struct {
	applied uint64 // the applied index at the last tick
	idle    int    // consecutive ticks in which the node applied nothing
	stalled int    // consecutive ticks in which it was also behind another
	grace   int    // how many of those ticks any voter might spend waiting for its disk
	cutOff  bool   // it lost its leader and its links to a quorum, and replication has not resumed
}

// next returns the progress after a tick.
func (p progress) next(s State, e *Evidence, interval time.Duration) progress {
	leader := e.Leader()
	behind := e.anyAhead(s.Applied)
	idle := s.Applied == p.applied
	waiting := p.cutOff && idle && (behind || !e.connects(e.self, leader))
	isolated := s.Leader == "" && !e.canLead(e.self, e.voters, e.connects)

	p.applied = s.Applied
	p.cutOff = waiting || isolated
	p.idle = streak(p.idle, idle)
	p.stalled = streak(p.stalled, leader != "" && behind && idle)
	if p.stalled == 0 {
		p.grace = 0
	} else if p.stalled <= faultTicks+p.grace { // a stall that was reported stays reported
		spent := min(p.grace, p.stalled) // the rest is withdrawn if the disks recover
		diskWait := stallSyncs * fastest(e.voters, e.syncHigh)
		p.grace = max(spent, int(diskWait/interval))
	}
	return p
}

// stalledAt reports whether the node has been stuck at an applied index for too long.
func (p progress) stalledAt(applied uint64) bool {
	return applied == p.applied && p.stalled >= faultTicks+p.grace
}

// reconnectingAt reports whether the node still waits for its first entry after a partition. Heartbeats and probes can resume
// seconds before entries, which wait for a TCP retransmission.
func (p progress) reconnectingAt(applied uint64, e *Evidence) bool {
	return p.cutOff && applied == p.applied && e.anyAhead(applied)
}

// If the fit voters elect no leader within electionTicks, they have a fault that the probes miss. Any voter may then
// lead for fallbackTicks, doubled with each repetition.
const (
	electionTicks = 8
	fallbackTicks = 60
)

// fallback tracks whether elections make progress while some voters are unfit.
type fallback struct {
	leaderless  int // consecutive ticks with unfit voters and no leader
	remaining   int // ticks in which any voter may still lead
	repetitions int // fallbacks since the last tick with a fit leader
}

// next returns the fallback after a tick.
func (f fallback) next(d *Diagnosis) fallback {
	leader := d.Leader()
	f.leaderless = streak(f.leaderless, leader == "" && len(d.Unfit) > 0)
	f.remaining = max(0, f.remaining-1)
	if f.leaderless >= electionTicks {
		f.remaining = fallbackTicks << f.repetitions
		f.repetitions++
	} else if leader != "" && !slices.Contains(d.unfit(), leader) {
		f.repetitions = 0
	}
	return f
}

package health

import (
	"slices"
	"time"
)

// This file has the only definition of "behind". Readiness, subscriptions, reads that wait for a position, leadership transfers
// and promotions all use it.
//
// A server is behind once it lacks an entry that a voter had applied faultTicks ago. It stays behind until it has caught up,
// which means that it has the entries that the voters had applied one tick ago, or until it has lacked no such older entry
// for steadyTicks.
//
//   - The measure is time, because a number of entries says little: a busy follower that keeps up may lack hundreds of small
//     ones, and one that lacks ten large ones may need a minute.
//   - Servers are compared with each other and not with the commit index, so no load can make the most advanced voter behind.
//   - A stall that the heartbeat timeout tolerates is shorter than faultTicks.
//   - The gap between the two thresholds keeps a server whose lag fluctuates in one state. A steady lag within the gap does
//     not make a server behind, so it does not keep one behind either.
//   - Each report carries its sender's thresholds. A server that returns from a partition, a pause or a restart therefore
//     knows with the first report that it is behind. So does a joining server, which has no peers until it has received the Raft
//     configuration, and uses the reports of the members that probe it.

const (
	// entrySyncs is how many syncs a healthy follower may wait for between two entries: those of the Raft messages that carry
	// an entry and its commit index, and those of a snapshot, which can block writes to the same files.
	entrySyncs = 4
	// maxDiskTicks limits the extra ticks that a server gets for these syncs if all disks are slow.
	maxDiskTicks = 60
	// steadyTicks is how long a server must stay at or above BehindIndex to stop being behind without catching up.
	steadyTicks = 2 * faultTicks
	// catchUpChecks is how often per tick a node that is behind checks whether it has caught up.
	catchUpChecks = 10
)

// thresholds holds applied indexes of the recent past. Release 0.8 reports none.
type thresholds struct {
	BehindIndex   uint64 `json:"behind_index"`    // a server that has applied less is behind
	CaughtUpIndex uint64 `json:"caught_up_index"` // a server that has applied this much has caught up
}

// progress remembers how the cluster and this node have advanced.
type progress struct {
	highest []uint64 // the highest applied index known at each recent tick, newest last
	applied uint64   // this node's applied index at the last tick
	idle    int      // consecutive ticks in which this node applied nothing
	steady  int      // ticks since a diagnosis last found this node below BehindIndex

	callers map[string]callerReport // by server ID; the members that have recently probed this node while it was joining
}

// callerReport is the latest report of a member that a joining node does not know as a peer.
type callerReport struct {
	report
	age int // in ticks
}

// record adds a tick.
func (p *progress) record(applied uint64, e *Evidence) {
	p.idle = streak(p.idle, applied == p.applied)
	p.applied = applied
	p.steady++
	highest := max(applied, e.highest(func(r report) uint64 { return r.Applied }))
	for id, caller := range p.callers {
		highest = max(highest, caller.Applied)
		caller.age++
		p.callers[id] = caller
		if caller.age > faultTicks {
			delete(p.callers, id)
		}
	}
	p.highest = append(p.highest, highest)
	p.highest = p.highest[max(0, len(p.highest)-(faultTicks+maxDiskTicks+1)):]
}

// ticksAgo returns the highest applied index of an earlier tick, or 0 if this node did not run yet.
func (p *progress) ticksAgo(ticks int) uint64 {
	if ticks >= len(p.highest) {
		return 0
	}
	return p.highest[len(p.highest)-1-ticks]
}

// thresholds returns the thresholds that this node reports.
func (p *progress) thresholds(e *Evidence, interval time.Duration) thresholds {
	diskWait := entrySyncs * fastest(e.voters, e.syncHigh)
	diskTicks := min(int(diskWait/interval), maxDiskTicks)
	t := thresholds{BehindIndex: p.ticksAgo(faultTicks + diskTicks), CaughtUpIndex: p.ticksAgo(1 + diskTicks)}
	for _, caller := range p.callers {
		t.BehindIndex = max(t.BehindIndex, caller.BehindIndex)
		t.CaughtUpIndex = max(t.CaughtUpIndex, caller.CaughtUpIndex)
	}
	return t
}

// highest returns the highest value in the reports of the voters and of this node.
func (e *Evidence) highest(value func(report) uint64) uint64 {
	highest := value(e.reports[e.self])
	for _, id := range e.voters {
		highest = max(highest, value(e.reports[id]))
	}
	return highest
}

// CaughtUpIndex returns the Raft index that a server must have applied to have caught up.
func (e *Evidence) CaughtUpIndex() uint64 {
	// An isolated node forgets what its peers had applied, so its older threshold can be the higher one.
	return e.highest(func(r report) uint64 { return max(r.CaughtUpIndex, r.BehindIndex) })
}

// behindIndex returns the Raft index below which a server is behind.
func (e *Evidence) behindIndex() uint64 {
	return e.highest(func(r report) uint64 { return r.BehindIndex })
}

// judge applies the definition to this node's applied index, and reports whether it is behind. was is the previous result.
func (p *progress) judge(applied uint64, e *Evidence, was bool) bool {
	if applied < e.behindIndex() {
		p.steady = 0
		return true
	}
	return was && applied < e.CaughtUpIndex() && p.steady <= steadyTicks // the first of these ticks is the one that ended the lag
}

// Behind reports whether the latest report of a server showed that it is behind. The result outlasts the report until the link
// is down, because the transfer that makes a server catch up can delay its reports.
func (e *Evidence) Behind(id string) bool {
	r, fresh := e.reports[id]
	if !fresh {
		return slices.Contains(e.lastBehind, id)
	}
	if isOldRelease := r.Behind == nil; isOldRelease {
		return r.Applied < e.behindIndex()
	}
	return r.isBehind()
}

func (r report) isBehind() bool { return r.Behind != nil && *r.Behind }

// BehindFor returns for how long this node has been behind, including the ticks that it took to find out, or 0 if it is not.
func (d *Diagnosis) BehindFor() time.Duration {
	if d.behindSince.IsZero() {
		return 0
	}
	return time.Since(d.behindSince)
}

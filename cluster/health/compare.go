package health

import (
	"cmp"
	"fmt"
	"slices"
	"time"
)

// threshold defines "much slower than a peer" for one kind of latency.
// For example, with a factor of 8 and a margin of 12 ms, a latency of 20 ms is much slower than a peer's 1 ms.
type threshold struct {
	factor time.Duration // the multiple of the peer's latency
	margin time.Duration // added for noise
	floor  time.Duration // a lower latency is never slow
}

// An append waits for a round trip from the leader to a quorum, and for the leader to store and apply its entry. Every
// voter measures both, whether or not it leads. The cause of a lag does not matter: it may be packet loss, CPU throttling or a
// blocked write. No measure includes the wait behind other entries, so none depends on how many are in flight.
var (
	// A request can wait for three syncs in a row, so a disk below the floor still serves it within a second.
	slowSync  = threshold{factor: 4, floor: 250 * time.Millisecond}
	slowPing  = threshold{factor: 8, margin: 12 * time.Millisecond}
	slowEntry = threshold{factor: 8, margin: 40 * time.Millisecond}
	// This replaces slowEntry in a bare quorum, where fewer voters confirm the comparison.
	slowBareEntry = threshold{factor: 8, margin: 80 * time.Millisecond}
)

// nearerPercent is the longest round trip to a quorum, relative to a delayed voter's, with which another voter counts as faster.
// Packet loss that halves a distant writer's rate need not double the round trip of a ping.
const nearerPercent = 80

// slower reports whether one latency is much higher than a peer's. A peer's latency of 0 is unknown.
func (t threshold) slower(own, peer time.Duration) bool {
	return peer > 0 && own >= max(t.floor, t.margin+t.factor*peer)
}

// discounting allows for the queueing that a node's own load causes, because that load would follow the clients to any other node.
func (t threshold) discounting(queueing time.Duration) threshold {
	t.margin += t.factor * queueing
	return t
}

// fasterVoters counts the voters than which a latency is much slower.
func (e *Evidence) fasterVoters(t threshold, own time.Duration, of func(voter string) time.Duration) (faster int) {
	for _, id := range e.voters {
		if t.slower(own, of(id)) {
			faster++
		}
	}
	return faster
}

// Peers are represented by their high estimates, so that no node stands out when all slow down or recover at about the same time.
func (e *Evidence) syncHigh(id string) time.Duration  { return e.reports[id].SyncHigh }
func (e *Evidence) entryHigh(id string) time.Duration { return e.reports[id].EntryHigh }

// observe compares a server's measurements with those of the voters. late also has reports that are no longer fresh, because
// those from and to a lagging node arrive late.
func (e *Evidence) observe(id string, late *Evidence) observation {
	r := e.reports[id]
	best := fastest(without(e.voters, id), e.entryHigh)
	o := observation{
		disk:        symptom{always: e.diskSymptom(r.SyncLow), often: e.diskSymptom(r.SyncHigh), admitted: r.SlowDisk},
		slowLeader:  r.SlowLeader,
		slowEntries: slowEntry.slower(r.EntryHigh, max(best, time.Nanosecond)), // unknown peers excuse nothing
	}
	if slices.Contains(e.voters, id) {
		lateReport := late.reports[id]
		o.lag = symptom{always: late.lagSymptom(id, lateReport.EntryLow), admitted: lateReport.Lags}
		if !lateReport.Idle { // the high estimate of an idle node never changes
			o.lag.often = late.lagSymptom(id, lateReport.EntryHigh)
		}
	}
	return o
}

// diskSymptom describes a sync latency that is much higher than another voter's. Otherwise it returns "".
func (e *Evidence) diskSymptom(sync time.Duration) string {
	if e.fasterVoters(slowSync, sync, e.syncHigh) == 0 {
		return ""
	}
	return fmt.Sprintf("has a slow or hung disk: a sync takes %s or more", sync.Round(10*time.Millisecond))
}

// lagSymptom describes how a voter with the given latency of entries lags behind a majority. It returns "" if it does not.
func (e *Evidence) lagSymptom(id string, entry time.Duration) string {
	queueing := e.reports[id].highDelay(id) // after an overload, its peers' pings may recover later than its own
	needed := len(e.voters)/2 + 1
	delayIfNearer := func(other string) time.Duration {
		if 100*e.toQuorum(other, report.trip) > nearerPercent*e.toQuorum(id, report.trip) {
			return 0 // ignore a voter that would commit hardly faster, for example because it is as distant
		}
		return e.toQuorum(other, report.highDelay)
	}
	delay := e.toQuorum(id, report.delay)
	if e.fasterVoters(slowPing.discounting(queueing), delay, delayIfNearer) >= needed {
		return fmt.Sprintf("responds %s late on average: check for packet loss, a flapping link and CPU throttling", delay.Round(time.Millisecond))
	}

	limit := slowEntry
	if e.bareQuorum() {
		limit = slowBareEntry
		needed--
	}
	if e.fasterVoters(limit.discounting(queueing), entry, e.entryHigh) >= needed {
		return fmt.Sprintf("takes %s or more to store and apply an entry: check its disk and CPU", entry.Round(time.Millisecond))
	}
	return ""
}

// fastest returns the lowest latency of the given servers, or 0 if it is unknown.
func fastest(servers []string, latency func(server string) time.Duration) (least time.Duration) {
	for _, id := range servers {
		if d := latency(id); d > 0 && (least == 0 || d < least) {
			least = d
		}
	}
	return least
}

// bareQuorum reports whether so many voters are down that a quorum needs all the others.
func (e *Evidence) bareQuorum() bool {
	up := slices.DeleteFunc(slices.Clone(e.voters), func(id string) bool {
		return !slices.ContainsFunc(e.voters, func(other string) bool { return e.connects(id, other) })
	})
	return len(up) < len(e.voters) && len(up) == len(e.voters)/2+1
}

func (r report) delay(to string) time.Duration     { return r.Delays[to] }
func (r report) highDelay(to string) time.Duration { return max(r.Delays[to], r.HighDelays[to]) }
func (r report) trip(to string) time.Duration      { return r.Trips[to] }

// toQuorum returns a measure of the slowest link that a voter needs for a quorum, or 0 if it is unknown. It is also 0
// for nodes before release 0.7, which do not report whether they are overloaded.
func (e *Evidence) toQuorum(id string, measure func(report, string) time.Duration) time.Duration {
	links := []time.Duration{0} // the voter itself
	for _, other := range e.voters {
		// Both ends measure the same path. Their mean varies less than either, so a few lost pings do not single out a node.
		there, back := measure(e.reports[id], other), measure(e.reports[other], id)
		d := (cmp.Or(there, back) + cmp.Or(back, there)) / 2
		if d > 0 && other != id {
			links = append(links, d)
		}
	}
	slices.Sort(links)
	if len(links) <= len(e.voters)/2 || e.reports[id].Delays == nil {
		return 0
	}
	return links[len(e.voters)/2]
}

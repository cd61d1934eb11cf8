package health

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"cairn/cluster/wire"
	"cairn/internal/sleep"
)

// An append waits for a round trip from the leader to a quorum, and for the leader to store and apply its entry. Every
// voter measures both, whether or not it leads. It lags if either takes lagFactor times as long as on a majority of the
// voters, plus a margin for noise. The cause does not matter: it may be packet loss, CPU throttling or a blocked write.
const (
	lagFactor   = 8
	delayMargin = 12 * time.Millisecond
	entryMargin = 40 * time.Millisecond
	bareMargin  = 80 * time.Millisecond // replaces entryMargin in a bare quorum, where fewer voters confirm the comparison

	// A link's delay is the mean over delayWindow pings. Each counts at most maxDelay, so two pauses are not yet a fault.
	// From the third pause on, each counts up to maxOutage, so that a flapping link stands out from scheduling noise.
	delayWindow = 50
	maxDelay    = 280 * time.Millisecond
	maxOutage   = time.Second
	maxRoute    = 200 * time.Millisecond // a link's distance grows to at most this, because twice as much spans the earth

	quietPings, alertPings = 4, 10 // pings per tick, without and with signs of a delay
	busyShare              = 6     // a process is busy if it uses more than 1/busyShare of a core
)

// lag is what a node has concluded about a voter's latency.
type lag struct {
	detail string    // how the voter lags; "" if it does not
	until  int       // the tick at which detail expires
	since  time.Time // when the current symptom appeared; zero if there is none
}

// confirmLagsLocked updates the findings. A symptom must last for a tick, in which the other nodes can report the same one.
// The finding then outlasts it, so that a fluctuating fault does not make the node's readiness flap.
func (m *Monitor) confirmLagsLocked(e *Evidence, before map[string]lag) map[string]lag {
	found := map[string]lag{}
	for _, id := range e.voters {
		l := before[id]
		if m.ticks >= l.until {
			l.detail = ""
		}
		if symptom := e.lags(id); symptom == "" {
			l.since = time.Time{}
		} else if l.since = cmp.Or(l.since, time.Now()); time.Since(l.since) >= m.cfg.Interval {
			l.detail, l.until = symptom, m.ticks+faultTicks
		}
		found[id] = l
	}
	return found
}

// lags returns how a voter lags, or "" if it does not. It discounts the queueing that the voter's own load causes, because
// that load would follow the clients to any other node.
func (e *Evidence) lags(id string) string {
	countFaster := func(own time.Duration, of func(string) time.Duration) (faster int) {
		for _, other := range e.voters {
			if d := of(other); d > 0 && own >= lagFactor*(d+e.reports[id].Delays[id]) {
				faster++
			}
		}
		return faster
	}
	needed, margin := len(e.voters)/2+1, entryMargin
	delayIfNearer := func(other string) time.Duration {
		if 2*e.toQuorum(other, report.trip) > e.toQuorum(id, report.trip) {
			return 0 // ignore a voter that would not commit twice as fast, for example because it is as distant
		}
		return e.toQuorum(other, report.delay)
	}
	if d := e.toQuorum(id, report.delay); countFaster(d-delayMargin, delayIfNearer) >= needed {
		return fmt.Sprintf("responds %s late on average: check for packet loss, a flapping link and CPU throttling", d.Round(time.Millisecond))
	}
	if e.bareQuorum() {
		needed, margin = needed-1, bareMargin
	}
	if d := e.reports[id].EntryLow; countFaster(d-margin, func(other string) time.Duration { return e.reports[other].EntryHigh }) >= needed {
		return fmt.Sprintf("takes %s or more to store and apply an entry: check its disk and CPU", d.Round(time.Millisecond))
	}
	return ""
}

// bareQuorum reports whether so many voters are down that a quorum needs all the others.
func (e *Evidence) bareQuorum() bool {
	up := slices.DeleteFunc(slices.Clone(e.voters), func(id string) bool {
		return !slices.ContainsFunc(e.voters, func(other string) bool { return e.connects(id, other) })
	})
	return len(up) < len(e.voters) && len(up) == len(e.voters)/2+1
}

// onProbation reports whether a voter was a slow leader and its latest entries were still slow, however long ago that was.
// Without entries, a lasting fault looks the same as a healed one, so such a voter serves requests but should not lead.
func (e *Evidence) onProbation(id string) bool {
	fastest := e.fastest(without(e.voters, id), func(r report) time.Duration { return r.EntryHigh })
	return e.reports[id].SlowLeader && e.reports[id].EntryHigh >= entryMargin+lagFactor*fastest
}

func (r report) delay(to string) time.Duration { return r.Delays[to] }
func (r report) trip(to string) time.Duration  { return r.Trips[to] }

// toQuorum returns a measure of the slowest link that a voter needs for a quorum, or 0 if it is unknown. It is also 0
// for nodes before release 0.7, which do not report whether they are overloaded.
func (e *Evidence) toQuorum(id string, measure func(report, string) time.Duration) time.Duration {
	links := []time.Duration{0} // the voter itself
	for _, other := range e.voters {
		if d := max(measure(e.reports[id], other), measure(e.reports[other], id)); d > 0 && other != id {
			links = append(links, d)
		}
	}
	slices.Sort(links)
	if len(links) <= len(e.voters)/2 || e.reports[id].Delays == nil {
		return 0
	}
	return links[len(e.voters)/2]
}

// roundTrips holds the recent pings of one server.
type roundTrips struct {
	pending        bool          // a ping is in progress
	best           time.Duration // the link's distance, which is its shortest round trip. Only the time beyond twice this is a delay
	next           time.Duration // the shortest one since best last expired; it then replaces best
	delays, totals window        // the delays, and the whole round trips
}

// window holds one duration for each recent ping.
type window [delayWindow]time.Duration

func (w *window) add(d time.Duration) {
	copy(w[1:], w[:])
	w[0] = min(max(d, time.Microsecond), maxOutage)
}

func (w *window) mean() time.Duration {
	var sum, capped time.Duration
	pauses := 0
	for _, d := range w {
		sum += d
		capped += min(d, maxDelay)
		if d > maxDelay {
			pauses++
		}
	}
	if pauses <= 2 {
		sum = capped
	}
	return sum / delayWindow
}

// pingVoters pings the other voters at random times, so that no periodic fault escapes it, until ctx is done. A busy node
// also pings itself, to measure how long requests queue in its process.
func (m *Monitor) pingVoters(ctx context.Context) {
	for {
		d, pause := m.Diagnosis(), m.cfg.Interval/quietPings
		for _, r := range d.reports {
			if slices.ContainsFunc(d.voters, func(id string) bool { return r.Delays[id] > delayMargin/lagFactor }) {
				pause = m.cfg.Interval / alertPings
			}
		}
		pause = pause/2 + rand.N(pause)
		due, used := time.Now().Add(pause), m.cfg.CPU()
		if sleep.For(ctx, pause) != nil {
			return
		}
		busy := busyShare*(m.cfg.CPU()-used) > pause+time.Since(due)
		m.mu.Lock()
		for _, s := range m.pinged {
			if p := m.peers[string(s.ID)]; p != nil {
				m.pingLocked(ctx, s, &p.trips, due)
			} else if busy {
				m.pingLocked(ctx, s, &m.queueing, due)
			} else {
				m.queueing.delays.add(0)
			}
		}
		m.mu.Unlock()
	}
}

// pingLocked sends an empty probe, unless one is in progress. Its time runs from when it was due, which includes any pause
// of this process. Failures of a peer are left to the other probes.
func (m *Monitor) pingLocked(ctx context.Context, s raft.Server, trips *roundTrips, due time.Time) {
	if trips.pending {
		return
	}
	trips.pending = true
	m.probes.Go(func() {
		ctx, cancel := context.WithTimeout(ctx, faultTicks*m.cfg.Interval)
		defer cancel()
		_, err := m.cfg.Call(ctx, s, nil)
		took := max(time.Since(due), time.Microsecond)
		m.mu.Lock()
		defer m.mu.Unlock()
		trips.pending = false
		if trips == &m.queueing {
			trips.delays.add(took)
		} else if err == nil || errors.As(err, new(*wire.PeerError)) { // earlier releases respond with an error
			trips.best, trips.next = min(cmp.Or(trips.best, took), took), min(cmp.Or(trips.next, took), took)
			trips.delays.add(took - 2*trips.best)
			trips.totals.add(took)
		}
	})
}

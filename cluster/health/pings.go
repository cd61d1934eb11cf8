package health

import (
	"cmp"
	"context"
	"errors"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"cairn/cluster/wire"
	"cairn/internal/sleep"
)

const (
	// A link's delay is the mean over delayWindow pings. Each counts at most maxDelay, so two pauses are not yet a fault.
	// From the third pause on, each counts up to maxOutage, so that a flapping link stands out from scheduling noise.
	delayWindow = 50
	maxDelay    = 280 * time.Millisecond
	maxOutage   = time.Second
	maxRoute    = 200 * time.Millisecond // a link's distance grows to at most this, because twice as much spans the earth

	quietPings, alertPings = 4, 10 // pings per tick, without and with signs of a delay
	busyShare              = 6     // a process is busy if it uses more than 1/busyShare of a core
)

// roundTrips holds the recent pings of one server.
type roundTrips struct {
	pending        bool          // a ping is in progress
	best           time.Duration // the link's distance, which is its shortest round trip. Only the time beyond twice this is a delay
	next           time.Duration // the shortest one since best last expired; it then replaces best
	delays, totals window        // the delays, and the whole round trips

	recentDelays [freshTicks]time.Duration // the mean delay at each of the last ticks
}

// advance remembers the mean delay of the tick that has ended.
func (r *roundTrips) advance() {
	copy(r.recentDelays[1:], r.recentDelays[:])
	r.recentDelays[0] = r.delays.mean()
}

// remeasure lets the link's distance grow to its shortest round trip since the last call.
func (r *roundTrips) remeasure() {
	r.best = max(r.best, min(r.next, maxRoute))
	r.next = 0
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
		pause := m.pingPause()
		due := time.Now().Add(pause)
		cpuBefore := m.cfg.CPU()
		if sleep.For(ctx, pause) != nil {
			return
		}
		cpuUsed := m.cfg.CPU() - cpuBefore
		elapsed := pause + time.Since(due)
		busy := busyShare*cpuUsed > elapsed

		m.mu.Lock()
		for _, s := range m.pinged {
			if p := m.peers[string(s.ID)]; p != nil {
				m.pingLocked(ctx, s, &p.trips, due)
			} else if busy { // s is this node, which has no entry in peers
				m.pingLocked(ctx, s, &m.queueing, due)
			} else {
				m.queueing.delays.add(0)
			}
		}
		m.mu.Unlock()
	}
}

// pingPause returns a random time until the next round of pings. It is shorter while any node reports signs of a delay.
func (m *Monitor) pingPause() time.Duration {
	diagnosis := m.Diagnosis()
	mean := m.cfg.Interval / quietPings
	for _, r := range diagnosis.reports {
		isDelayed := func(id string) bool { return r.Delays[id] > slowPing.margin/slowPing.factor }
		if slices.ContainsFunc(diagnosis.voters, isDelayed) {
			mean = m.cfg.Interval / alertPings
		}
	}
	return mean/2 + rand.N(mean)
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
			trips.best = min(cmp.Or(trips.best, took), took)
			trips.next = min(cmp.Or(trips.next, took), took)
			trips.delays.add(took - 2*trips.best)
			trips.totals.add(took)
		}
	})
}

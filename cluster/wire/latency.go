package wire

import (
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

// LeastDistance is the shortest round trip for which operations overlap. Below it, waiting costs less than a timer.
const LeastDistance = 500 * time.Microsecond

// leastPeriod is how long the shortest sample of a Latency counts at least. After twice that time, new samples have
// replaced it, so a route that has become longer is noticed.
const leastPeriod = 5 * time.Second

// Latency summarizes the recent durations of one kind of operation. The zero value has no samples and reports 0. It is
// safe for concurrent use.
type Latency struct {
	mu     sync.Mutex
	recent [15]time.Duration // a ring of the newest samples
	count  int

	periodBegun   time.Time
	least         time.Duration // of the current period
	previousLeast time.Duration
}

// Record adds a sample.
func (l *Latency) Record(took time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.count == 0 {
		l.least = took
	}
	if time.Since(l.periodBegun) >= leastPeriod {
		l.periodBegun = time.Now()
		l.previousLeast = l.least
		l.least = took
	}
	l.least = min(l.least, took)
	l.recent[l.count%len(l.recent)] = took
	l.count++
}

// Median returns the typical duration.
func (l *Latency) Median() time.Duration {
	l.mu.Lock()
	sorted := l.recent
	n := min(l.count, len(sorted))
	l.mu.Unlock()
	slices.Sort(sorted[:n])
	return sorted[n/2]
}

// Least returns the duration without any queueing.
func (l *Latency) Least() time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	return min(l.least, l.previousLeast)
}

// RoundTrips measures a leader's distance from its followers by its heartbeats. It is safe for concurrent use. A nil
// RoundTrips ignores samples and reports no distance.
type RoundTrips struct {
	mu    sync.Mutex
	links map[raft.ServerID]*link
}

type link struct {
	Latency
	answered time.Time
}

// Record adds the duration of a heartbeat.
func (r *RoundTrips) Record(id raft.ServerID, took time.Duration) {
	if r == nil {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.links == nil {
		r.links = map[raft.ServerID]*link{}
	}
	if r.links[id] == nil {
		r.links[id] = new(link)
	}
	r.links[id].Record(took)
	r.links[id].answered = time.Now()
}

// To returns the round trip to a server. ok is false unless the server has responded recently.
func (r *RoundTrips) To(id raft.ServerID) (roundTrip time.Duration, ok bool) {
	if r == nil {
		return 0, false
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	l := r.links[id]
	if l == nil || time.Since(l.answered) > leastPeriod {
		return 0, false
	}
	return l.Least(), true
}

// ToNearest returns the time in which count of the servers respond, or 0 if it is unknown.
func (r *RoundTrips) ToNearest(count int, servers []raft.Server) time.Duration {
	var known []time.Duration
	for _, s := range servers {
		if roundTrip, ok := r.To(s.ID); ok {
			known = append(known, roundTrip)
		}
	}
	if count <= 0 || len(known) < count {
		return 0
	}
	slices.Sort(known)
	return known[count-1]
}

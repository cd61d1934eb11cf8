package cluster

import (
	"time"

	"cairn/cluster/wire"
)

// Raft entries, forwarded batches and read index rounds each serve all requests that arrived since the previous one. If
// each waited for the previous one to finish, a request would wait for half a round trip on average before its own round
// trip began. So they overlap while they are on the network, but not while they use disks and processors, where a
// second one would only make the batches smaller.

// maxOverlap limits the operations of one kind that are in flight.
const maxOverlap = 32

// stalledAfter is the number of typical latencies without a completion after which no further operation overlaps. An
// append that waits in the queue can be retried on the next leader, while one in flight would have an unknown outcome.
const stalledAfter = 3

// timing holds the measurements for one kind of operation.
type timing struct {
	latency   time.Duration // the typical duration
	roundTrip time.Duration // the part of it that does not depend on the load, mainly the network's
	sync      time.Duration // the duration of a disk write, if each operation needs its own
}

// timingOf returns the timing of RPCs, for which the fastest one stands for the round trip.
func timingOf(calls *wire.Latency) timing {
	return timing{latency: calls.Median(), roundTrip: calls.Least()}
}

// gap returns how long an operation holds back the next one, or 0 if it does so until it has finished.
//
// The latency beyond the round trip is work on two nodes, which can each handle another operation. It includes queueing,
// so the gap and the batches grow with the load. For example, with a latency of 24 ms, a round trip of 20 ms and a fast
// disk, an operation may start every 2 ms.
func (t timing) gap() time.Duration {
	gap := max(t.sync, (t.latency-t.roundTrip)/2, t.latency/maxOverlap)
	if t.roundTrip < max(wire.LeastDistance, gap/2) {
		return 0
	}
	return gap
}

// pacer hands out the slots for operations in flight. Its owner's mutex guards it.
type pacer struct {
	slots int    // operations that may always be in flight
	wake  func() // called without the mutex when acquire is worth another try

	timing     timing    // paces the operations beyond slots
	progressed time.Time // when an operation last completed, or the first of those in flight started
	inFlight   int
	started    time.Time // when the newest operation got its slot
	timer      *time.Timer
}

// acquire takes a slot if one is free. Otherwise the owner tries again after wake or release.
func (p *pacer) acquire(mayOverlap bool) bool {
	if p.inFlight >= p.slots {
		if !mayOverlap {
			return false
		}
		wait, ok := p.untilNext()
		if !ok {
			return false
		}
		if wait > 0 {
			p.wakeAfter(wait)
			return false
		}
	}
	p.inFlight++
	p.started = time.Now()
	if p.inFlight == 1 {
		p.progressed = p.started
	}
	return true
}

// completed records the end of an operation, and the measurements that include it.
func (p *pacer) completed(t timing) {
	p.timing = t
	p.progressed = time.Now()
}

func (p *pacer) release() { p.inFlight-- }

// untilNext returns when another operation may start. ok is false if an earlier one must finish first.
func (p *pacer) untilNext() (wait time.Duration, ok bool) {
	gap := p.timing.gap()
	stalled := time.Since(p.progressed) > stalledAfter*p.timing.latency
	if gap == 0 || stalled || p.inFlight >= maxOverlap {
		return 0, false
	}
	return gap - time.Since(p.started), true
}

func (p *pacer) wakeAfter(wait time.Duration) {
	if p.timer == nil {
		p.timer = time.AfterFunc(wait, p.wake)
	} else {
		p.timer.Reset(wait)
	}
}

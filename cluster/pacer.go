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

// overlapGap returns how long an operation holds back the next one, or 0 if it does so until it has finished. latency is
// the typical duration of such an operation, and roundTrip the part of it that is spent on the network. sync is the time
// of a disk write, if the operation includes one.
//
// The rest of the latency is work on two nodes, which can each handle another operation. It includes queueing, so the
// gap and the batches grow with the load.
func overlapGap(latency, roundTrip, sync time.Duration) time.Duration {
	gap := max(sync, (latency-roundTrip)/2, latency/maxOverlap)
	if roundTrip < max(wire.LeastDistance, gap/2) {
		return 0
	}
	return gap
}

// pacer hands out the slots for operations in flight. Its owner's mutex guards it.
type pacer struct {
	slots int    // operations that may always be in flight
	wake  func() // called without the mutex when acquire is worth another try

	gap      time.Duration // the current overlapGap, which applies to further ones
	inFlight int
	started  time.Time // when the newest operation got its slot
	timer    *time.Timer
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
	return true
}

func (p *pacer) release() { p.inFlight-- }

// untilNext returns when another operation may start. ok is false if an earlier one must finish first.
func (p *pacer) untilNext() (wait time.Duration, ok bool) {
	if p.gap == 0 || p.inFlight >= maxOverlap {
		return 0, false
	}
	return p.gap - time.Since(p.started), true
}

func (p *pacer) wakeAfter(wait time.Duration) {
	if p.timer == nil {
		p.timer = time.AfterFunc(wait, p.wake)
	} else {
		p.timer.Reset(wait)
	}
}

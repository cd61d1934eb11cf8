package lab

import (
	"math/rand/v2"
	"slices"
	"sync"
	"time"
)

// Quality is how a link treats packets. The zero value is a good link.
type Quality struct {
	Delay  time.Duration // added to each packet
	Jitter time.Duration // maximum random extra delay; packets stay in order
	Loss   float64       // probability from 0 to 1 that a packet is lost
	Rate   int64         // bytes a second; packets that would wait longer than maxQueue are lost. 0 = unlimited
}

// maxQueue is how long a packet may wait on a link with a rate.
const maxQueue = 200 * time.Millisecond

// maxWaiting is the number of delayed packets that a link holds. More are lost.
const maxWaiting = 1 << 14

// Traffic counts packets. A large TCP segment counts as one if the sender offloaded its segmentation.
type Traffic struct {
	Delivered uint64
	Cut       uint64 // dropped because the link was cut
	Lost      uint64 // dropped at random, or because the receiver's buffer was full
	Delayed   uint64 // number of delivered packets that were delayed
}

func (t *Traffic) add(o Traffic) {
	t.Delivered += o.Delivered
	t.Cut += o.Cut
	t.Lost += o.Lost
	t.Delayed += o.Delayed
}

// link carries packets in one direction between two machines.
type link struct {
	net      *ethernet
	from, to int
	distance time.Duration // delays every packet; set before the first one

	mu      sync.Mutex
	cut     bool
	quality Quality
	rng     *rand.Rand
	waiting [][]byte  // the delayed packets, oldest first
	last    time.Time // when the last of them is due
	free    time.Time // when the link will have sent everything
	traffic Traffic
}

func newLink(net *ethernet, from, to int, seed uint64) *link {
	return &link{net: net, from: from, to: to, rng: rand.New(rand.NewPCG(seed, uint64(from*machines+to)))}
}

// carry delivers, delays or drops one frame. It keeps no reference to it.
func (l *link) carry(frame []byte) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.cut || l.net.blocks(l.from, l.to, frame) {
		l.traffic.Cut++
		return
	}
	if l.quality.Loss > 0 && l.rng.Float64() < l.quality.Loss {
		l.traffic.Lost++
		return
	}
	now := time.Now()
	due := now
	if l.quality.Rate > 0 {
		if l.free.Before(now) {
			l.free = now
		}
		if l.free.Sub(now) > maxQueue {
			l.traffic.Lost++
			return
		}
		l.free = l.free.Add(time.Duration(len(frame)) * time.Second / time.Duration(l.quality.Rate))
		due = l.free
	}
	due = due.Add(l.distance + l.quality.Delay)
	if l.quality.Jitter > 0 {
		due = due.Add(time.Duration(l.rng.Int64N(int64(l.quality.Jitter))))
	}
	if len(l.waiting) == 0 && !due.After(now) {
		l.deliverLocked(frame)
		return
	}
	if due.Before(l.last) {
		due = l.last // packets keep their order
	}
	if len(l.waiting) == maxWaiting {
		l.traffic.Lost++
		return
	}
	l.waiting = append(l.waiting, slices.Clone(frame))
	l.last = due
	time.AfterFunc(due.Sub(now), l.arrive)
}

// arrive is called at the end of a packet's delay. It takes the oldest packet, because timers may run in any order.
// A link that was cut meanwhile drops the packet, so that nothing arrives after Cut has returned.
func (l *link) arrive() {
	l.mu.Lock()
	defer l.mu.Unlock()
	frame := l.waiting[0]
	l.waiting = l.waiting[1:]
	if l.cut {
		l.traffic.Cut++
		return
	}
	if l.deliverLocked(frame) {
		l.traffic.Delayed++
	}
}

func (l *link) deliverLocked(frame []byte) bool {
	if !l.net.deliver(l.to, frame) {
		l.traffic.Lost++
		return false
	}
	l.traffic.Delivered++
	return true
}

// change changes the link, from the next packet on.
func (l *link) change(f func(cut *bool, q *Quality)) {
	l.mu.Lock()
	defer l.mu.Unlock()
	f(&l.cut, &l.quality)
}

func (l *link) counted() Traffic {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.traffic
}

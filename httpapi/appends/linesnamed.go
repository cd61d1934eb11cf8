package appends

import (
	"slices"
	"sync"

	"golang.org/x/sync/semaphore"

	"cairn/event"
)

// A named line is an NDJSON line with a request ID in its "request" field. Clients use named lines to multiplex
// independent appends over one connection. A named line waits for no other line, and its response is sent as soon as
// its outcome is known. Lines without conditions that arrive together are proposed as a batch.

// MaxNamed limits the in-flight named lines (unordered appends with a request ID) of one request. It is much higher
// than WindowLines so that slow lines do not block the others.
const MaxNamed = 4 << 10

// namedLines tracks the unordered NDJSON lines of one request, which are matched to their responses by request ID.
type namedLines struct {
	gathered []*pending // the next batch to propose; owned by the reader goroutine, as are bytes and events
	bytes    int64
	events   int

	room *semaphore.Weighted // limits the number of in-flight lines to MaxNamed
	work sync.WaitGroup      // tracks the goroutines that propose these lines
}

// isNamed reports whether p is processed independently of all other lines. That requires a request ID, full duplex and
// no ordering. In other modes the request ID is only echoed in the response.
func (l *lineAppends) isNamed(p *pending) bool {
	return p.request != nil && l.duplex && l.link == event.KindAppend
}

// addNamed adds the unordered line p to the next batch, or proposes it on its own if it may be slow, such as when it
// has conditions.
func (l *lineAppends) addNamed(p *pending) {
	if !l.named.room.TryAcquire(1) {
		l.sendNamed()
		if l.named.room.Acquire(l.ctx, 1) != nil {
			l.release(p)
			return
		}
	}
	if !l.admitNamed(p) {
		return
	}
	if !p.simple && p.fault == nil {
		l.start(&l.named.work, func() { l.runNamed([]*pending{p}) })
		return
	}
	c := &l.named
	if c.bytes+p.size > groupBytes || c.events+len(p.append.Events) > groupEvents {
		l.sendNamed()
	}
	c.gathered = append(c.gathered, p)
	c.bytes, c.events = c.bytes+p.size, c.events+len(p.append.Events)
}

// sendNamed proposes the current batch of unordered lines. The reader goroutine calls it before any operation that may
// block.
func (l *lineAppends) sendNamed() {
	if lines := l.named.gathered; lines != nil {
		l.named.gathered = nil
		l.named.bytes = 0
		l.named.events = 0
		l.start(&l.named.work, func() { l.runNamed(lines) })
	}
}

// runNamed proposes unordered lines and writes their responses.
func (l *lineAppends) runNamed(lines []*pending) {
	good := slices.DeleteFunc(slices.Clone(lines), func(p *pending) bool { return p.fault != nil })
	if len(good) > 0 {
		l.propose(good)
	}
	l.named.room.Release(int64(len(lines)))
	_, leader := l.s.Cluster.Leader()
	_ = l.answer(lines, leader) // the request's goroutine sees a write error through l.out.err
	for _, p := range lines {
		l.release(p)
	}
}

// release frees the memory reserved for a line.
func (l *lineAppends) release(p *pending) {
	l.budget.Release(p.held)
	l.bytes.Release(p.held)
}

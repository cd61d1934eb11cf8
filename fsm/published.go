package fsm

import (
	"context"
	"math"
	"sync"
	"sync/atomic"

	"cairn/fsm/access"
	"cairn/fsm/group"
	"cairn/fsm/projection"
	"cairn/fsm/removed"
)

// published is the copy of the machine's state that goroutines other than Apply may read.
type published struct {
	watches watches
	// hiding holds the removals that reads may already reflect, because Apply hides payloads and names before it
	// publishes the entry.
	hiding atomic.Pointer[removed.Removals]

	mu     sync.Mutex // guards all below
	now    progress
	wake   chan struct{} // closed at the next advance
	waited bool          // a goroutine waits for wake
	closed bool

	indexes, positions waitList // wait for now.index and now.position
}

// progress is the state as of the last applied entry. What it points to is never changed, only
// replaced.
type progress struct {
	index    uint64
	position uint64
	time     int64 // time of the last event
	member   membership
	catalog  *projection.Catalog
	access   *access.Registry
	groups   *group.Registry
	expiry   *removed.Expiry
	lineage  lineage
	removed.Removals
	systemVersions SystemVersions
}

// membership is the cluster configuration recorded in the system streams.
type membership struct {
	version uint32
	size    int
	removed []string // nodes that were permanently removed, sorted; never changed, only replaced
}

func (p *published) init() {
	p.wake = make(chan struct{})
	p.watches.of = map[Topic]*Watch{}
	p.now = progress{catalog: projection.NewCatalog(), access: access.NewRegistry(), groups: group.NewRegistry()}
}

// advance publishes the state s and wakes the goroutines that it concerns.
func (p *published) advance(s *state) {
	defer p.watches.advance(s) // after the unlock, so that comparing events does not block readers
	p.mu.Lock()
	defer p.mu.Unlock()
	p.now = progress{
		index: s.index, position: s.position, time: s.time, member: p.now.member, systemVersions: s.systemVersions,
		catalog: s.catalog, access: s.access, groups: s.groups, Removals: s.Removals, expiry: s.expiry, lineage: lineage{s.logID, s.ancestors},
	}
	p.indexes.release(s.index)
	p.positions.release(s.position)
	if p.waited && !p.closed {
		close(p.wake)
		p.wake = make(chan struct{})
		p.waited = false
	}
}

func (p *published) setMembers(m membership) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.now.member = m
}

func (p *published) get() progress {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.now
}

func (p *published) changed() <-chan struct{} {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.waited = true
	return p.wake
}

// wait returns nil once counter, a field of p.now, has reached target, or once interrupt is closed. list holds the
// waiters of that counter.
func (p *published) wait(ctx context.Context, list *waitList, counter *uint64, target uint64, interrupt <-chan struct{}) (err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if *counter < target && !p.closed {
		err = list.wait(ctx, &p.mu, target, interrupt)
	}
	if *counter < target && p.closed {
		return ErrClosed
	}
	return err
}

// close wakes all goroutines that wait. Nothing is published any more.
func (p *published) close() {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.closed {
		p.closed = true
		p.indexes.release(math.MaxUint64)
		p.positions.release(math.MaxUint64)
		p.watches.close()
		close(p.wake)
	}
}

package fsm

import (
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"cairn/event"
)

// maxWatched is the most events of one batch that are compared with the topics. A larger batch ends every watch.
const maxWatched = 1 << 14

// Topic selects the events that end a Watch. Every topic includes the system events other than those of leases and
// timers, because definitions, schemas, erasures and deletions may affect any waiter.
type Topic struct {
	Projection string // adds the events that the live generation of this projection matches
	Group      string // adds the leases and results of this consumer group
}

// occursIn reports whether the topic includes one of the appended events, which led to the state s.
func (t Topic) occursIn(appends [][]event.Event, s *state) bool {
	live, _ := s.catalog.Find(t.Projection)
	settlesGroup := func(s event.Settlement) bool { return s.Group == t.Group }
	for _, events := range appends {
		for i := range events {
			e := &events[i]
			group, isGroup := strings.CutPrefix(e.Stream, event.StreamGroupPrefix)
			switch {
			case event.IsSystem(e.Stream) && !event.IsWork(e.Stream),
				live != nil && live.Matches(e),
				isGroup && group == t.Group,
				t.Group != "" && slices.ContainsFunc(e.Settles, settlesGroup):
				return true
			}
		}
	}
	return false
}

// Watch waits for the next event of a Topic. All waiters of a topic share one, so their number does not affect Apply.
type Watch struct {
	done  chan struct{}
	quiet atomic.Uint64
}

// Done returns a channel that is closed when an event of the topic can be read, or the machine has stopped. It may also
// be closed without such an event, for example when a snapshot is installed.
func (w *Watch) Done() <-chan struct{} { return w.done }

// Quiet returns a position up to which the topic has had no event since the watch began, or 0.
func (w *Watch) Quiet() uint64 { return w.quiet.Load() }

// watches holds the watches that have not ended.
type watches struct {
	mu     sync.Mutex // guards of and closed
	of     map[Topic]*Watch
	closed bool

	// Owned by the Apply goroutine.
	position uint64          // last published position
	appends  [][]event.Event // accepted since then, up to maxWatched events
	events   uint64          // number of events in appends
}

// Watch returns a watch for the events after the applied position. Call it before reading the state, so that no change
// is missed. A watch is kept until it ends, so a topic must not contain a name that the caller has not looked up.
func (c *core) Watch(t Topic) *Watch {
	ws := &c.published.watches
	ws.mu.Lock()
	defer ws.mu.Unlock()
	if ws.of[t] == nil {
		ws.of[t] = &Watch{done: make(chan struct{})}
		if ws.closed {
			close(ws.of[t].done)
		}
	}
	return ws.of[t]
}

// SystemChanged is like Changed, but ignores ordinary appends, leases and timers.
func (c *core) SystemChanged() <-chan struct{} { return c.Watch(Topic{}).Done() }

// note records the events of an accepted command for the next advance.
func (ws *watches) note(events []event.Event) {
	n := ws.events + uint64(len(events))
	if n <= maxWatched {
		ws.appends = append(ws.appends, events)
		ws.events = n
	}
}

// advance ends the watches that the new events concern. The state s must already be published.
func (ws *watches) advance(s *state) {
	ws.mu.Lock()
	defer ws.mu.Unlock()
	// If note has missed any event, it may belong to any topic, so every watch ends.
	allNoted := ws.position+ws.events == s.position
	for topic, w := range ws.of {
		switch {
		case ws.closed:
		case allNoted && !topic.occursIn(ws.appends, s):
			w.quiet.Store(s.position)
		default:
			close(w.done)
			delete(ws.of, topic)
		}
	}
	clear(ws.appends) // release the payloads
	ws.position = s.position
	ws.appends = ws.appends[:0]
	ws.events = 0
}

// close ends all watches, including future ones. It must be called only once.
func (ws *watches) close() {
	ws.mu.Lock()
	defer ws.mu.Unlock()
	ws.closed = true
	for _, w := range ws.of {
		close(w.done)
	}
}

package client

import (
	"cmp"
	"container/list"
	"slices"
	"sync"
	"time"

	"cairn/event"
)

// AggregateConfig configures an [Aggregate]. Fold and Clone are required.
type AggregateConfig[S any] struct {
	// Begin and Fold are as in [Decider]. The state must depend only on the events.
	Begin func() S
	Fold  func(state *S, e *event.Event) error
	// Clone returns a copy that shares no mutable memory, such as maps or slices, with the original.
	Clone func(S) S

	// Entries is the number of states to cache. The least recently used one is evicted first. Zero means 1,000, and a
	// negative value disables the cache.
	Entries int
	// MaxAge is how long an unused state stays cached, which limits how long erased data remains in memory. Zero means
	// 10 minutes.
	MaxAge time.Duration
}

// Aggregate is a fold with an in-memory cache of its results, so that [Decide] and [Load] read only new events. Every
// call still reads from a node, and folds all events again if an erasure, a deletion, a schema change or a restore has
// affected them. The cache is bypassed before cluster version 9.
//
// A fold builds a state by applying events in order, as a balance is built from deposits and withdrawals.
// Create one Aggregate per fold and share it. It is safe for concurrent use if its functions are.
type Aggregate[S any] struct {
	cfg AggregateConfig[S]

	mu     sync.Mutex
	states map[stateKey]*list.Element // guarded by mu
	recent list.List                  // of *cachedState[S], most recently used first; guarded by mu
}

// stateKey holds everything besides the fold that determines a state.
type stateKey struct {
	client         *Client
	streams, query string
	failOnErased   bool
}

// cachedState is the result of a complete read. It is immutable.
type cachedState[S any] struct {
	key    stateKey
	state  S
	cursor cursor
	expiry *time.Timer
}

// NewAggregate returns an aggregate with an empty cache. It panics if cfg lacks Fold or Clone.
func NewAggregate[S any](cfg AggregateConfig[S]) *Aggregate[S] {
	if cfg.Fold == nil || cfg.Clone == nil {
		panic("client: an aggregate requires Fold and Clone")
	}
	cfg.Entries = cmp.Or(cfg.Entries, 1000)
	cfg.MaxAge = cmp.Or(cfg.MaxAge, 10*time.Minute)
	return &Aggregate[S]{cfg: cfg, states: make(map[stateKey]*list.Element)}
}

// Config returns the aggregate's configuration, with defaults filled in.
func (a *Aggregate[S]) Config() AggregateConfig[S] { return a.cfg }

// get returns a copy of a cached state and of its cursor.
func (a *Aggregate[S]) get(key stateKey) (state S, at cursor, ok bool) {
	a.mu.Lock()
	e := a.states[key]
	a.mu.Unlock()
	if e == nil {
		return state, at, false
	}
	s := e.Value.(*cachedState[S])
	at = s.cursor
	at.streams = slices.Clone(at.streams)
	return a.cfg.Clone(s.state), at, true
}

// put caches a copy of a state. Replacing a newer one is harmless, because the next read continues from the cursor.
func (a *Aggregate[S]) put(key stateKey, state S, at cursor) {
	at.streams = slices.Clone(at.streams)
	s := &cachedState[S]{key: key, state: a.cfg.Clone(state), cursor: at}
	a.mu.Lock()
	defer a.mu.Unlock()
	a.dropLocked(key)
	s.expiry = time.AfterFunc(a.cfg.MaxAge, func() { a.drop(key) })
	a.states[key] = a.recent.PushFront(s)
	if len(a.states) > a.cfg.Entries {
		a.dropLocked(a.recent.Back().Value.(*cachedState[S]).key)
	}
}

func (a *Aggregate[S]) drop(key stateKey) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.dropLocked(key)
}

func (a *Aggregate[S]) dropLocked(key stateKey) {
	if e := a.states[key]; e != nil {
		a.recent.Remove(e).(*cachedState[S]).expiry.Stop()
		delete(a.states, key)
	}
}

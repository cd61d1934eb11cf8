package rows

import (
	"context"
	"sync"

	"cairn/fsm"
	"cairn/internal/sleep"
)

// Many long polls may wait on one projection, each for the key prefix of one tenant. An event concerns few of them, so one
// goroutine per projection computes the changed keys and wakes only the polls whose prefixes match. It runs while polls wait.

// maxWatchedKeys limits the events and keys that are examined at once. A larger change wakes all polls of the projection.
const maxWatchedKeys = 10_000

// changeWatch waits for a change of some rows. *fsm.Watch implements it for all rows of a projection.
type changeWatch interface {
	// Done returns a channel that is closed when one of the rows may have changed.
	Done() <-chan struct{}
	// Quiet returns a position up to which none has changed since the watch began, or 0.
	Quiet() uint64
}

// prefixWatches holds the watches of a Reader. The zero value is ready to use.
type prefixWatches struct {
	mu           sync.Mutex // guards byProjection, and the fields of its values and their watches that say so
	byProjection map[string]*projectionWatcher
}

// projectionWatcher serves the long polls on one projection.
type projectionWatcher struct {
	cancel  context.CancelFunc
	stopped chan struct{} // closed when the goroutine has returned

	// Guarded by prefixWatches.mu.
	polls           int                     // long polls that use the watcher
	byPrefix        map[string]*prefixWatch // watches that have not ended
	prefixLengths   map[int]int             // number of those watches, by the length of their prefix
	checkedPosition uint64                  // all events up to here have ended the watches that they concern
	later           *fsm.Watch              // covers the events after checkedPosition; nil until the first check
}

// prefixWatch is a changeWatch for the rows with one key prefix. All polls for that prefix share it.
type prefixWatch struct {
	mu      *sync.Mutex // prefixWatches.mu
	watcher *projectionWatcher
	done    chan struct{}

	// Guarded by mu.
	polls         int
	hasEnded      bool
	quietPosition uint64 // the result of Quiet once the watch has ended
}

func (w *prefixWatch) Done() <-chan struct{} { return w.done }

func (w *prefixWatch) Quiet() uint64 {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.hasEnded {
		return w.quietPosition
	}
	return w.watcher.quietLocked()
}

func (p *projectionWatcher) quietLocked() uint64 {
	if p.later == nil {
		return 0
	}
	return max(p.checkedPosition, p.later.Quiet())
}

// endLocked ends the watch for a prefix, if there is one.
func (p *projectionWatcher) endLocked(prefix string) {
	w := p.byPrefix[prefix]
	if w == nil {
		return
	}
	w.hasEnded = true
	w.quietPosition = p.quietLocked()
	close(w.done)
	delete(p.byPrefix, prefix)
	p.prefixLengths[len(prefix)]--
	if p.prefixLengths[len(prefix)] == 0 {
		delete(p.prefixLengths, len(prefix))
	}
}

// watchChanges returns a watch for the changes after the applied position to the rows whose keys have a prefix. The caller
// must call release once.
func (rd *Reader) watchChanges(name, prefix string) (_ changeWatch, release func()) {
	if prefix == "" {
		return rd.m.Watch(fsm.Topic{Projection: name}), func() {}
	}
	all := &rd.watches
	all.mu.Lock()
	defer all.mu.Unlock()
	p := all.byProjection[name]
	if p == nil {
		p = rd.startWatcherLocked(name)
	}
	w := p.byPrefix[prefix]
	if w == nil {
		w = &prefixWatch{mu: &all.mu, watcher: p, done: make(chan struct{})}
		p.byPrefix[prefix] = w
		p.prefixLengths[len(prefix)]++
	}
	p.polls++
	w.polls++
	return w, func() { all.release(name, prefix, w) }
}

// release ends one poll's use of w. The last poll of a projection stops its watcher.
func (all *prefixWatches) release(name, prefix string, w *prefixWatch) {
	p := w.watcher
	all.mu.Lock()
	w.polls--
	if w.polls == 0 && !w.hasEnded {
		p.endLocked(prefix)
	}
	p.polls--
	isLast := p.polls == 0
	if isLast {
		delete(all.byProjection, name)
	}
	all.mu.Unlock()

	if isLast {
		p.cancel()
		<-p.stopped
	}
}

func (rd *Reader) startWatcherLocked(name string) *projectionWatcher {
	ctx, cancel := context.WithCancel(context.Background())
	p := &projectionWatcher{cancel: cancel, stopped: make(chan struct{}), byPrefix: map[string]*prefixWatch{}, prefixLengths: map[int]int{}}
	_, position := rd.m.Applied() // the query of each poll covers the events up to here
	if rd.watches.byProjection == nil {
		rd.watches.byProjection = map[string]*projectionWatcher{}
	}
	rd.watches.byProjection[name] = p
	go func() {
		defer close(p.stopped)
		rd.runWatcher(ctx, name, p, position)
	}()
	return p
}

// runWatcher ends the watches that the events after a position concern, until ctx is done.
func (rd *Reader) runWatcher(ctx context.Context, name string, p *projectionWatcher, after uint64) {
	for {
		later := rd.m.Watch(fsm.Topic{Projection: name})
		_, applied := rd.m.Applied() // the check covers the events up to here, and the watch all later ones
		var keys []string
		isKnown := rd.m.Err() == nil
		if isKnown && applied > after {
			// After an error, each poll repeats its own query, which reports the error if it persists.
			var err error
			keys, isKnown, err = rd.ChangedKeys(ctx, name, after, applied, maxWatchedKeys)
			isKnown = isKnown && err == nil
		}

		rd.watches.mu.Lock()
		p.wakeLocked(keys, isKnown)
		p.checkedPosition = applied
		p.later = later
		rd.watches.mu.Unlock()

		if sleep.For(ctx, changesPause) != nil {
			return
		}
		select {
		case <-later.Done():
		case <-ctx.Done():
			return
		}
		after = max(applied, later.Quiet())
	}
}

// wakeLocked ends the watches for the prefixes of the keys, or all watches if the keys are not known.
func (p *projectionWatcher) wakeLocked(keys []string, isKnown bool) {
	if !isKnown {
		for prefix := range p.byPrefix {
			p.endLocked(prefix)
		}
		return
	}
	for _, key := range keys {
		for length := range p.prefixLengths {
			p.endLocked(key[:min(length, len(key))])
		}
	}
}

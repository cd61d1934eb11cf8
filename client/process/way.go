package process

import (
	"slices"
	"sync"
)

// ways remembers what functions came to when they last ran here. When one runs again, it has to come to the same, in the same
// order: this is the same program, and steps and waits return the same again.
type ways struct {
	mu sync.Mutex
	of map[wayID][]string
}

// wayID is the place of the event with which a process began. After a restore the log has another id: it may lack steps that the
// worker has seen, and they may return something else when they are done again.
type wayID struct {
	log      string
	position uint64
}

// mostWays is how many processes a worker remembers. Of the others, nodes know where they wait.
const mostWays = 1000

// find returns the way of a process.
func (w *ways) find(process wayID) []string {
	w.mu.Lock()
	defer w.mu.Unlock()
	return slices.Clip(w.of[process]) // another run of this process may append to it, too
}

// keep sets the way of a process; nil = it has ended.
func (w *ways) keep(process wayID, way []string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	delete(w.of, process)
	if way == nil {
		return
	}
	for other := range w.of {
		if len(w.of) < mostWays {
			break
		}
		delete(w.of, other)
	}
	w.of[process] = way
}

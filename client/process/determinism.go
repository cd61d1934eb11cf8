package process

import (
	"slices"
	"sync"
)

// callSequences detects nondeterministic workflow functions. It caches the sequence of steps and waits that each instance
// reached on this worker. A replay on the same worker must produce the same sequence, because the code and the stored
// results are unchanged.
type callSequences struct {
	mu sync.Mutex
	of map[instanceID][]string
}

// instanceID identifies a workflow instance by the log ID and position of its starting event. The log ID matters because a
// restored log may lack steps that the worker has seen, and they may return different results when they run again.
type instanceID struct {
	log      string
	position uint64
}

// maxCallSequences is the number of instances whose call sequence a worker caches. For the others, only the node's check of the
// current wait detects nondeterminism.
const maxCallSequences = 1000

// find returns the cached sequence of steps and waits of an instance.
func (w *callSequences) find(process instanceID) []string {
	w.mu.Lock()
	defer w.mu.Unlock()
	return slices.Clip(w.of[process]) // clip, because a concurrent replay of this instance may also append to the slice
}

// keep caches the call sequence of an instance, evicting arbitrary entries if necessary. A nil sequence removes the
// entry.
func (w *callSequences) keep(process instanceID, sequence []string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	delete(w.of, process)
	if sequence == nil {
		return
	}
	for other := range w.of {
		if len(w.of) < maxCallSequences {
			break
		}
		delete(w.of, other)
	}
	w.of[process] = sequence
}

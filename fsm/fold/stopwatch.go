package fold

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// Stopwatch accumulates elapsed time per projection name. It is used only for metrics and never affects state. It is
// safe for concurrent use.
type Stopwatch struct {
	nanos sync.Map // name → *atomic.Int64
}

// Add adds the time since begun.
func (w *Stopwatch) Add(name string, begun time.Time) {
	sum, known := w.nanos.Load(name)
	if !known {
		sum, _ = w.nanos.LoadOrStore(name, new(atomic.Int64))
	}
	sum.(*atomic.Int64).Add(int64(time.Since(begun)))
}

// Read returns the accumulated times of the named projections, and discards those of all others.
func (w *Stopwatch) Read(names []string) map[string]time.Duration {
	times := map[string]time.Duration{}
	for name, sum := range w.nanos.Range {
		if slices.Contains(names, name.(string)) {
			times[name.(string)] = time.Duration(sum.(*atomic.Int64).Load())
		} else {
			w.nanos.Delete(name)
		}
	}
	return times
}

package health

import (
	"slices"
	"sync"
	"time"
)

// Stopwatch estimates the latency of an operation whose executions do not overlap. The zero value is ready for use.
type Stopwatch struct {
	mu      sync.Mutex
	begun   time.Time                 // start of the batch in progress; mu guards all writes
	batch   int                       // number of operations in progress
	took    time.Duration             // latency of the last completed operation; 0 if unknown
	used    bool                      // an operation has completed in this tick
	active  int                       // consecutive ticks with an operation
	samples [faultTicks]time.Duration // one for each of the last ticks
}

// Start begins a batch of operations, and returns the function that ends it.
func (s *Stopwatch) Start(batch int) (stop func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.begun, s.batch = time.Now(), batch
	return func() { s.Record(max(time.Since(s.begun)/time.Duration(batch), time.Microsecond)) }
}

// Block is like Start for other work that operations wait for. Such work can raise the estimate, but never lowers it.
func (s *Stopwatch) Block() (stop func()) {
	s.Start(1)
	return func() { s.Record(max(time.Since(s.begun), s.took)) }
}

// Record notes the latency of a completed operation.
func (s *Stopwatch) Record(took time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.took = took
	s.batch = 0
	s.used = true
}

// tick takes a sample, and returns the lowest and the second highest recent one, so that one outlier raises neither. An
// operation in progress counts, because it may never complete. low is 0 unless every sample is of a tick with an operation.
func (s *Stopwatch) tick() (low, high time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	copy(s.samples[1:], s.samples[:])
	s.samples[0] = s.took
	if s.batch > 0 {
		s.samples[0] = max(s.took, time.Since(s.begun)/time.Duration(s.batch))
	}
	sorted := slices.Sorted(slices.Values(s.samples[:]))
	s.active = streak(s.active, s.used || s.batch > 0)
	s.used = false
	if s.active >= faultTicks {
		low = sorted[0]
	}
	return low, sorted[faultTicks-2]
}

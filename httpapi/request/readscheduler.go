package request

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/semaphore"
)

// ReadScheduler limits the concurrency of large reads. Each reader processes one chunk per turn, and turns are granted in FIFO
// order, so all readers progress equally and thousands use no more CPU than a few. Appends and small reads bypass it.
// While appends are arriving and readers are queued, ReadScheduler pauses between turns to leave CPU time for the appends.
type ReadScheduler struct {
	Sem     *semaphore.Weighted
	applied func() uint64 // the last applied position
	Waiting atomic.Int64

	mu      sync.Mutex    // guards the fields below
	seen    uint64        // applied position at the end of the last read turn
	changed time.Time     // when the applied position was last seen to advance
	spent   time.Duration // total duration of read turns since the last pause
}

const (
	// sendingTurn is how long sending to a slow client may delay the next queued reader.
	sendingTurn = 2 * time.Millisecond
	// Once large reads have run for a total of pauseAfter, they pause for pauseFactor times the time they ran.
	pauseAfter  = time.Millisecond
	pauseFactor = 2
	// appendsLast is how long after the latest append large reads keep yielding CPU time.
	appendsLast = 100 * time.Millisecond
)

// newReadScheduler returns a ReadScheduler that allows atOnce concurrent reads.
func newReadScheduler(atOnce int, applied func() uint64) *ReadScheduler {
	return &ReadScheduler{Sem: semaphore.NewWeighted(int64(atOnce)), applied: applied}
}

// Run acquires a read slot and calls read and then send. If send blocks for longer than sendingTurn, the slot is
// released early.
func (s *ReadScheduler) Run(ctx context.Context, read, send func() error) error {
	s.Waiting.Add(1)
	err := s.Sem.Acquire(ctx, 1)
	s.Waiting.Add(-1)
	if err != nil {
		return Gone(err)
	}

	begun := time.Now()
	releaseSlot := func() { s.Sem.Release(1) }
	defer func() { releaseSlot() }() // release the slot even if read or send panics, so that other readers continue
	if err := read(); err != nil {
		return err
	}
	stalled := time.AfterFunc(sendingTurn, func() { s.Sem.Release(1) })
	releaseSlot = func() {
		if stalled.Stop() { // otherwise the timer releases the slot
			s.end(time.Since(begun))
		}
	}
	return send()
}

// Read is like Run for a read that sends nothing.
func (s *ReadScheduler) Read(ctx context.Context, read func() error) error {
	return s.Run(ctx, read, func() error { return nil })
}

// end releases a read slot that was held for took, after a pause if appends need the CPU.
func (s *ReadScheduler) end(took time.Duration) {
	if pause := s.pause(time.Now(), took); pause > 0 {
		time.AfterFunc(pause, func() { s.Sem.Release(1) })
		return
	}
	s.Sem.Release(1)
}

// pause returns how long to delay the next large read in order to leave CPU time for appends.
func (s *ReadScheduler) pause(now time.Time, took time.Duration) (pause time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if applied := s.applied(); applied != s.seen {
		s.seen, s.changed = applied, now
	}
	if now.Sub(s.changed) > appendsLast || s.Waiting.Load() == 0 {
		s.spent = 0
		return 0
	}
	s.spent += took
	if s.spent >= pauseAfter {
		pause = pauseFactor * s.spent
		s.spent = 0
	}
	return pause
}

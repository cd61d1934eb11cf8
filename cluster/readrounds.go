package cluster

import (
	"context"
	"sync"
	"time"

	"cairn/cluster/wire"
)

// readRounds batches concurrent read index requests into rounds. For linearizability, each reader joins a round that
// starts after the reader arrived. Rounds are independent of each other, so they may overlap and finish in any order.
type readRounds struct {
	run     func(context.Context) (uint64, error)
	ending  context.Context // context of the rounds that several readers share
	start   func(func())    // runs such a round on a goroutine that the node owns
	latency wire.Latency
	// mayOverlap reports whether the other node handles rounds concurrently. If it is nil, that is always so.
	mayOverlap func() bool

	mu    sync.Mutex
	next  *readRound // guarded by mu; the round that is collecting readers and has not started
	pacer pacer      // guarded by mu
}

type readRound struct {
	done  chan struct{} // closed when index and err are set
	index uint64
	err   error
}

func newReadRounds(ending context.Context, start func(func()), run func(context.Context) (uint64, error)) *readRounds {
	r := &readRounds{run: run, ending: ending, start: start}
	r.pacer = pacer{slots: 1, wake: func() {
		r.mu.Lock()
		defer r.mu.Unlock()
		r.startShared(r.takeNextLocked())
	}}
	return r
}

// read returns the read index of a round that starts after the call, or an error if ctx is done first.
//
// A reader that need not wait runs a round on its own goroutine, which saves two goroutine switches. No other reader
// shares that round, so ctx may cancel it.
func (r *readRounds) read(ctx context.Context) (uint64, error) {
	joined := r.join()
	if joined == nil {
		defer func() { r.startShared(r.release()) }()
		return r.runRound(ctx)
	}
	select {
	case <-joined.done:
		return joined.index, joined.err
	case <-ctx.Done():
		return 0, ctx.Err()
	}
}

// join returns the next round. If it returns nil, the caller holds a slot and must run a round and release it.
func (r *readRounds) join() *readRound {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.next == nil {
		if r.pacer.acquire(true /* mayOverlap */) {
			return nil
		}
		r.next = &readRound{done: make(chan struct{})}
	}
	return r.next
}

// runRound runs a round and records its latency.
func (r *readRounds) runRound(ctx context.Context) (uint64, error) {
	begun := time.Now()
	index, err := r.run(ctx)
	if err == nil {
		r.latency.Record(time.Since(begun))
	}
	return index, err
}

// release frees the caller's slot, and returns the result of takeNextLocked.
func (r *readRounds) release() *readRound {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.mayOverlap == nil || r.mayOverlap() {
		r.pacer.completed(timingOf(&r.latency))
	}
	r.pacer.release()
	return r.takeNextLocked()
}

// takeNextLocked takes a slot for the round that has collected readers, which the caller must then run. It returns nil
// if no reader waits or no slot is free.
func (r *readRounds) takeNextLocked() *readRound {
	round := r.next
	if round == nil || !r.pacer.acquire(true /* mayOverlap */) {
		return nil
	}
	r.next = nil
	return round
}

// startShared runs a round in the background, unless it is nil. The same goroutine continues with the following rounds,
// because a new one would first have to wait for a processor and grow its stack.
func (r *readRounds) startShared(first *readRound) {
	if first == nil {
		return
	}
	r.start(func() {
		for round := first; round != nil; round = r.release() {
			round.index, round.err = r.runRound(r.ending)
			close(round.done)
		}
	})
}

func (r *readRounds) isRunning() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.pacer.inFlight > 0
}

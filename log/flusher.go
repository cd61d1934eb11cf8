package eventlog

import (
	"fmt"
	"sync"
)

// flusher syncs segments in the background each time Options.Flush bytes have been written.
type flusher struct {
	log   *Log
	every int64
	bytes int64 // bytes written since the last wake-up; owned by the appending goroutine
	wake  chan struct{}
	quit  chan struct{}
	done  sync.WaitGroup
}

// startFlusher starts the background sync goroutine, unless Options.Flush is negative. stop waits for it to exit.
func startFlusher(l *Log) *flusher {
	f := &flusher{log: l, every: l.options.Flush, wake: make(chan struct{}, 1), quit: make(chan struct{})}
	if f.every == 0 {
		f.every = defaultFlush
	}
	if f.every > 0 {
		f.done.Go(f.run)
	}
	return f
}

func (f *flusher) stop() {
	close(f.quit)
	f.done.Wait()
}

// wrote counts n appended bytes and wakes the sync goroutine when the threshold is reached.
func (f *flusher) wrote(n int64) {
	if f.every < 0 {
		return
	}
	f.bytes += n
	if f.bytes < f.every {
		return
	}
	f.bytes = 0
	select {
	case f.wake <- struct{}{}:
	default: // a wake-up is already pending
	}
}

func (f *flusher) run() {
	for {
		select {
		case <-f.quit:
			return
		case <-f.wake:
		}
		if err := f.flush(); err != nil {
			if f.log.options.OnError != nil {
				f.log.options.OnError(err)
			}
			return
		}
	}
}

func (f *flusher) flush() error {
	l := f.log
	l.syncMu.Lock()
	defer l.syncMu.Unlock()
	if l.writable() != nil {
		return nil // the log is closed, or its failure was already reported
	}
	if err := l.syncSegmentsLocked(l.Last()); err != nil {
		return l.poison(fmt.Errorf("flush: %w", err))
	}
	return nil
}

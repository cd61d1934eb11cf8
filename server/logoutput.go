package server

import (
	"bytes"
	"io"
	"sync"
	"sync/atomic"
	"time"
)

const (
	maxQueuedOutput = 4 << 20         // bytes of log lines that wait for a blocked output
	flushTimeout    = 2 * time.Second // how long a blocked output may delay an exit or a restart
)

// logOutput writes log lines in the background, and drops the oldest if too many are waiting. Raft logs during elections,
// so a blocked output, such as a full pipe to a hung journald, would otherwise prevent a failover. It is safe for concurrent use.
type logOutput struct {
	to      io.Writer
	dropped atomic.Uint64 // lines that did not fit in the queue or could not be written

	mu     sync.Mutex // guards the fields below
	queue  [][]byte
	queued int           // bytes in queue
	done   chan struct{} // closed when the writing goroutine ends; nil while there is none
}

// Write queues one line. It never blocks or fails.
func (o *logOutput) Write(line []byte) (int, error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	for o.queued >= maxQueuedOutput {
		o.popLocked()
		o.dropped.Add(1)
	}
	o.queue = append(o.queue, bytes.Clone(line))
	o.queued += len(line)
	if o.done == nil {
		o.done = make(chan struct{})
		go o.drain()
	}
	return len(line), nil
}

// drain writes lines until the queue is empty.
func (o *logOutput) drain() {
	o.mu.Lock()
	defer o.mu.Unlock()
	for len(o.queue) > 0 {
		line := o.popLocked()
		o.mu.Unlock()
		if _, err := o.to.Write(line); err != nil {
			o.dropped.Add(1)
		}
		o.mu.Lock()
	}
	close(o.done)
	o.done = nil
}

func (o *logOutput) popLocked() []byte {
	line := o.queue[0]
	o.queue[0] = nil
	o.queue = o.queue[1:]
	o.queued -= len(line)
	return line
}

// flush waits until the queue is empty, or for flushTimeout. It must precede every exit and restart of the process. It
// does nothing if o is nil.
func (o *logOutput) flush() {
	if o == nil {
		return
	}
	o.mu.Lock()
	done := o.done
	o.mu.Unlock()
	if done != nil {
		select {
		case <-done:
		case <-time.After(flushTimeout):
		}
	}
}

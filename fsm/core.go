package fsm

import (
	"log/slog"
	"sync"
	"sync/atomic"

	"cairn/fsm/fold"
	"cairn/fsm/index"
)

// core is what all parts of a Machine share: the current files, the published state and the failure state. It refers to
// no part, so background goroutines cannot reach the state that Apply owns. Open passes each part its other dependencies.
type core struct {
	opts   Options
	logger *slog.Logger
	stats  stats
	folds  *Folds // set before Open returns

	// imageMu guards image, the current log and index. Only Restore replaces image, so the Apply goroutine reads it
	// without the lock.
	imageMu sync.RWMutex
	image   *image

	published published
	largeRows fold.LargeRows                  // rows near the size limit, for metrics
	durable   atomic.Pointer[index.Savepoint] // the newest savepoint

	failed  atomic.Pointer[error]
	failing sync.Once
	ending  atomic.Bool // Close will be called soon
	closed  atomic.Bool
}

// Durable returns the index of the last entry and the position of the last event that the newest
// savepoint covers.
func (c *core) Durable() (index, position uint64) {
	saved := c.durable.Load()
	return saved.Index, saved.Position
}

// Applied returns the index of the last applied entry and the position of the last event.
// Everything up to there can be read.
func (c *core) Applied() (index, position uint64) {
	now := c.published.get()
	return now.index, now.position
}

// LogID returns the id of the log, or "" before it is created.
func (c *core) LogID() string { return c.published.get().lineage.log }

// Changed returns a channel that is closed when the next entry is applied, or when the machine is
// closed. It suits goroutines that examine every event; others should use Watch.
func (c *core) Changed() <-chan struct{} { return c.published.changed() }

// fail stops the machine permanently. Only the first error is reported.
func (c *core) fail(err error) error {
	c.failing.Do(func() {
		c.failed.Store(&err)
		c.published.close()
		c.opts.OnFatal(err)
	})
	return err
}

// abortEntry stops the machine in the middle of an entry during shutdown. This is not an error: the next start resumes
// from the latest savepoint, and Raft replays the entry.
func (c *core) abortEntry() {
	c.failing.Do(func() {
		c.failed.Store(&ErrClosed)
		c.published.close()
	})
}

// ended returns an error if work on projections must stop. Unlike Err, it also fails once End has announced a shutdown.
func (c *core) ended() error {
	if c.ending.Load() {
		return ErrClosed
	}
	return c.Err()
}

// Err returns an error if the machine has stopped.
func (c *core) Err() error {
	if err := c.failed.Load(); err != nil {
		return *err
	}
	if c.closed.Load() {
		return ErrClosed
	}
	return nil
}

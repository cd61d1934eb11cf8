package fsm

import (
	"cmp"
	"context"
	"math"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"cairn/event"
	"cairn/internal/watchdog"
	eventlog "cairn/log"
)

// A worker of CheckEach doubles its batches as long as they take less than checkBatchTime. Longer ones would waste more work at a
// deadline, because the progress ends at the first unfinished batch.
const (
	firstCheckBatch = 16
	maxCheckBatch   = 1 << 13
	checkBatchTime  = 10 * time.Millisecond
	// checkRestEvery is the time for which a worker checks events between two rests.
	checkRestEvery = 250 * time.Microsecond
)

// CheckEach calls check for the events of a filter after a position. Like a replay, it uses all cores and yields to appends. Like
// Sample, it covers the first events even after the deadline of ctx.
//
// It returns the error of the earliest event that has failed or was left unchecked, and the position before that event, so the
// result does not depend on the number of workers. Without an error, through is the position of the view.
//
// check is called concurrently, and possibly for some events after the one that fails. It receives a copy of v for its own use.
func (v *View) CheckEach(ctx context.Context, filter event.Filter, after uint64, check func(*View, *event.Event) error) (through uint64, err error) {
	candidates, err := v.Select(Selection{Filter: filter, After: after})
	if err != nil {
		return after, err
	}
	defer candidates.Close()
	c := &checkRun{check: check, throttle: v.core.folds.newThrottle(after), candidates: candidates, taken: after}
	c.left = cmp.Or(v.maxChecks, math.MaxInt)
	c.through.Store(v.position)

	var workers sync.WaitGroup
	for range v.core.opts.Replay.WithDefaults().Workers {
		w := &checkWorker{checkRun: c, view: v.sibling()}
		workers.Go(func() {
			defer w.view.Close()
			w.work(ctx)
		})
	}
	workers.Wait()
	return c.through.Load(), c.err
}

// LimitChecks makes each CheckEach of v read at most this many events. If there are more, it returns context.DeadlineExceeded,
// as it does when its time runs out.
func (v *View) LimitChecks(events int) { v.maxChecks = events }

// sibling returns an equal view for another goroutine. It must be closed before v.
func (v *View) sibling() *View {
	other := *v
	other.acquired = false
	other.tree = nil
	other.index = v.image.index.View(v.position)
	other.index.Hide(v.index.Hidden())
	return &other
}

// checkRun is the state that the workers of CheckEach share.
type checkRun struct {
	check    func(*View, *event.Event) error
	throttle *replayThrottle

	mu          sync.Mutex    // guards the following fields, but through may be read without it
	candidates  *Cursor       // only supplies positions
	taken       uint64        // the last position that it has supplied
	left        int           // the number of positions that may still be taken
	isExhausted bool          // it has no more positions
	through     atomic.Uint64 // the position before the event of err; workers skip all later events
	err         error
}

// take returns the next batch, which is empty if there is no more work.
func (c *checkRun) take(size int) (batch []uint64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for len(batch) < size && !c.isExhausted && c.err == nil {
		position, ok := c.candidates.position()
		c.isExhausted = !ok
		var err error
		switch {
		case !ok:
			err = c.candidates.Err()
		case c.left == 0:
			err = context.DeadlineExceeded
		default:
			batch = append(batch, position)
			c.taken = position
			c.left--
		}
		if err != nil {
			c.through.Store(c.taken)
			c.err = err
		}
	}
	return batch
}

// fail records the error of the event after position through, unless an earlier event has one.
func (c *checkRun) fail(through uint64, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if through < c.through.Load() {
		c.through.Store(through)
		c.err = err
	}
}

// checkWorker is one goroutine of CheckEach.
type checkWorker struct {
	*checkRun
	view  *View
	limit sampleLimit
}

func (w *checkWorker) work(ctx context.Context) {
	for size := firstCheckBatch; ; {
		batch := w.take(size)
		if len(batch) == 0 {
			return
		}
		begun := time.Now()
		through, err := w.checkBatch(ctx, batch)
		if err != nil {
			w.fail(through, err)
			return
		}
		watchdog.NoteProgress(ctx)
		w.throttle.noteProgress(through)
		if time.Since(begun) < checkBatchTime {
			size = min(2*size, maxCheckBatch)
		}
	}
}

// checkBatch returns the first error in a batch, and the position up to which the batch has none.
func (w *checkWorker) checkBatch(ctx context.Context, batch []uint64) (through uint64, err error) {
	events := &Cursor{
		points:     eventlog.Points{Log: w.view.image.log},
		names:      w.view.names,
		erasures:   w.view.Erasures,
		first:      1,
		last:       w.view.position,
		filter:     w.candidates.filter, // it and exact never change
		exact:      w.candidates.exact,
		isSerial:   true,
		candidates: &positionList{batch},
	}
	defer events.Close()

	through = batch[0] - 1
	resumed := time.Now()
	for events.Next() && events.Event().Position <= w.through.Load() {
		e := events.Event()
		through = e.Position - 1
		if err := w.limit.admit(ctx); err != nil {
			return through, err
		}
		if err := w.check(w.view, e); err != nil {
			return through, err
		}
		through = e.Position
		if worked := time.Since(resumed); worked >= checkRestEvery {
			w.throttle.rest(worked)
			resumed = time.Now()
		}
	}
	return through, events.Err()
}

// positionList is an index.Iter over ascending positions.
type positionList struct{ rest []uint64 }

func (l *positionList) Next() (uint64, bool) {
	if len(l.rest) == 0 {
		return 0, false
	}
	position := l.rest[0]
	l.rest = l.rest[1:]
	return position, true
}

func (l *positionList) Seek(position uint64) {
	skipped, _ := slices.BinarySearch(l.rest, position)
	l.rest = l.rest[skipped:]
}

func (l *positionList) Err() error { return nil }
func (l *positionList) Close()     {}

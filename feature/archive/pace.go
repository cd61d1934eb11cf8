package archive

import (
	"context"
	"io"
	"time"

	"cairn/internal/sleep"
)

// Archiving is rarely urgent, so uploads sleep most of the time. This limits their effect on append latency, even if
// the archive shares a disk with a node.
const (
	// restShare is the ratio of sleep time to working time.
	restShare = 8
	// mostWork caps the working time counted per write. Anything longer is assumed to be time spent blocked.
	mostWork = 20 * time.Millisecond
	// leastRest is the minimum sleep. Shorter sleeps accumulate until they reach it.
	leastRest = 5 * time.Millisecond
)

// pacedWriter throttles a writer by sleeping between writes. Cancelling ctx interrupts a sleep and fails the write.
type pacedWriter struct {
	io.Writer
	ctx   context.Context
	since time.Time
	pause time.Duration
}

func newPacedWriter(ctx context.Context, w io.Writer) io.Writer {
	return &pacedWriter{Writer: w, ctx: ctx, since: time.Now()}
}

func (u *pacedWriter) Write(p []byte) (int, error) {
	n, err := u.Writer.Write(p)
	u.pause += restShare * min(time.Since(u.since), mostWork)
	if u.pause >= leastRest {
		if err := sleep.For(u.ctx, u.pause); err != nil {
			return n, err
		}
		u.pause = 0
	}
	u.since = time.Now()
	return n, err
}

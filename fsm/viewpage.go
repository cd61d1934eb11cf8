package fsm

import (
	"context"
	"time"
)

// pageTime is how long a paginated read runs before it returns a partial page. Without it, a slow read would time out,
// be retried from the same place and never make progress.
const pageTime = 5 * time.Second

// PageEnd returns a function that reports whether a page that begins now should end: after pageTime, or
// half of the time that ctx has left.
func PageEnd(ctx context.Context) (due func() bool) {
	begun, most := time.Now(), pageTime
	if end, limited := ctx.Deadline(); limited {
		most = min(most, end.Sub(begun)/2)
	}
	return func() bool { return time.Since(begun) >= most }
}

package decision

import (
	"context"
	"time"
)

const (
	maxScanTime = 500 * time.Millisecond
	minScanned  = 256 // events that a scan reads regardless of time, so that load does not affect small results
)

// budget limits one scan, so that a long stream cannot use up the time of the whole request.
type budget struct {
	until   time.Time
	scanned int
}

func newBudget(ctx context.Context) budget {
	allowed := maxScanTime
	if deadline, ok := ctx.Deadline(); ok {
		allowed = min(allowed, time.Until(deadline)/4)
	}
	return budget{until: time.Now().Add(allowed)}
}

func (b *budget) isSpent() bool {
	return b.scanned >= minScanned && !time.Now().Before(b.until)
}

// halfOf returns a context that has half of the time that ctx has left.
func halfOf(ctx context.Context) (context.Context, context.CancelFunc) {
	deadline, ok := ctx.Deadline()
	if !ok {
		return context.WithCancel(ctx)
	}
	return context.WithTimeout(ctx, time.Until(deadline)/2)
}

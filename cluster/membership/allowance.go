package membership

import (
	"context"
	"fmt"
	"math"
	"slices"
	"sync"
	"time"

	"cairn/cluster/wire"
	"cairn/internal/space"
)

// Between two status polls, appends could consume more than the whole disk reserve. Each poll therefore sets a budget
// of bytes that the leader may propose until the next poll. When the budget is exhausted, appends trigger an immediate
// poll and wait for it. This never happens on a large disk. On a small one the budgets shrink as the disk fills, and
// the last one ends at the reserve.

const (
	// diskBytes is the assumed space amplification: the bytes on disk per appended byte, across the Raft log, the event
	// log, the index and read models.
	diskBytes = 4
	// allowancePause is the interval at which a blocked append checks whether its disk budget has been renewed.
	allowancePause = 5 * time.Millisecond
)

// allowance is the leader's budget of append bytes between two polls of the voters' free disk space.
type allowance struct {
	mu       sync.Mutex
	taken    int64 // guarded by mu; total bytes of admitted appends
	written  int64 // guarded by mu; total bytes of admitted appends that have completed
	measured int64 // guarded by mu; value of written when the last poll began
	spare    int64 // guarded by mu; append bytes that the disks had space for at the last poll
	known    bool  // guarded by mu; a poll has set measured and spare
}

// take charges an append to the budget and reports whether it fits. The first append after a poll is always admitted,
// regardless of its size.
func (a *allowance) take(bytes int64) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	if since := a.taken - a.measured; a.known && since > 0 && since+bytes > a.spare {
		return false
	}
	a.taken += bytes
	return true
}

// addWritten records the bytes of completed appends and returns the new total.
func (a *allowance) addWritten(bytes int64) int64 {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.written += bytes
	return a.written
}

// renew resets the budget to spare bytes. written is the total of completed bytes when the poll began.
func (a *allowance) renew(written, spare int64) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.measured = written
	a.spare = spare
	a.known = true
}

// spareBytes returns how many bytes can be appended while a quorum of voters keeps its full disk reserve and the leader
// keeps half of its own, below which it transfers leadership. known is false if no quorum responded.
func spareBytes(voters []string, leader string, rooms map[string]space.Room) (spare int64, known bool) {
	above := func(r space.Room, kept int64) int64 {
		if r.Reserve == 0 { // the node cannot measure its free space, so assume no limit
			return math.MaxInt64
		}
		return r.Free - kept
	}
	var all []int64
	for _, id := range voters {
		if r, answers := rooms[id]; answers {
			all = append(all, above(r, r.Reserve))
		}
	}
	majority := len(voters)/2 + 1
	if len(all) < majority {
		return 0, false
	}
	slices.Sort(all)
	own := rooms[leader]
	return min(all[len(all)-majority], above(own, own.Reserve/2)) / diskBytes, true
}

// AwaitSpace blocks until it can reserve disk space for an append of the given size. On success, the caller must call
// SpaceUsed when the append completes. Otherwise it returns the error from DiskFull, or wire.ErrTimeout.
func (m *Membership) AwaitSpace(ctx context.Context, bytes int) error {
	for {
		if err := m.DiskFull(); err != nil || m.allowance.take(int64(bytes)) {
			return err
		}
		m.leaderSignal.notify()
		m.pollSignal.notify() // pollLoop does the polling if this node is no longer the leader
		if !Pause(ctx, allowancePause, nil) {
			return fmt.Errorf("%w: the disks may be nearly full, and the nodes did not report their free space in time: %w", wire.ErrTimeout, ctx.Err())
		}
	}
}

// SpaceUsed records that an append admitted by AwaitSpace has completed.
func (m *Membership) SpaceUsed(bytes int) { m.allowance.addWritten(int64(bytes)) }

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

// Between two polls, appends could fill more than the whole reserve. So each poll also says how many bytes the leader may
// propose until the next one. When these are used up, appends wait for a poll, which then comes at once. On a large disk that
// never happens. On a small one the steps get shorter as it fills, and the last one ends at the reserve.

const (
	// diskBytes is how much disk one byte of an append may take: in Raft's log, in a segment, in the index and in rows.
	diskBytes = 4
	// allowancePause is how often an append that waits looks for the result of a poll.
	allowancePause = 5 * time.Millisecond
)

// allowance counts the bytes of the appends that this node has proposed.
type allowance struct {
	mu       sync.Mutex
	taken    int64 // under mu; of all appends that were let in
	written  int64 // under mu; of those of them that have their outcome
	measured int64 // under mu; written, when the last poll began
	spare    int64 // under mu; how many more the disks had space for then
	known    bool  // under mu; a poll has set measured and spare
}

// take counts an append if the disks have space for it. The first one after a poll always passes, however large it is.
func (a *allowance) take(bytes int64) bool {
	a.mu.Lock()
	defer a.mu.Unlock()
	if since := a.taken - a.measured; a.known && since > 0 && since+bytes > a.spare {
		return false
	}
	a.taken += bytes
	return true
}

// addWritten counts appends that have their outcome, and returns the sum of all.
func (a *allowance) addWritten(bytes int64) int64 {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.written += bytes
	return a.written
}

// renew notes the result of a poll that began when so much was written.
func (a *allowance) renew(written, spare int64) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.measured, a.spare, a.known = written, spare, true
}

// spareBytes returns how many bytes of appends leave their reserve to a majority of the voters, and half of it to the leader,
// which hands over then. known is false if too few have answered.
func spareBytes(voters []string, leader string, rooms map[string]space.Room) (spare int64, known bool) {
	above := func(r space.Room, kept int64) int64 {
		if r.Reserve == 0 { // it can't tell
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

// AwaitSpace returns nil when the disks have space for an append of so many bytes. Then the caller must call SpaceUsed when
// it has the outcome. Otherwise the error is that of DiskFull, or wire.ErrTimeout.
func (m *Membership) AwaitSpace(ctx context.Context, bytes int) error {
	for {
		if err := m.DiskFull(); err != nil || m.allowance.take(int64(bytes)) {
			return err
		}
		m.leaderSignal.notify()
		m.pollSignal.notify() // if it no longer leads
		if !Pause(ctx, allowancePause, nil) {
			return fmt.Errorf("%w: the disks may be nearly full, and the nodes have not said in time how much is free: %w", wire.ErrTimeout, ctx.Err())
		}
	}
}

// SpaceUsed ends what AwaitSpace has begun.
func (m *Membership) SpaceUsed(bytes int) { m.allowance.addWritten(int64(bytes)) }

package removal

import (
	"cmp"
	"context"
	"slices"
	"time"

	"cairn/fsm"
	"cairn/fsm/removed"
	"cairn/internal/watchdog"
)

// Wiping one deleted payload rewrites its whole segment. While deletions keep arriving, the leader therefore lets them
// accumulate until they make up enough of their segments, or until the deadline requires a round.

// DefaultWipeDeadline is the default of a node's setting for EraserOptions.WipeDeadline.
const DefaultWipeDeadline = time.Hour

const (
	// The leader waits for at most 1/delayShare of the deadline. A node may then have to finish one pass of its reclaimer before
	// it makes the next, and throttles each for 1/throttleShare. That leaves a quarter for work at full speed.
	delayShare    = 2
	throttleShare = 8
	// garbageShare makes a round due once 1/garbageShare of the affected segments is deleted.
	garbageShare = 4
	// cheapRoundBytes is the size of the segments that any round may rewrite, however little it removes.
	cheapRoundBytes = 4 << 20
	// pauseFactor is the time between rounds that only their garbage justifies, as a multiple of the first one's duration. Even
	// a round with small segments takes snapshots and compacts rows.
	pauseFactor = 10
	// quietTime is the time without deletions after which waiting for more is pointless.
	quietTime = 2 * time.Minute
)

// backlog describes the deletions since the leader's last round. The zero value is due, because a new leader does not know
// how long deletions have waited.
type backlog struct {
	countedPosition uint64           // the deletions up to this position are counted, or belong to earlier rounds
	deletedEvents   map[uint64]int64 // by the first position of their segment
	segmentBytes    int64            // size of those segments
	garbageBytes    int64            // estimated size of those events

	roundTime    time.Time // when the last round began
	pauseEndTime time.Time // see pauseFactor; zero until that round has ended
	arrivalTime  time.Time // when observe last saw a new deletion
	seenPosition uint64    // observe has seen the deletions up to this position
	wasQuiet     bool      // a quiet period has preceded or followed one of the deletions
}

// observe notes whether deletions up to position limit keep arriving.
func (b *backlog) observe(deletions *removed.Deletions, limit uint64, now time.Time) {
	if next, ok := deletions.Next(b.seenPosition + 1); ok && next <= limit {
		b.arrivalTime = now
		b.seenPosition = min(limit, deletions.NewestPosition())
	} else if now.Sub(b.arrivalTime) >= quietTime {
		b.wasQuiet = true
	}
}

// endRound records that no round is running.
func (b *backlog) endRound(now time.Time) {
	if b.pauseEndTime.IsZero() && !b.roundTime.IsZero() {
		b.pauseEndTime = now.Add(pauseFactor * now.Sub(b.roundTime))
	}
}

// isWorthwhile reports whether a round would remove enough for the bytes that it rewrites.
func (b *backlog) isWorthwhile() bool {
	return b.segmentBytes <= max(cheapRoundBytes, garbageShare*b.garbageBytes)
}

// takeIfDue reports whether a round for the deletions up to position through is due, and if so empties the backlog.
func (b *backlog) takeIfDue(ctx context.Context, m *fsm.Machine, through uint64, now time.Time, deadline time.Duration) (bool, error) {
	mayWait := !b.wasQuiet && now.Sub(b.roundTime) < deadline/delayShare
	if mayWait {
		if now.Before(b.pauseEndTime) {
			return false, nil
		}
		if err := b.count(ctx, m, through); err != nil || !b.isWorthwhile() {
			return false, err
		}
	}
	*b = backlog{countedPosition: through, roundTime: now, arrivalTime: b.arrivalTime, seenPosition: b.seenPosition}
	return true, nil
}

// count adds the deletions up to position through. It assumes that the events of a segment have the same size.
func (b *backlog) count(ctx context.Context, m *fsm.Machine, through uint64) error {
	if through <= b.countedPosition {
		return nil
	}
	v := m.View(0)
	defer v.Close()
	firstPositions, sizes := m.Storage().SegmentSizes()
	if len(sizes) == 0 {
		return fsm.ErrClosed
	}
	if b.deletedEvents == nil {
		b.deletedEvents = map[uint64]int64{}
	}
	for position, ok := v.Deletions.Next(b.countedPosition + 1); ok && position <= through; position, ok = v.Deletions.Next(position + 1) {
		deletion, err := removed.ReadDeletion(v.Log(), position)
		if err = cmp.Or(err, watchdog.Check(ctx)); err != nil {
			return err
		}
		payloads, err := removed.PayloadPositionsOf(deletion)
		if err != nil {
			return err
		}
		for _, payload := range payloads {
			following, _ := slices.BinarySearch(firstPositions, payload+1)
			b.deletedEvents[firstPositions[following-1]]++
		}
		b.countedPosition = position
	}

	b.segmentBytes = 0
	b.garbageBytes = 0
	bounds := append(firstPositions, v.Position()+1)
	for i, size := range sizes {
		if deleted := b.deletedEvents[bounds[i]]; deleted > 0 {
			b.segmentBytes += size
			b.garbageBytes += size * deleted / int64(bounds[i+1]-bounds[i])
		}
	}
	return nil
}

package archiver

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"cairn/client/api"
	"cairn/event"
	"cairn/feature/archive"
	"cairn/feature/task"
	"cairn/fsm"
	"cairn/internal/positions"
)

var errArchived = task.Waiting("the archive still has erased payloads")

// cleaned records that the node's local files contain no payloads erased or deleted up to position through. It is valid
// only for one image (set of local files), because installing another node's snapshot creates a new image and may
// reintroduce them.
type cleaned struct {
	through uint64
	image   string
	done    atomic.Bool // the archive was cleaned too, in a pass that started after the local files were clean
}

// covers reports whether the erasures up to position are gone from the archive. c may be nil.
func (c *cleaned) covers(position uint64) bool {
	return c != nil && c.through >= position && c.done.Load()
}

// wiped returns the position up to which removed payloads are gone from the node's local files. Unlike
// fsm.Storage.Wiped, it does not depend on the archive, where Object Lock can delay an erasure for months. State
// uploads and deletions must continue during that time.
func (a *Archiver) wiped() uint64 {
	recorded := a.machine.Storage().Wiped()
	request := a.wanted.Load()
	if request != nil && request.image == a.snapshots.Image() {
		return max(recorded, request.through)
	}
	return recorded
}

// lacksPayload reports whether the payload of an event was removed from this node. It is archive.Archiver.Removed.
func (a *Archiver) lacksPayload(position uint64) bool {
	if a.machine.Erasures().Erased(position) || a.machine.Deletions().Gone(position) {
		return true
	}
	v := a.machine.View(0)
	defer v.Close()
	e, err := v.Stored(position)
	return err != nil || e.Erased // the node cannot upload a payload that it cannot read
}

// Erased returns nil if all erasures up to through have been applied to the archive. Otherwise it schedules them and
// returns an error. The payloads must already be gone from the node's local files, which image identifies.
func (a *Archiver) Erased(through uint64, image string) error {
	if a.wanted.Load().covers(through) {
		return nil
	}
	a.wanted.CompareAndSwap(nil, &cleaned{through: through, image: image})
	reason := a.eraseError.Load()
	if reason != nil {
		return errors.Join(errArchived, *reason)
	}
	return errArchived
}

// ErasedAgain resets the erasure progress, so that the next call of Erased schedules a new pass over the archive.
func (a *Archiver) ErasedAgain() { a.wanted.Store(nil) }

// earlierLogs is the result of an erasure pass over the archives of related logs.
type earlierLogs struct {
	through uint64 // position of the newest erasure that the pass covered
	found   []archive.Earlier
	err     error
}

// left returns the reason why erased payloads may remain, or nil if none do.
func (b *earlierLogs) left() error {
	err := b.err
	for _, other := range b.found {
		err = errors.Join(err, other.Err)
	}
	return err
}

// eraseEarlier removes erased payloads from the archives of ancestor logs, which contain the same events and which no
// other cluster maintains. It also checks whether the archives of copies contain the payloads. It covers the erasures up to
// position released.
func (a *Archiver) eraseEarlier(ctx context.Context, released uint64) {
	previous := a.earlier.Load()
	searched := previous != nil && previous.through >= released
	retry := searched && previous.left() != nil && a.erasingEarlier.due()
	if searched && !retry {
		return
	}

	next := earlierLogs{through: released}
	if released == 0 {
		a.earlier.Store(&next)
		return
	}

	_, restoredAt, err := a.restored()
	if err == nil {
		r := archive.Removal{Events: (*positions.Set)(nil).With(a.machine.Erasures().Through(released)), Through: released}
		a.beside(ctx, func() { next.found, err = a.archive.EraseEarlier(ctx, r, restoredAt) })
	}

	next.err = err
	if ctx.Err() != nil {
		return
	}
	remainingErr := next.left()
	switch {
	case remainingErr == nil:
		a.erasingEarlier = retries{}
		if len(next.found) > 0 {
			a.logger.Info("erased payloads are gone from the archives of earlier logs", "through", released)
		}
	case errors.Is(remainingErr, archive.ErrInUse): // another cluster uses that log, and may never erase there
		a.erasingEarlier.next = time.Now().Add(archiveChecks * a.every)
	default:
		a.erasingEarlier.failed()
	}

	isNewFailure := remainingErr != nil && (previous == nil || previous.left() == nil)
	if isNewFailure {
		a.logger.Warn("cannot remove erased payloads from the archives of earlier logs; retrying", "error", remainingErr)
	}
	a.earlier.Store(&next)
}

// restored returns the position and time of the log's latest restore or recovery, or zero values if there was none.
func (a *Archiver) restored() (position uint64, at time.Time, err error) {
	v := a.machine.View(0)
	defer v.Close()
	events, err := v.Select(fsm.Selection{Filter: event.Filter{Stream: event.StreamLog}, Backward: true})
	if err != nil {
		return 0, at, err
	}
	defer events.Close()
	for events.Next() {
		e := events.Event()
		if e.Type == event.TypeLogRestored {
			return e.Position, time.Unix(0, e.Time), nil
		}
	}
	return 0, at, events.Err()
}

// Erasure reports the archive's progress on the erasures up to position. noted indicates that the node has durably
// recorded them as complete.
func (a *Archiver) Erasure(position uint64, noted bool) *api.ErasureArchive {
	status := &api.ErasureArchive{Place: a.archive.Place(), Gone: noted || a.wanted.Load().covers(position)}
	reason := a.eraseError.Load()
	if !status.Gone && reason != nil {
		status.Reason = (*reason).Error()
		status.KeptUntil = archive.KeptUntil(*reason)
	}

	lastPass := a.earlier.Load()
	if lastPass == nil || lastPass.through < position || lastPass.err != nil {
		status.Gone = false
		if status.Reason == "" {
			status.Reason = "the archives of other logs are not searched yet"
			if lastPass != nil && lastPass.err != nil {
				status.Reason = lastPass.err.Error()
			}
		}
		return status
	}

	var earlier []api.ErasureEarlier
	for _, other := range lastPass.found {
		e := api.ErasureEarlier{Place: other.Place, Gone: other.Err == nil, Common: other.Common, Last: max(other.Last, other.Common)}
		if other.Err != nil {
			e.Reason = other.Err.Error()
			e.KeptUntil = archive.KeptUntil(other.Err)
		}
		earlier = append(earlier, e)
	}
	if earlier != nil {
		status.Earlier = &earlier
	}
	return status
}

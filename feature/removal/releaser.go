package removal

import (
	"context"
	"errors"
	"math"
	"sync"
	"time"

	"cairn/event"
	"cairn/feature/task"
	"cairn/fsm"
	"cairn/fsm/projection"
	"cairn/fsm/removed"
)

// releaseShare throttles the removal of deleted payloads: after each removal, the leader pauses for releaseShare times
// its duration. This batches continuous deletions, so that files are not rewritten for every stream.
const releaseShare = 20

const (
	// longPause caps the pause between removals, unless the removal itself took longer. Each removal handles all deletions that accumulated
	// during the pause, so without a cap the pauses would keep growing while many streams expire.
	longPause = 5 * time.Minute
	// searchTime limits one step of the search for deletions that can be wiped, and thereby the time that Apply needs for the result.
	searchTime = time.Second
)

// releaser is the leader's state for deciding when nodes may wipe the payloads of deleted events. Only the Eraser's loop uses it.
//
// That permission is called a release. The leader searches for deletions that are old enough, copies the fields that
// projections read from them to the log, waits until the live nodes have a snapshot, and then proposes the release.
type releaser struct {
	free     []event.Command // commands that permit wiping; proposed once the search has ended and all live nodes have a snapshot
	searched time.Duration   // time spent on the search in progress
	needed   uint64          // position that every live node's snapshot must include
	looked   uint64          // position at which the search resumes; 0 if no search is in progress
	next     time.Time       // earliest time of the next search
	removes  time.Time       // start time of the removal in progress; zero if none
	removed  uint64          // position up to which this node's files have been wiped; the archive may be behind

	// These are the inputs of the last search, which is repeated only if one of them changes.
	deletions *removed.Deletions
	catalog   *projection.Catalog
	through   uint64

	ripe   uint64 // deletions up to this position are old enough to be wiped
	ripens int64  // earliest log time at which another deletion becomes old enough
}

// rest delays the next search in proportion to the duration of the last search or removal.
func (s *releaser) rest(work time.Duration) {
	s.next = time.Now().Add(min(releaseShare*work, max(longPause, work)))
}

// again makes findFree re-examine all deletions.
func (s *releaser) again() {
	s.free = nil
	s.looked = 0
	s.deletions = nil
}

// release proposes, on the leader, the events that permit wiping payloads. On other nodes it takes the snapshots that the leader waits for.
// Wiping is already permitted up to position through.
func (r *Eraser) release(ctx context.Context, through uint64) error {
	if leader, _ := r.cluster.Leader(); leader == r.id {
		held := sync.OnceValue(func() bool { return r.holdsRelease(ctx) }) // evaluate once, or the wipe that releaseErased starts would always delay releaseDeleted
		return errors.Join(r.releaseErased(ctx, held), r.releaseDeleted(ctx, through, held))
	}

	r.releaser = releaser{next: r.releaser.next}
	r.awaited = candidate{}
	_, needed := r.machine.Storage().Unneeded() // leaders of older releases wait for this snapshot without requesting it
	return errors.Join(r.saveFor(ctx, needed), r.saveFor(ctx, r.saves.wanted.Load()))
}

// releaseDeleted stores the fields that projections read from deleted events, then permits wiping the payloads (steps 2
// and 3 in DELETION.md).
func (r *Eraser) releaseDeleted(ctx context.Context, through uint64, held func() bool) error {
	state := &r.releaser
	if r.machine.Deletions() == nil {
		return nil
	}

	wipedLocally := max(r.machine.Storage().Wiped(), r.cleaned())
	state.removed = max(state.removed, wipedLocally)
	if wipedLocally < through { // wait for local removal only; the archive may take longer
		if state.removes.IsZero() && state.removed < r.machine.Deletions().LastRelease() { // time the wipe only if it covers deletions; erasures are not throttled
			state.removes = time.Now()
		}
		return nil
	}

	if !state.removes.IsZero() {
		state.rest(time.Since(state.removes))
		state.removes = time.Time{}
	}
	if state.free == nil || state.looked > 0 {
		if err := r.findFree(ctx); err != nil {
			return err
		}
		if state.free == nil || state.looked > 0 { // nothing can be wiped, or the search has not ended
			return nil
		}
	}

	if held() {
		return errHeld
	}
	if err := r.awaitSnapshots(ctx, state.needed); err != nil {
		return err
	}
	for _, c := range state.free { // propose them back to back, so that nodes wipe them all in one pass
		if err := r.propose(ctx, c); err != nil {
			state.again()
			return err
		}
	}
	state.free = nil
	return nil
}

// propose proposes commands sequentially, and treats a rejection as an error.
func (r *Eraser) propose(ctx context.Context, commands ...event.Command) error {
	ctx, cancel := context.WithTimeout(ctx, eraseTimeout)
	defer cancel()
	for _, c := range commands {
		if _, err := task.Propose(ctx, r.cluster, c); err != nil {
			if leader, _ := r.cluster.Leader(); leader != r.id { // the new leader rejects these commands from other nodes
				return task.Waiting("this node is no longer the leader")
			}
			return err
		}
	}
	return nil
}

// ripe returns the position up to which deletions are old enough for their payloads to be wiped. Until then all nodes and the archive keep
// the payloads, and a restore of an earlier moment undoes the deletion.
func (r *Eraser) ripe(ctx context.Context) (uint64, error) {
	if r.keepDeleted == 0 {
		return math.MaxUint64, nil
	}
	s := &r.releaser
	now := r.cluster.LogTime()
	if _, more := r.machine.Deletions().Next(s.ripe + 1); !more || now < s.ripens {
		return s.ripe, nil
	}

	_, ripe := r.machine.Applied()
	v := r.machine.View(0)
	defer v.Close()
	young := event.Filter{Stream: event.StreamDeletions, FromTime: max(0, now-int64(r.keepDeleted))}
	err := v.Each(ctx, fsm.Selection{Filter: young, After: s.ripe}, func(e *event.Event) (more bool, _ error) {
		ripe = min(ripe, e.Position-1)
		s.ripens = e.Time + int64(r.keepDeleted)
		return false, nil
	})
	if err != nil {
		return s.ripe, err
	}
	s.ripe = ripe
	return ripe, nil
}

// findFree searches for deletions whose payloads can be wiped, and copies the fields that projections read from them to the log. A long
// search continues over several calls. No search starts unless the deletions or projections have changed, or more are old enough.
func (r *Eraser) findFree(ctx context.Context) error {
	state := &r.releaser
	deletions := r.machine.Deletions()
	catalog := r.machine.Catalog()
	ripe, err := r.ripe(ctx)
	if err != nil {
		return err
	}
	unchanged := deletions == state.deletions && catalog == state.catalog && ripe == state.through
	nothingNew := state.looked == 0 && unchanged
	if nothingNew || time.Now().Before(state.next) {
		return nil
	}

	if state.looked == 0 {
		state.deletions = deletions
		state.catalog = catalog
		state.through = ripe
		state.searched = 0
	}

	begun := time.Now()
	found, err := FindUnreleased(ctx, r.machine, state.looked, min(state.deletions.Newest(), state.through), searchTime)
	state.searched += time.Since(begun) // the proposals below don't count as work, because they may only wait for a leader
	if err == nil {
		err = r.prepareRelease(ctx, &found)
	}

	state.looked = found.Next
	if err != nil {
		state.again()
	}
	if state.looked == 0 {
		state.rest(state.searched)
	}
	// Require snapshots from this position on, because an older one may contain a projection that needs the payloads.
	_, state.needed = r.machine.Applied()
	return err
}

// prepareRelease stores the extracts of found in the log, and queues the command that permits wiping its payloads.
func (r *Eraser) prepareRelease(ctx context.Context, found *Unreleased) error {
	commands, err := found.Commands()
	if err != nil {
		return err
	}
	if err := r.propose(ctx, commands...); err != nil {
		return err
	}
	if len(found.Free) == 0 {
		return nil
	}

	release, err := found.Release()
	r.releaser.free = append(r.releaser.free, release)
	return err
}

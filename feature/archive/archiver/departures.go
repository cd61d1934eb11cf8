package archiver

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"cairn/event"
	"cairn/feature/archive"
	"cairn/internal/nodeid"
)

// An erasure is complete when every member has removed the payloads that it may have uploaded. A server that is removed or
// replaced after a crash never does that, so the remaining members do it in its place. The archive records which servers
// may have uploads in flight (see archive.Uploader).

// departures is the immutable result of comparing those records with the members.
type departures struct {
	members []string // sorted server IDs at the time of the comparison
	left    []departure
	next    time.Time // when to compare again, if left is not empty or err is not nil
	err     error     // why the comparison or the repeated erasures failed
}

// departure is an uploader whose server is no longer a member, or an earlier run of this server.
type departure struct {
	archive.Uploader
	lastArrival time.Time // counted from when this process noticed the departure, so it needs no other node's clock

	// The upload can have undone the erasures up to lastPermit, which is read once after lastArrival. Later erasures do not
	// raise it, so that a steady series of them cannot prolong the wait.
	hasArrived bool
	lastPermit uint64
}

var errDeparturesUnknown = errors.New("the archive is not checked yet for uploads of former members")

// departureErr returns why a former member may have brought back payloads of the erasure at a position, or may yet do so. It
// uses the current members, so that no removal goes unnoticed between two steps of the loop.
func (a *Archiver) departureErr(erasurePosition uint64) error {
	if a.archive.Run == "" {
		return nil
	}
	d := a.departed.Load()
	if d == nil || !slices.Equal(d.members, a.cluster.ServerIDs()) {
		return errDeparturesUnknown
	}
	for _, u := range d.left {
		if u.Swept < erasurePosition {
			upload := fmt.Sprintf("an upload of %s, which has left the cluster without a clean shutdown,", nodeid.Of(u.Server))
			if u.Server == a.id {
				upload = "an upload that was cut off"
			}
			return errors.Join(&archive.LateError{Upload: upload, Until: u.lastArrival}, d.err)
		}
	}
	if errors.Is(d.err, errDeparturesUnknown) { // there may be more
		return d.err
	}
	return nil
}

// settleDepartures looks for departed uploaders if the members have changed, and repeats the erasures for those whose last
// upload has arrived.
func (a *Archiver) settleDepartures(ctx context.Context) {
	if a.archive.Run == "" {
		return
	}
	if err := a.archive.UpdateRegistration(ctx); err != nil && ctx.Err() == nil {
		a.logger.Info("cannot record the completed erasures in the archive", "error", err)
	}

	members := a.cluster.ServerIDs()
	previous := a.departed.Load()
	if previous != nil && slices.Equal(previous.members, members) {
		isSettled := len(previous.left) == 0 && previous.err == nil
		if isSettled || time.Now().Before(previous.next) {
			return
		}
	}

	var known []departure
	if previous != nil {
		known = previous.left
	}
	d := &departures{members: members, next: time.Now().Add(archiveHeads * a.every)}
	if d.left, d.err = a.findDepartures(ctx, members, known); d.err == nil {
		d.left, d.err = a.eraseForDeparted(ctx, d.left)
	}
	if !archive.KeptUntil(d.err).IsZero() { // each attempt reads all affected files again
		d.next = time.Now().Add(archiveChecks * a.every)
	}
	if ctx.Err() == nil {
		a.departed.Store(d)
	}
}

// findDepartures returns the uploaders that have ended. Those in known keep their progress, even if it fails.
func (a *Archiver) findDepartures(ctx context.Context, members []string, known []departure) (left []departure, err error) {
	uploaders, err := a.archive.Uploaders(ctx)
	if err != nil {
		return known, fmt.Errorf("%w: %w", errDeparturesUnknown, err)
	}
	for _, u := range uploaders {
		ended := time.Now()
		switch {
		case u.Server == a.id && u.Run != a.archive.Run:
			ended = a.archive.CutOff
		case u.Server == a.id, slices.Contains(members, u.Server):
			continue
		}
		d := departure{lastArrival: a.archive.LastArrival(ended)}
		if i := slices.IndexFunc(known, func(k departure) bool { return k.File == u.File }); i >= 0 {
			d = known[i]
		}
		d.Uploader = u
		left = append(left, d)
	}
	return left, nil
}

// eraseForDeparted settles each departure whose last upload has arrived, and returns the others. Deleting a record ends the wait
// on all nodes, so this node must first have repeated every erasure that any of them can have applied before that upload.
func (a *Archiver) eraseForDeparted(ctx context.Context, left []departure) (remaining []departure, failure error) {
	through := uint64(0)
	if request := a.wipeRequest.Load(); request != nil && request.done.Load() { // read first, because the eraser resets it after recording it
		through = request.locallyWipedPosition
	}
	permittedPosition, _ := a.machine.Erasures().LastPermit()
	through = min(max(through, a.machine.Storage().SweptPosition()), permittedPosition)

	for _, u := range left {
		if !u.hasArrived && time.Now().After(u.lastArrival) {
			_, u.hasArrived = a.catchUp(ctx)
			u.lastPermit, _ = a.machine.Erasures().LastPermit()
		}
		var err error
		done := u.hasArrived && through >= u.lastPermit
		if done && u.Swept < through {
			_, done, err = a.remove(ctx, event.StreamErasures, u.Swept, through, new(retries))
		}
		if done && through > 0 { // it may have died while it rewrote a file of an earlier log
			err = a.eraseRelatedAgain(ctx, through)
		}
		if done && err == nil {
			err = a.archive.Dismiss(ctx, u.File)
		}
		if !done || err != nil {
			remaining = append(remaining, u)
		}
		failure = errors.Join(failure, err)
	}
	return remaining, failure
}

// eraseRelatedAgain repeats the erasures up to position through in the archives of related logs. It disregards those that this
// cluster may not modify, which the regular pass reports.
func (a *Archiver) eraseRelatedAgain(ctx context.Context, through uint64) error {
	result := a.eraseRelated(ctx, archive.Removal{Through: through, Again: true})
	result.archives = slices.DeleteFunc(result.archives, func(other archive.Earlier) bool {
		return errors.Is(other.Err, archive.ErrInUse) || errors.Is(other.Err, archive.ErrNotAdopted)
	})
	return result.remainingErr()
}

package archiver

import (
	"context"
	"fmt"
	"time"

	"cairn/feature/archive"
)

// update brings the archive up to date.
func (a *Archiver) update(ctx context.Context) error {
	if err := a.auditIfDue(ctx); err != nil {
		return err
	}

	moment, upToDate := a.catchUp(ctx)
	current, err := a.upload(ctx)
	if err != nil {
		return err
	}

	announcedBefore := a.own.Moment
	a.storeOld(ctx) // a long call may announce a newer recovery point while it runs
	if current {
		restorable := upToDate && a.backlog.Restorable && a.own.Moment == announcedBefore
		if err := a.announce(ctx, moment, restorable); err != nil {
			return err
		}
		a.removeDeleted(ctx)
	}
	a.storeState(ctx, upToDate)
	return nil
}

// auditIfDue checks the archive for missing and damaged files. If it finds any, it makes an upload due.
func (a *Archiver) auditIfDue(ctx context.Context) error {
	now := time.Now()
	isDue := a.through > 0 && now.After(a.nextCheck) && a.storing.due()
	if !isDue {
		return nil
	}

	var auditErr error // an audit error must not prevent the upload of new events
	a.runWhileUploading(ctx, func() { auditErr = a.archive.Audit(ctx, a.deadline()) })
	a.unreadable = auditErr
	complete, err := a.archive.Complete(ctx)
	if err != nil {
		return err
	}

	a.nextCheck = now.Add(archiveChecks * a.every)
	a.storedKnown = false
	if !complete {
		a.backlog = archive.Backlog{}
		a.through = 0
		a.headed = 0
		a.uploaded = time.Time{}
	}
	return nil
}

// catchUp returns the cluster's time, and whether the node has all events that were acknowledged before it.
func (a *Archiver) catchUp(ctx context.Context) (moment int64, upToDate bool) {
	moment = a.cluster.Clock()
	ctx, cancel := context.WithTimeout(ctx, archivePoll)
	defer cancel()
	return moment, a.cluster.ReadIndex(ctx) == nil
}

// upload stores the new events, if that is due. It reports whether the archive has all events that the node had at the call.
func (a *Archiver) upload(ctx context.Context) (current bool, err error) {
	saved, _ := a.machine.Storage().Packed() // newly compressed segments also require an upload
	_, position := a.machine.Applied()
	if position <= a.through && a.through > 0 && saved == a.saved {
		return true, nil
	}
	if !a.storing.due() || time.Since(a.uploaded) < a.every {
		return false, nil
	}

	a.uploaded = time.Now()
	through, err := a.archive.Upload(ctx)
	if err != nil {
		return false, err
	}
	a.through = through
	a.saved = saved
	a.backlog.Done = false
	a.reached(ctx)
	return true, nil
}

// announce uploads a heartbeat and a signed tree head if they are due. If restorable is true, all events acknowledged
// before moment can be restored, and announce publishes moment as the recovery point.
func (a *Archiver) announce(ctx context.Context, moment int64, restorable bool) error {
	if err := a.beat(ctx); err != nil {
		return err
	}
	if a.through > a.headed && time.Now().After(a.nextHead) {
		if err := a.storeHead(ctx); err != nil {
			return err
		}
	}

	if restorable && moment > 0 && a.through > 0 {
		a.own.Moment = moment
		a.own.Position = a.through
		a.confirmed = recoveryPoint{moment, a.through}
		a.publish()
		a.note(time.Unix(0, moment))
		a.archived.Store(a.through)
		now := time.Now()
		age := time.Duration(max(0, a.cluster.Clock()-moment))
		a.safeAt.Store(new(now.Add(-age)))
	}
	return nil
}

// runWhileUploading runs slow work on another goroutine, and keeps uploading new events until it returns. work may use only
// a.archive. No other work starts in the meantime, so an erasure still runs after every upload that may contain its
// payloads.
func (a *Archiver) runWhileUploading(ctx context.Context, work func()) {
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		work()
	}()

	for {
		select {
		case <-ended:
			return
		case <-time.After(min(archivePoll, a.every)):
		}
		if ctx.Err() != nil {
			continue
		}

		a.renewClaim(ctx) // otherwise a clone would conclude that this node has crashed
		if _, turn := a.takeTurn(ctx); !turn {
			continue
		}
		moment, upToDate := a.catchUp(ctx)
		current, err := a.upload(ctx)
		if current {
			err = a.announce(ctx, moment, upToDate && a.archive.Restorable())
		}
		if err != nil {
			a.failed(ctx, err)
		}
	}
}

// storeHead uploads a signed tree head for the archived events, so that `cairn verify` can check them. If the nodes
// cannot sign it, the next attempt is due after one upload interval.
func (a *Archiver) storeHead(ctx context.Context) error {
	begun := time.Now()
	a.nextHead = begun.Add(a.every)
	a.unsigned = nil
	signing, cancel := context.WithTimeout(ctx, signTime)
	head, err := a.head(signing, a.through)
	cancel()
	if err != nil {
		a.unsigned = fmt.Errorf("sign a tree head for the archive: %w", err)
		return nil
	}

	if err := a.archive.StoreHead(ctx, head); err != nil {
		return err
	}
	a.headed = a.through
	a.nextHead = begun.Add(archiveHeads * a.every)
	return nil
}

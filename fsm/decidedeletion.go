package fsm

import (
	"cmp"
	"fmt"
	"math"
	"slices"

	"cairn/event"
	"cairn/fsm/fold"
	"cairn/fsm/index"
	"cairn/fsm/removed"
)

// Deletions returns the deleted events as of the last applied entry.
func (m *Machine) Deletions() *removed.Deletions { return m.published.get().Deletions }

// decideDeletion accepts a stream deletion if it still matches the streams as they were when it was planned. From then on
// reads on this node omit the deleted events. Like all methods of decider it runs in Apply, so every node must reach the
// same outcome.
//
// There are two kinds of deletion. One deletes the events of streams. The other follows it, lists Timers, and deletes the
// copies of those streams' events that finished timers still hold.
func (d *decider) decideDeletion(c *event.Command, now int64) (event.Outcome, error) {
	e := &c.Append.Events[0]
	e.Position, e.Time = d.next(), now

	// Validate the deletion. Each check runs only if the previous ones have passed, and an *event.Refusal rejects the
	// command.
	check := deletionCheck{deletions: d.state.Deletions, index: d.core.image.index.View(math.MaxUint64), logID: d.state.logID}
	err := check.validate(e)
	if err == nil && (len(check.body.Timers) > 0 || hasOutlines(c.Append.Events)) {
		check.isDuplicate, err = d.checkEndedTimers(check.body, c.Append.Events)
	}
	if err == nil && !check.isDuplicate && check.body.Expired != "" { // an expiry rule caused the deletion
		var newestPosition uint64
		if newestPosition, err = check.newestEventPosition(check.body); err == nil {
			err = d.checkExpired(check.body, newestPosition, now)
		}
	}
	check.index.Close()
	if err == nil && !check.isDuplicate { // a timer may have made another copy since planning
		err = d.checkDuplicateCopies(check.body)
	}
	switch {
	case err != nil:
		return unaccepted(err, now)
	case check.isDuplicate:
		return event.Outcome{Code: event.Duplicate, Time: now}, nil
	}

	// Apply it: hide the events and their copies in timers, and evict the streams from the cache.
	if err := d.state.withDeletion(e); err != nil {
		return event.Outcome{}, err
	}
	for i := range check.body.Streams {
		deleted := &check.body.Streams[i]
		d.streams.Deleted(deleted.Stream, e.Position)
		if len(deleted.Timers) > 0 {
			d.core.image.log.Hide(d.state.IsPayloadHidden)
		}
	}

	// A deletion of timers has a second event with their outlines (the streams and types of their events), which the timer
	// records must reflect.
	if len(check.body.Timers) > 0 {
		d.core.image.log.Hide(d.state.IsPayloadHidden)
		d.work.Next(d.state.groups, d.state.version, d.core.image.index)
		if _, err := timerWork(&d.work, &c.Append.Events[1]); err != nil {
			return event.Outcome{}, err
		}
		return d.accept(c, now, d.work.Changes.Pairs)
	}

	// Apply itself maintains the rows of projections with guards, so it removes those of fully deleted streams here.
	rows := &d.guarded
	rows.Reset(d.state.catalog, d.core.image.index, e.Position)
	if err := rows.EndGuardedRows(check.body, e.Position); err != nil {
		return event.Outcome{}, err
	}
	return d.accept(c, now, rows.Changes.Pairs)
}

// deletionCheck verifies that a planned deletion still matches the current state of its streams.
type deletionCheck struct {
	deletions   *removed.Deletions
	index       *index.View
	logID       string
	body        *event.StreamsDeleted
	isDuplicate bool // an earlier deletion has already deleted all of its events
}

// validate returns an *event.Refusal if a deletion is not valid.
func (check *deletionCheck) validate(e *event.Event) error {
	body, err := event.DecodeDeletion(e)
	if err != nil {
		return event.Refuse("%v", err)
	}
	check.body = body
	if body.Log != "" && body.Log != check.logID {
		return event.Refuse("the deletion was planned for log %s, but this is log %s", body.Log, check.logID)
	}
	if len(body.Timers) > 0 {
		return nil // checkEndedTimers validates this kind of deletion
	}
	if len(body.Streams) == 0 || len(body.Streams) > event.MaxDeletedStreams {
		return event.Refuse("a deletion needs 1 to %d streams", event.MaxDeletedStreams)
	}
	eventCount := 0
	duplicateStreams := 0
	seen := make(map[string]bool, len(body.Streams))
	for i := range body.Streams {
		stream := &body.Streams[i]
		positions, err := stream.Events()
		eventCount += len(positions)
		switch {
		case err != nil:
			return event.Refuse("%v", err)
		case eventCount > event.MaxDeleted:
			return event.Refuse("a deletion can cover at most %d events", event.MaxDeleted)
		case event.IsSystem(stream.Stream):
			return event.Refuse("stream %s is a system stream and can't be deleted", stream.Stream)
		case len(positions) == 0 || uint64(len(positions)) > stream.Through || seen[stream.Stream]:
			return event.Refuse("the deletion of stream %q is malformed", stream.Stream)
		}
		seen[stream.Stream] = true
		if check.isAlreadyDeleted(stream, positions) {
			duplicateStreams++
			continue
		}
		if err := check.validateStream(stream, positions); err != nil {
			return err
		}
	}
	check.isDuplicate = duplicateStreams == len(body.Streams)
	if duplicateStreams > 0 && !check.isDuplicate {
		return event.RefuseForNow("some of the streams were deleted at the same time")
	}
	return nil
}

// isAlreadyDeleted reports whether an earlier deletion already had the same effect on a stream. positions are those of the
// events to delete.
func (check *deletionCheck) isAlreadyDeleted(stream *event.DeletedStream, positions []uint64) bool {
	for _, position := range positions {
		if !check.deletions.Deleted(position) {
			return false
		}
	}
	return !stream.Whole || check.deletions.EndsStream(positions[len(positions)-1])
}

// validateStream returns an *event.Refusal if the deletion of one stream does not fit the log as it is now. stream.Through
// is the last version to delete. A refusal "for now" makes the proposer plan again.
func (check *deletionCheck) validateStream(stream *event.DeletedStream, positions []uint64) error {
	head, err := check.index.Head(stream.Stream)
	if err != nil {
		return err
	}
	fits := stream.Through < head.Version // truncating a stream must leave at least one event
	if stream.Whole {
		fits = stream.Through == head.Version
	}
	if !fits {
		return event.RefuseForNow("stream %q has changed at the same time: it is at version %d", stream.Stream, head.Version)
	}
	copies, err := stream.Copies()
	if err != nil {
		return event.Refuse("%v", err)
	}
	if slices.ContainsFunc(copies, check.deletions.IsDeletedTimerCopy) { // each copy must belong to one deletion, whose permit wipes it
		return event.RefuseForNow("other events of a timer of stream %q were deleted at the same time", stream.Stream)
	}

	// A stream loses only its oldest events. The first and last version must be at the planned positions and not be deleted
	// yet, and the version before the first must be deleted already.
	firstVersion := stream.Through - uint64(len(positions)) + 1
	for _, bound := range []struct{ version, position uint64 }{{firstVersion, positions[0]}, {stream.Through, positions[len(positions)-1]}} {
		position, _, err := check.index.PositionOf(stream.Stream, bound.version)
		if err != nil {
			return err
		}
		if position != bound.position || check.deletions.Deleted(position) {
			return event.RefuseForNow("events of stream %q were deleted at the same time", stream.Stream)
		}
	}
	if firstVersion > 1 {
		if previousPosition, _, err := check.index.PositionOf(stream.Stream, firstVersion-1); err != nil || !check.deletions.Deleted(previousPosition) {
			return cmp.Or(err, event.RefuseForNow("the deletion lacks events of stream %q", stream.Stream))
		}
	}
	return nil
}

// decideExtracts accepts an event that stores extracts: the fields of deleted events that projections still read. Every
// extracted event must be deleted and not erased.
func (d *decider) decideExtracts(c *event.Command, now int64) (event.Outcome, error) {
	e := &c.Append.Events[0]
	e.Position = d.next()
	body, err := bodyOf[event.EventsExtracted](e)
	if err != nil {
		return refused(err.Error()), nil //nolint:nilerror // the outcome reports the error to the proposer
	}
	if reason, err := d.checkExtractsCurrent(body.Through); reason != "" || err != nil {
		return notNow(reason), err
	}
	for _, extract := range body.Extracts {
		if !d.state.Deletions.Deleted(extract.Position) || d.state.Erasures.Erased(extract.Position) {
			return notNow(fmt.Sprintf("the event at position %d is not deleted, or it was erased", extract.Position)), nil
		}
	}
	return d.acceptChangingExtracts(c, now, fold.ExtractPairs(body.Extracts))
}

// checkExtractsCurrent returns why extracts that the leader made as of position through may lack fields that projections now
// read, or "". through is 0 if the command does not record it.
func (d *decider) checkExtractsCurrent(through uint64) (reason string, err error) {
	if through == 0 {
		return "", nil
	}
	v := d.core.image.index.View(math.MaxUint64)
	schemas, err := v.Head(event.StreamTypes)
	v.Close()
	switch {
	case err != nil || schemas.Last > through:
		return "a schema was registered at the same time", err
	case d.state.catalog.Edited() > through && d.state.version >= event.ClusterVersionRetainedFields:
		return "a projection was defined at the same time", nil
	}
	return "", nil
}

// decideDeletionPermit accepts a wipe permit, which allows nodes to remove the payloads of earlier deletions from their
// files. The stored event and its messages call that a "release".
func (d *decider) decideDeletionPermit(c *event.Command, now int64) (event.Outcome, error) {
	e := &c.Append.Events[0]
	e.Position, e.Time = d.next(), now
	body, err := event.DecodeRelease(e)
	if err != nil || !isValidPermit(body.Deletions) {
		reason := fmt.Sprintf("a release names 1 to %d deletions, in ascending order", event.MaxErased)
		return refused(reason), nil //nolint:nilerror // the outcome reports the error to the proposer
	}

	if reason, err := d.checkExtractsCurrent(body.Through); reason != "" || err != nil {
		return notNow(reason), err
	}
	allPermitted := true
	for _, position := range body.Deletions {
		if position > d.state.position || !d.state.Deletions.IsDeletion(position) {
			return refused(fmt.Sprintf("there is no deletion at position %d", position)), nil
		}
		allPermitted = allPermitted && d.state.Deletions.IsPermitted(position)
	}
	if allPermitted {
		return event.Outcome{Code: event.Duplicate, Time: now}, nil
	}
	if err := d.state.applyDeletionPermit(d.core.image.log, e); err != nil {
		return event.Outcome{}, err
	}
	return d.acceptRemoval(c, now)
}

// isValidPermit reports whether a wipe permit lists between 1 and event.MaxErased deletion positions, in ascending order.
func isValidPermit(deletions []uint64) bool {
	return len(deletions) > 0 && len(deletions) <= event.MaxErased && slices.IsSorted(deletions)
}

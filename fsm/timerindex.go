package fsm

import (
	"bytes"
	"cmp"
	"context"
	"encoding/binary"
	"slices"

	"cairn/event"
	"cairn/fsm/fold"
	"cairn/fsm/group"
	"cairn/fsm/index"
	"cairn/internal/watchdog"
)

// The timer index finds timers by the streams, tags and types of their events. Like the rows of a projection without
// guards, each node derives it from the log outside Apply, so it covers the timers of all releases and needs no cluster version.
// Every lookup first brings it up to the view's position.
//
// Its records belong to generation 0, which no projection uses, and have the kind 'T'. The rest of their keys is below.
// timer is the position of a timer-set event, as 8 bytes in big-endian order.
//
//	cursor    'c'                        log ID │ format │ progress in '$timers' │ progress in '$deletions'
//	stream    's' │ stream │ 0 │ timer   empty
//	wiped     'w' │ stream │ 0 │ timer   empty: like the stream record, for a timer that has lost its copy; deletions skip these
//	tag       't' │ tag │ 0 │ timer      empty
//	type      'y' │ type │ 0 │ timer     empty; pruneTypes or a lookup deletes it after the timer has ended
//	outlived  'l' │ timer                empty: one of the timer's streams was deleted while it was pending
//	orphan    'o' │ timer                empty: the timer has ended, and a deletion must remove its copy
//
// After a crash or a snapshot installation, the cursor may be ahead of the state. The records are still right, because
// they describe committed events. A restore or a recovery may replace such events, so a new log ID discards the index.
// So does another format.
const (
	timerIndexKind   = 'T'
	timerIndexFormat = 2

	timerCursorKind   = 'c'
	timerStreamKind   = 's'
	timerWipedKind    = 'w'
	timerTagKind      = 't'
	timerTypeKind     = 'y'
	timerOutlivedKind = 'l'
	timerOrphanKind   = 'o'

	positionSize = 8

	// timerIndexBatch is the number of events, streams or records that the index processes at a time.
	timerIndexBatch = 1024
)

func timerIndexPrefix() []byte { return slices.Clip(fold.Keys{}.Prefix(timerIndexKind)) }

func timerKindPrefix(kind byte) []byte { return slices.Clip(append(timerIndexPrefix(), kind)) }

// timerNamePrefix returns the prefix of the records of a stream, tag or type. Names contain no control characters.
func timerNamePrefix(kind byte, name string) []byte {
	return slices.Concat(timerKindPrefix(kind), []byte(name), []byte{0})
}

func timerKey(prefix []byte, timer uint64) []byte {
	return binary.BigEndian.AppendUint64(slices.Clip(prefix), timer)
}

func timerOfKey(key []byte) uint64 { return binary.BigEndian.Uint64(key[len(key)-positionSize:]) }

// TimerSelection selects the timers that have an event in one of Streams or under StreamPrefix, or with one of Tags.
type TimerSelection struct {
	Streams, Tags []string
	StreamPrefix  string // empty selects no stream
}

// Timers returns the positions of the selected timers in ascending order, whether or not they have ended. It omits those
// whose appends were erased, or may have been overwritten after a deletion.
func (v *View) Timers(ctx context.Context, s TimerSelection) ([]uint64, error) {
	return v.selectTimers(ctx, s, []byte{timerStreamKind}, func(timer uint64) bool { return !v.isTimerGone(timer) })
}

// UnerasedTimers is like Timers, but includes the timers whose appends may have been overwritten after a deletion. Archives and
// backups may still have those.
func (v *View) UnerasedTimers(ctx context.Context, s TimerSelection) ([]uint64, error) {
	return v.selectTimers(ctx, s, []byte{timerStreamKind, timerWipedKind}, func(timer uint64) bool { return !v.Erasures.Erased(timer + 1) })
}

func (v *View) selectTimers(ctx context.Context, s TimerSelection, streamKinds []byte, accept func(timer uint64) bool) (timers []uint64, err error) {
	if err := v.IndexTimers(ctx); err != nil {
		return nil, err
	}
	var prefixes [][]byte
	for _, kind := range streamKinds {
		for _, stream := range s.Streams {
			prefixes = append(prefixes, timerNamePrefix(kind, stream))
		}
		if s.StreamPrefix != "" {
			prefixes = append(prefixes, append(timerKindPrefix(kind), s.StreamPrefix...))
		}
	}
	for _, tag := range s.Tags {
		prefixes = append(prefixes, timerNamePrefix(timerTagKind, tag))
	}

	for _, prefix := range prefixes {
		err := v.eachIndexedTimer(ctx, prefix, func(timer uint64) (bool, error) {
			if accept(timer) {
				timers = append(timers, timer)
			}
			return true, nil
		})
		if err != nil {
			return nil, err
		}
	}
	slices.Sort(timers)
	return slices.Compact(timers), nil
}

// HasPendingTimer reports whether a pending timer that is not erased has an event for a stream.
func (v *View) HasPendingTimer(ctx context.Context, stream string) (found bool, err error) {
	if err := v.IndexTimers(ctx); err != nil {
		return false, err
	}
	err = v.eachIndexedTimer(ctx, timerNamePrefix(timerStreamKind, stream), func(timer uint64) (bool, error) {
		if v.IsPayloadHidden(timer + 1) {
			return true, nil
		}
		due, ended, err := group.TimerState(v.State(), timer)
		found = due > 0 || ended > v.position // the caller has not seen the events of a timer that fired after the view
		return !found, err
	})
	return found, err
}

// EachPendingTimer calls visit for each pending timer that was set at position from or later and has an event of one of the
// types, in the order in which they were set, until visit returns an error. It skips erased timers. Each event has the schema
// version that it was written in, or event.BeforeSchemas.
func (v *View) EachPendingTimer(ctx context.Context, types []string, from uint64, visit func(id string, a *event.Append) error) error {
	timers, err := v.pendingTimers(ctx, types, from)
	if err != nil {
		return err
	}
	for _, timer := range timers {
		scheduled, err := v.Stored(timer + 1)
		if err != nil {
			return err
		}
		if scheduled.Erased {
			continue
		}
		a, err := ScheduledAppend(&scheduled)
		if err != nil {
			return err
		}
		set, err := v.Stored(timer)
		if err != nil {
			return err
		}
		if err := cmp.Or(visit(set.ID, a), watchdog.Check(ctx)); err != nil {
			return err
		}
	}
	return nil
}

// pendingTimers returns the positions of the timers for EachPendingTimer. It deletes the records of those that have ended as
// it finds them, so a call that runs out of time leaves less work for the next.
func (v *View) pendingTimers(ctx context.Context, types []string, from uint64) (timers []uint64, err error) {
	if err := v.IndexTimers(ctx); err != nil {
		return nil, err
	}
	var finished []index.Pair
	for _, typ := range types {
		ofType := timerNamePrefix(timerTypeKind, typ)
		err := v.eachIndexedTimer(ctx, ofType, func(timer uint64) (bool, error) {
			if timer < from {
				return false, nil
			}
			due, ended, err := group.TimerState(v.State(), timer)
			if due > 0 {
				timers = append(timers, timer)
			} else if ended > 0 {
				finished = append(finished, index.Pair{Key: timerKey(ofType, timer)})
			}
			if err == nil && len(finished) == timerIndexBatch {
				err = v.image.index.WriteRows(finished)
				finished = nil
			}
			return true, err
		})
		if err != nil {
			return nil, err
		}
	}
	if len(finished) > 0 {
		err = v.image.index.WriteRows(finished)
	}
	slices.Sort(timers)
	return slices.Compact(timers), err
}

// OrphanedTimers returns, in ascending order, up to limit finished timers that still have their copies although a deletion
// covers them. The deletion of a whole stream covers all earlier timers for it, except those that fire afterwards. A
// truncation covers those that ended no later than the last event that it deletes.
func (v *View) OrphanedTimers(ctx context.Context, limit int) (timers []uint64, err error) {
	if err := v.IndexTimers(ctx); err != nil {
		return nil, err
	}
	if err := v.updateTimerIndex(ctx, (*timerIndex).addDeletions); err != nil {
		return nil, err
	}

	orphans := timerKindPrefix(timerOrphanKind)
	var finished []index.Pair
	err = v.eachIndexedTimer(ctx, orphans, func(timer uint64) (bool, error) {
		if v.IsPayloadHidden(timer + 1) {
			finished = append(finished, index.Pair{Key: timerKey(orphans, timer)})
		} else {
			timers = append(timers, timer)
		}
		return len(timers) < limit, nil
	})
	if err == nil && len(finished) > 0 {
		err = v.image.index.WriteRows(finished)
	}
	slices.Reverse(timers)
	return timers, err
}

// IndexTimers brings the timer index up to the view's position. If ctx ends first, the next call resumes the work.
func (v *View) IndexTimers(ctx context.Context) error {
	return v.updateTimerIndex(ctx, (*timerIndex).addTimers)
}

// isTimerGone reports whether the node's files need not contain a timer's append any more.
func (v *View) isTimerGone(timer uint64) bool {
	return v.Erasures.Erased(timer+1) || v.Deletions.IsWipeable(timer+1)
}

// eachIndexedTimer calls visit for the timers of the records with a prefix, in descending key order, until it returns
// false. It skips the timers that were set after the view's position.
func (v *View) eachIndexedTimer(ctx context.Context, prefix []byte, visit func(timer uint64) (more bool, err error)) error {
	span := index.Span{Prefix: prefix, Descending: true}
	for {
		if err := watchdog.Check(ctx); err != nil {
			return err
		}
		pairs, _, _, err := v.image.index.RowsIn(span, timerIndexBatch, nil)
		if err != nil {
			return err
		}
		for _, p := range pairs {
			timer := timerOfKey(p.Key)
			if timer >= v.position {
				continue
			}
			if more, err := visit(timer); err != nil || !more {
				return err
			}
		}
		if len(pairs) < timerIndexBatch {
			return nil
		}
		span.To = pairs[len(pairs)-1].Key
	}
}

// timerIndex is one atomic update of the timer index. Its user holds image.timerIndexing.
type timerIndex struct {
	v *View
	// timersThrough and deletionsThrough are the positions of the last indexed events of '$timers' and '$deletions'.
	timersThrough, deletionsThrough uint64
	isAhead                         bool // the index has events that this node has yet to apply again
	addedTypes                      int  // the number of type records in changes
	changes                         index.Changes
}

// updateTimerIndex calls add, and stores its changes, until add has no more events.
func (v *View) updateTimerIndex(ctx context.Context, add func(*timerIndex, context.Context) (more bool, err error)) error {
	update := func() (more bool, err error) {
		v.image.timerIndexing.Lock()
		defer v.image.timerIndexing.Unlock()
		x := &timerIndex{v: v}
		if err := x.loadCursor(); err != nil {
			return false, err
		}
		before := x.cursor()
		more, err = add(x, ctx)
		if err != nil || bytes.Equal(before, x.cursor()) {
			return false, err
		}
		x.changes.Set(index.Pair{Key: timerKindPrefix(timerCursorKind), Value: x.cursor()})
		return more, v.image.index.WriteRows(x.changes.Pairs)
	}
	for {
		if err := watchdog.Check(ctx); err != nil {
			return err
		}
		if more, err := update(); err != nil || !more {
			return err
		}
	}
}

// cursorHeader identifies the log and the format of the index.
func (x *timerIndex) cursorHeader() []byte { return append([]byte(x.v.log), timerIndexFormat) }

func (x *timerIndex) cursor() []byte {
	b := binary.BigEndian.AppendUint64(x.cursorHeader(), x.timersThrough)
	return binary.BigEndian.AppendUint64(b, x.deletionsThrough)
}

func (x *timerIndex) loadCursor() error {
	value, applied, err := x.v.image.index.Row(timerKindPrefix(timerCursorKind))
	if err != nil || value == nil {
		return err
	}
	progress, isUsable := bytes.CutPrefix(value, x.cursorHeader())
	if !isUsable || len(progress) != 2*positionSize {
		return x.v.image.index.DropRows(timerIndexPrefix())
	}
	x.timersThrough = binary.BigEndian.Uint64(progress)
	x.deletionsThrough = binary.BigEndian.Uint64(progress[positionSize:])
	x.isAhead = x.timersThrough > max(applied, x.v.position)
	return nil
}

func (x *timerIndex) put(prefix []byte, timer uint64) {
	x.changes.Set(index.Pair{Key: timerKey(prefix, timer), Value: []byte{}})
}

// addTimers indexes the next events of '$timers'.
func (x *timerIndex) addTimers(ctx context.Context) (more bool, err error) {
	if x.timersThrough >= x.v.position {
		return false, nil
	}
	events := 0
	unread := Selection{Filter: event.Filter{Stream: event.StreamTimers}, After: x.timersThrough}
	err = x.v.Each(ctx, unread, func(e *event.Event) (_ bool, err error) {
		switch e.Type {
		case event.TypeTimerAppend:
			err = x.addNames(e)
		case event.TypeTimerEnded:
			err = x.addEnd(e)
		case event.TypeTimersOutlined:
			err = x.addOutlines(e)
		}
		x.timersThrough = e.Position
		events++
		return events < timerIndexBatch, err
	})
	if err == nil && x.addedTypes > 0 {
		err = x.pruneTypes(2 * x.addedTypes)
	}
	return events == timerIndexBatch, err
}

// pruneTypes examines the next stored type records in rotation, and deletes those of finished timers. A timer that fires adds
// no event to '$timers', so the index cannot delete its record at that point. Examining two records for each new one keeps
// their number proportional to the pending timers.
func (x *timerIndex) pruneTypes(count int) error {
	img := x.v.image
	pairs, _, _, err := img.index.RowsIn(index.Span{Prefix: timerKindPrefix(timerTypeKind), From: img.timerPruneKey}, count, nil)
	if err != nil {
		return err
	}
	img.timerPruneKey = nil
	if len(pairs) == count {
		img.timerPruneKey = append(bytes.Clone(pairs[count-1].Key), 0)
	}
	for _, p := range pairs {
		_, ended, err := group.TimerState(x.v.State(), timerOfKey(p.Key))
		if err != nil {
			return err
		}
		if ended > 0 {
			x.changes.Set(index.Pair{Key: p.Key})
		}
	}
	return nil
}

// addNames indexes a timer-append event.
func (x *timerIndex) addNames(e *event.Event) error {
	timer := e.Position - 1
	if e.Erased && !x.v.Erasures.Erased(e.Position) { // a deletion has hidden it, but an erasure must still find it
		stored, err := x.v.image.log.ReadStored(e.Position)
		if err != nil {
			return err
		}
		e = &stored
	}
	if e.Erased {
		return nil
	}

	a, err := ScheduledAppend(e)
	if err != nil {
		return err
	}
	for i := range a.Events {
		x.put(timerNamePrefix(timerStreamKind, a.Events[i].Stream), timer)
		x.put(timerNamePrefix(timerTypeKind, a.Events[i].Type), timer)
		x.addedTypes++
		for _, tag := range a.Events[i].Tags {
			x.put(timerNamePrefix(timerTagKind, tag), timer)
		}
	}
	return nil
}

// addOutlines indexes the timers of a timers-outlined event, for which addNames may have come too late. Outlines have no tags.
func (x *timerIndex) addOutlines(e *event.Event) error {
	body, err := bodyOf[event.TimersOutlined](e)
	if err != nil {
		return err
	}
	for _, t := range body.Timers {
		outline, err := event.DecodeCommand(t.Outline)
		if err != nil {
			return err
		}
		for _, scheduled := range outline.Append.Events {
			x.put(timerNamePrefix(timerWipedKind, scheduled.Stream), t.Position)
		}
	}
	return nil
}

// addEnd makes a timer an orphan if it has outlived one of its streams, and the timer-ended event e ends it unfired.
func (x *timerIndex) addEnd(e *event.Event) error {
	end, err := bodyOf[event.TimerEnded](e)
	if err != nil || x.deletionsThrough == 0 || end.Result == event.TimerFired {
		return err
	}
	key := timerKey(timerKindPrefix(timerOutlivedKind), end.Position)
	outlived, _, err := x.v.image.index.Row(key)
	if outlived != nil {
		x.changes.Set(index.Pair{Key: key})
		x.put(timerKindPrefix(timerOrphanKind), end.Position)
	}
	return err
}

// addDeletions indexes the next events of '$deletions'. All timers up to the view's position must be indexed.
func (x *timerIndex) addDeletions(ctx context.Context) (more bool, err error) {
	if x.isAhead { // a timer may seem pending although addEnd has passed its end
		return false, nil
	}
	for streams := 0; streams < timerIndexBatch; streams++ {
		position, ok := x.v.Deletions.Next(x.deletionsThrough + 1)
		if !ok || position > x.v.position {
			return false, nil
		}
		e, err := x.v.Stored(position)
		if err != nil {
			return false, err
		}
		body, err := event.DecodeDeletion(&e)
		if err != nil {
			return false, err
		}
		for i := range body.Streams {
			// A time limit must not interrupt a deletion, because one that outlasts it would never be indexed.
			if err := x.addDeleted(context.WithoutCancel(ctx), &body.Streams[i], position); err != nil {
				return false, err
			}
		}
		streams += len(body.Streams)
		x.deletionsThrough = position
	}
	return true, nil
}

// addDeleted finds the timers that d covers, which belongs to the deletion at a position.
func (x *timerIndex) addDeleted(ctx context.Context, d *event.DeletedStream, position uint64) error {
	coveredThrough := position
	if !d.Whole {
		events, err := d.Events()
		if err != nil {
			return err
		}
		coveredThrough = events[len(events)-1]
	}

	ofStream := timerNamePrefix(timerStreamKind, d.Stream)
	return x.v.eachIndexedTimer(ctx, ofStream, func(timer uint64) (bool, error) {
		if x.v.isTimerGone(timer) { // the stream's next deletion need not read this record again
			x.changes.Set(index.Pair{Key: timerKey(ofStream, timer)})
			x.put(timerNamePrefix(timerWipedKind, d.Stream), timer)
		}
		if timer > coveredThrough || x.v.IsPayloadHidden(timer+1) {
			return true, nil
		}
		_, ended, err := group.TimerState(x.v.State(), timer)
		isEndIndexed := ended > 0 && ended <= max(x.timersThrough, x.v.position)
		switch {
		case err != nil:
			return false, err
		case isEndIndexed && ended <= coveredThrough:
			x.put(timerKindPrefix(timerOrphanKind), timer)
		case !d.Whole: // a truncation does not cover a timer that was still pending
		case !isEndIndexed:
			x.put(timerKindPrefix(timerOutlivedKind), timer)
		default:
			fired, err := x.isFiring(ended)
			if err != nil || fired {
				return true, err
			}
			x.put(timerKindPrefix(timerOrphanKind), timer)
		}
		return true, nil
	})
}

// isFiring reports whether the event at a position, which has ended a timer, did so by firing it.
func (x *timerIndex) isFiring(position uint64) (bool, error) {
	e, err := x.v.image.log.Read(position)
	if err != nil || e.Stream != event.StreamTimers {
		return true, err
	}
	end, err := bodyOf[event.TimerEnded](&e)
	if err != nil {
		return false, err
	}
	return end.Result == event.TimerFired, nil
}

package group

import (
	"encoding/binary"
	"math"
	"slices"
	"time"

	"cairn/event"
	"cairn/fsm/index"
)

// Source returns the newest value of a record, or nil.
type Source interface {
	Row(key []byte) (value []byte, position uint64, err error)
}

// Rules validates and applies the state transitions of consumer groups and timers, and buffers the changed records in
// Changes. A rejected event changes nothing. Rules is not safe for concurrent use.
//
// A group delivers the events of each ordering key, such as a stream, in order. Its cursor is the position up to which it
// has scanned the log, and each key with unfinished events up to there has a Row. A row is in one of three states:
//
//	waiting  Open is empty. Lease may hand the next events to a worker from the time At on.
//	leased   A worker has the events in Open until At. Settle applies its results.
//	parked   Open[0] has failed, and blocks the key until an operator retries or drops it.
//
// Each row that is not parked also has a due record, whose key contains At.
type Rules struct {
	Groups  *Registry
	Version uint32 // active cluster version
	Rows    Source
	Changes index.Changes
}

// Next prepares r for another append. The changes of the previous one must already be in rows.
func (r *Rules) Next(groups *Registry, version uint32, rows Source) {
	r.Groups = groups
	r.Version = version
	r.Rows = rows
	r.Changes.Reset()
}

func (r *Rules) value(key []byte) ([]byte, error) {
	if value, ok := r.Changes.Get(key); ok {
		return value, nil
	}
	value, _, err := r.Rows.Row(key)
	return value, err
}

// row returns the delivery state of an ordering key, including buffered changes, or nil if there is none.
func (r *Rules) row(g *Group, id ID) (*Row, error) {
	value, err := r.value(rowKey(g.Begin, id))
	if err != nil || value == nil {
		return nil, err
	}
	return decodeRow(value)
}

// put replaces the row old with next and updates the key's due record. A nil old creates the row, and a nil next deletes
// it.
func (r *Rules) put(g *Group, id ID, old, next *Row) {
	removesDue := old != nil && !old.Parked
	addsDue := next != nil && !next.Parked
	if removesDue && addsDue && old.At == next.At { // the due record stays the same
		removesDue, addsDue = false, false
	}
	if removesDue {
		r.Changes.Set(index.Pair{Key: dueKey(g.Begin, old.At, id)})
	}
	if addsDue {
		r.Changes.Set(index.Pair{Key: dueKey(g.Begin, next.At, id), Value: []byte{}})
	}
	row := index.Pair{Key: rowKey(g.Begin, id)}
	if next != nil {
		row.Value = next.encode(r.Version)
	}
	r.Changes.Set(row)
}

// Cursor returns the position up to which a consumer group has scanned the log.
func Cursor(rows Source, g *Group) (uint64, error) {
	value, _, err := rows.Row(prefix(g.Begin, cursorPrefix))
	return cursor(g, value, err)
}

// cursor decodes the result of reading a cursor record. A group without that record is still at its start.
func cursor(g *Group, value []byte, err error) (uint64, error) {
	if err != nil || value == nil {
		return g.After, err
	}
	position, n := binary.Uvarint(value)
	if n != len(value) {
		return 0, &index.CorruptError{Reason: "malformed cursor of a group"}
	}
	return position, nil
}

// Lease applies l, which leases events to a worker. fence is l's position, which serves as the fencing token, and now
// is its time. Lease returns false if the proposal is stale.
func (r *Rules) Lease(g *Group, l *event.Leased, fence uint64, now int64) (bool, error) {
	value, err := r.value(prefix(g.Begin, cursorPrefix))
	from, err := cursor(g, value, err)
	if err != nil {
		return false, err
	}

	isSameGroup := l.Begin == g.Begin && l.Match == g.Matched
	isStopped := g.Paused(now) || r.Groups.StoppedByRestore()
	isAtCursor := l.From == from && l.To >= l.From
	if !isSameGroup || isStopped || !isAtCursor {
		return false, nil
	}

	old := make([]*Row, len(l.Keys))
	for i := range l.Keys {
		k := &l.Keys[i]
		old[i], err = r.row(g, IDOfLeased(k))
		if err != nil || !mayLease(old[i], k, from, now) {
			return false, err
		}
	}

	for i := range l.Keys {
		k := &l.Keys[i]
		next := Row{Open: k.Positions, More: k.More, At: now + int64(g.lease), Fence: fence, Attempts: k.Attempt}
		if row := old[i]; row != nil {
			next.Begun = min(row.begun(), from) // events after the cursor were never delivered
			next.Lost = row.TimesLost()
		}
		r.put(g, IDOfLeased(k), old[i], &next)
	}

	for _, key := range l.Passed {
		id := ID{Key: key}
		row, err := r.row(g, id)
		if err != nil {
			return false, err
		}
		next := Row{Done: from, At: now}
		if row != nil {
			next = *row
		}
		next.More = true
		r.put(g, id, row, &next)
	}
	if l.To != from {
		r.Changes.Set(index.Pair{Key: prefix(g.Begin, cursorPrefix), Value: binary.AppendUvarint(nil, l.To)})
	}
	return true, nil
}

// IDOfLeased returns the ordering key of the leased events in k.
func IDOfLeased(k *event.KeyLeased) ID {
	if k.Alone && len(k.Positions) > 0 {
		return ID{Alone: k.Positions[0]}
	}
	return ID{Key: k.Key}
}

// mayLease reports whether the proposed lease k is valid, given the key's row, the group's cursor (from) and the time.
func mayLease(row *Row, k *event.KeyLeased, from uint64, now int64) bool {
	if len(k.Positions) == 0 || k.Attempt == 0 {
		return false
	}
	first := k.Positions[0]
	switch {
	case row == nil:
		return first > from && k.Attempt == 1
	case row.Parked || now < row.At || k.Attempt != row.Attempts+1:
		return false
	case len(row.Open) > 0:
		return first == row.Open[0]
	}
	return first > row.Done
}

// TimesLost returns how many leases of the key's oldest unacknowledged event have expired. The row must be due, so a
// lease still recorded in it counts as expired.
func (r *Row) TimesLost() uint32 {
	if len(r.Open) == 0 {
		return r.Lost
	}
	return r.Lost + 1
}

// begun returns the position up to which workers may have started the key's events, including those of its expired
// lease.
func (r *Row) begun() uint64 {
	if len(r.Open) == 0 {
		return r.Begun
	}
	return max(r.Begun, r.Open[len(r.Open)-1])
}

// open returns the row that tracks an unacknowledged event: that of its ordering key, or the event's own. The row is
// nil if the event is finished.
func (r *Rules) open(g *Group, key string, position uint64) (id ID, row *Row, err error) {
	for _, id := range []ID{{Key: key}, {Alone: position}} {
		if id == (ID{}) {
			continue
		}
		row, err := r.row(g, id)
		if err != nil || row != nil && !row.settled(position) {
			return id, row, err
		}
	}
	return ID{}, nil, nil
}

// settled reports whether the key's event at position needs no further delivery. position must not exceed the group's
// cursor.
func (r *Row) settled(position uint64) bool {
	if len(r.Open) > 0 {
		return position < r.Open[0]
	}
	return position <= r.Done
}

// Settle applies one result for a delivered event, such as an acknowledgement, a retry or a lease extension. by and now
// are the position and time of the event that carries the result.
func (r *Rules) Settle(g *Group, s *event.Result, by uint64, now int64) (event.SettleStatus, error) {
	if s.Result == event.ResultRedo || s.Result == event.ResultDrop {
		return r.decideParked(g, s, now)
	}
	id, row, err := r.open(g, s.Key, s.Position)
	switch {
	case err != nil:
		return 0, err
	case row == nil:
		return event.AlreadySettled, nil
	case s.Result == event.ResultDeleted && r.Version >= event.ClusterVersionDeletions:
		return r.dropDeleted(g, id, row, s, now)
	case row.Parked || row.Fence != s.Fence || s.Result == event.ResultExpired && (now < row.At || row.Attempts < g.Attempts):
		return event.LeaseLost, nil
	}
	at := slices.Index(row.Open, s.Position)
	if at < 0 {
		return event.LeaseLost, nil
	}
	next := *row
	switch s.Result {
	case event.ResultExtend:
		next.At = now + int64(g.lease)
		if r.Version >= event.ClusterVersionRedelivered { // never shorten a lease that the worker extended further
			next.At = max(next.At, row.At)
			if s.In != nil {
				next.At = max(next.At, now+*s.In)
			}
		}
		r.put(g, id, row, &next)
		return event.SettleOK, nil
	case event.ResultRetry:
		if s.Begun == nil || *s.Begun {
			row.Begun = max(row.Begun, s.Position)
		}
		if s.In == nil && at == 0 && row.Attempts >= g.Attempts {
			r.park(g, id, row, by, now)
			return event.SettleOK, nil
		}
		r.giveBack(g, id, row, at, s.In, now)
		return event.SettleOK, nil
	}
	if at != 0 { // an earlier event of the key must be acknowledged first
		return event.LeaseLost, nil
	}
	switch s.Result {
	case event.ResultDone:
		r.done(g, id, row, now)
	case event.ResultExpired:
		row.Begun = row.begun()
		r.park(g, id, row, by, now)
	default:
		row.Begun = max(row.Begun, s.Position)
		r.park(g, id, row, by, now)
	}
	return event.SettleOK, nil
}

// dropDeleted skips a row's oldest unacknowledged event because it was deleted, or removes the row if all its pending
// events were deleted.
func (r *Rules) dropDeleted(g *Group, id ID, row *Row, result *event.Result, now int64) (event.SettleStatus, error) {
	value, err := r.value(prefix(g.Begin, cursorPrefix))
	wholeKey, err := cursor(g, value, err) // a result at the cursor's position refers to all events of the key
	if err != nil {
		return 0, err
	}
	if id.Alone != 0 {
		wholeKey = id.Alone
	}

	switch {
	case row.Parked || row.Fence != result.Fence || now < row.At: // the event has since been leased, delayed or parked
		return event.LeaseLost, nil
	case len(row.Open) > 0 && row.Open[0] == result.Position:
		r.done(g, id, row, now)
	case len(row.Open) == 0 && result.Position == wholeKey:
		r.put(g, id, row, nil)
	default:
		return event.LeaseLost, nil
	}
	return event.SettleOK, nil
}

// done marks a row's oldest unacknowledged event as finished.
func (r *Rules) done(g *Group, id ID, row *Row, now int64) {
	next := *row
	next.Attempts = 1 // the next event in Open is already leased, on its first attempt
	next.Lost = 0
	next.Parked = false
	next.Open = row.Open[1:]
	if len(next.Open) == 0 {
		if !row.More {
			r.put(g, id, row, nil)
			return
		}
		next.Done = row.Open[0]
		next.At = now
		next.Fence = 0
		next.Attempts = 0
	}
	r.put(g, id, row, &next)
}

// giveBack removes row.Open[place:] from the lease for redelivery. If no leased event remains, redelivery is delayed by
// in, or by the backoff if in is nil.
func (r *Rules) giveBack(g *Group, id ID, row *Row, place int, in *int64, now int64) {
	next := *row
	next.More = true
	next.Open = row.Open[:place]
	if place == 0 {
		next.Done = row.Open[0] - 1
		next.Fence = 0
		if in != nil {
			next.Attempts-- // a delay that the worker has requested does not count as an attempt
			next.At = now + *in
		} else {
			next.At = now + int64(Pause(row.Attempts-row.Lost))
		}
	}
	r.put(g, id, row, &next)
}

// Bounds of the exponential backoff after a failed delivery.
const (
	minPause = time.Second
	maxPause = 10 * time.Minute
)

// Pause returns the backoff after the given number of failures. Callers exclude expired leases from that number,
// because the worker may have crashed on another event.
func Pause(attempts uint32) time.Duration {
	doublings := min(max(attempts, 1)-1, 20) // the limit prevents an overflow
	return min(minPause<<doublings, maxPause)
}

// park dead-letters a row's oldest unacknowledged event. Depending on Definition.OnFailure, it blocks the key or moves
// to the next event.
func (r *Rules) park(g *Group, id ID, row *Row, by uint64, now int64) {
	blocks := g.OnFailure == OnFailureHold || id.Alone != 0
	p := Parked{Position: row.Open[0], ID: id, Blocks: blocks, Attempts: row.Attempts, At: now, By: by}
	r.Changes.Set(index.Pair{Key: parkedKey(g.Begin, p.Position), Value: p.encode()})
	if !p.Blocks {
		r.done(g, id, row, now)
		return
	}
	next := Row{Open: row.Open[:1], More: row.More || len(row.Open) > 1, Parked: true, At: math.MaxInt64, Attempts: row.Attempts, Begun: row.Begun}
	r.put(g, id, row, &next)
}

// endPause handles an operator's retry of an event that is in backoff, and makes it deliverable immediately. It has no
// effect before event.ClusterVersionRedelivered.
func (r *Rules) endPause(g *Group, result *event.Result, now int64) (event.SettleStatus, error) {
	if r.Version < event.ClusterVersionRedelivered || result.Result != event.ResultRedo {
		return event.AlreadySettled, nil
	}
	id, row, err := r.open(g, result.Key, result.Position)
	if err != nil || row == nil || !row.Pauses(now) {
		return event.AlreadySettled, err
	}
	next := *row
	next.At = now
	next.Attempts = 0
	next.Lost = 0
	r.put(g, id, row, &next)
	return event.SettleOK, nil
}

// Pauses reports whether the key's next delivery is delayed, by the backoff after a failure or at a worker's request.
func (r *Row) Pauses(now int64) bool { return len(r.Open) == 0 && r.At > now }

// decideParked applies an operator's decision to retry or drop a parked (dead-lettered) event.
func (r *Rules) decideParked(g *Group, result *event.Result, now int64) (event.SettleStatus, error) {
	key := parkedKey(g.Begin, result.Position)
	value, err := r.value(key)
	if err != nil {
		return 0, err
	}
	if value == nil {
		return r.endPause(g, result, now)
	}

	parked, err := decodeParked(key, value)
	if err != nil {
		return 0, err
	}
	r.Changes.Set(index.Pair{Key: key})
	redelivery := Row{Done: result.Position - 1, More: true, At: now, Begun: result.Position}
	if !parked.Blocks {
		if result.Result == event.ResultRedo { // the key has moved past the event, so redeliver it independently
			r.put(g, ID{Alone: result.Position}, nil, &redelivery)
		}
		return event.SettleOK, nil
	}

	row, err := r.row(g, parked.ID)
	switch {
	case err != nil:
		return 0, err
	case row == nil || !row.Parked:
		return 0, &index.CorruptError{Key: key, Reason: "the key of a parked event is not held"}
	case result.Result == event.ResultRedo:
		redelivery.Begun = max(redelivery.Begun, row.Begun)
		r.put(g, parked.ID, row, &redelivery)
	default:
		r.done(g, parked.ID, row, now)
	}
	return event.SettleOK, nil
}

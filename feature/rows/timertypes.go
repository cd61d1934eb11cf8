package rows

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"sync"

	"cairn/event"
	"cairn/fsm"
	"cairn/fsm/group"
)

// TimerTypes remembers the event types of the pending timers, so that a release reads only the timers that its schemas
// concern, and those that were set since the previous release. It keeps one position for each timer and type, and no
// payloads. The zero value is ready to use. It is safe for concurrent use.
type TimerTypes struct {
	mu      sync.Mutex          // guards the other fields
	log     string              // ID of the log that the positions refer to
	through uint64              // the pending timers that were set up to this position are in unread or byType
	unread  []uint64            // timers whose types are not known yet, ascending
	byType  map[string][]uint64 // timers by the types of their events; some may have ended

	// relistVersion is the version of '$timers' at which listing the pending timers again is cheaper than following that
	// stream. Listing also drops the timers that have ended.
	relistVersion uint64
}

// Each calls visit for each pending timer that was set after a position and has an event of a selected type, until visit
// returns an error. It skips erased timers. If ctx ends while it reads the types, the next call continues that work.
func (t *TimerTypes) Each(
	ctx context.Context, v *fsm.View, after uint64, isSelected func(typ string) bool, visit func(id string, a *event.Append) error,
) error {
	timers, err := t.find(ctx, v, isSelected)
	if err != nil {
		return err
	}
	for _, timer := range timers {
		if timer < after || timer >= v.Position() {
			continue
		}
		a, err := pendingAppend(v, timer)
		if err != nil {
			return err
		}
		if a == nil {
			continue
		}
		set, err := v.Stored(timer)
		if err != nil {
			return err
		}
		if err := cmp.Or(visit(set.ID, a), ctx.Err()); err != nil {
			return err
		}
	}
	return nil
}

// find returns the positions of the timers with a selected type, ascending.
func (t *TimerTypes) find(ctx context.Context, v *fsm.View, isSelected func(typ string) bool) (timers []uint64, err error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if err := t.addNewLocked(ctx, v); err != nil {
		return nil, err
	}
	for len(t.unread) > 0 && t.unread[0] < v.Position() {
		if err := cmp.Or(t.readNextLocked(v), ctx.Err()); err != nil {
			return nil, err
		}
	}
	for typ, ofType := range t.byType {
		if isSelected(typ) {
			timers = append(timers, ofType...)
		}
	}
	slices.Sort(timers)
	return slices.Compact(timers), nil
}

// addNewLocked adds the timers that were set up to the position of v to t.unread.
func (t *TimerTypes) addNewLocked(ctx context.Context, v *fsm.View) error {
	isSameLog := t.log == v.History().Log
	if isSameLog && t.through >= v.Position() {
		return nil
	}
	version, err := v.Version(event.StreamTimers)
	if err != nil {
		return err
	}
	if !isSameLog || version >= t.relistVersion {
		return t.relistLocked(v, version)
	}

	unseen := fsm.Selection{Filter: event.Filter{Stream: event.StreamTimers}, After: t.through}
	return v.Each(ctx, unseen, func(e *event.Event) (bool, error) {
		if e.Type == event.TypeTimerAppend {
			t.unread = append(t.unread, e.Position-1)
		}
		t.through = e.Position
		return true, nil
	})
}

// relistLocked starts again with the timers that are pending. version is that of '$timers' in v.
func (t *TimerTypes) relistLocked(v *fsm.View, version uint64) error {
	var pending []uint64
	err := group.EachTimer(v.State(), 0, 0, func(timer uint64, _ int64) (bool, error) {
		if timer < v.Position() {
			pending = append(pending, timer)
		}
		return true, nil
	})
	if err != nil {
		return err
	}
	slices.Sort(pending)
	t.log = v.History().Log
	t.through = v.Position()
	t.unread = pending
	t.byType = map[string][]uint64{}
	t.relistVersion = version + uint64(len(pending))
	return nil
}

// readNextLocked moves the first timer of t.unread to t.byType.
func (t *TimerTypes) readNextLocked(v *fsm.View) error {
	timer := t.unread[0]
	a, err := pendingAppend(v, timer)
	if err != nil {
		return err
	}
	t.unread = t.unread[1:]
	if a == nil {
		return nil
	}
	for i := range a.Events {
		typ := a.Events[i].Type
		known := t.byType[typ]
		if len(known) == 0 || known[len(known)-1] != timer {
			t.byType[strings.Clone(typ)] = append(known, timer) // the name must not keep the payload in memory
		}
	}
	return nil
}

// pendingAppend returns the append of the timer that was set at a position, or nil if the timer has ended or is erased. Each
// event has the schema version that it was written in, or event.BeforeSchemas.
func pendingAppend(v *fsm.View, timer uint64) (*event.Append, error) {
	due, _, err := group.TimerState(v.State(), timer)
	if err != nil || due == 0 {
		return nil, err
	}
	scheduled, err := v.Stored(timer + 1)
	if err != nil || scheduled.Erased {
		return nil, err
	}
	return fsm.ScheduledAppend(&scheduled)
}

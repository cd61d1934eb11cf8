package dispatch

import (
	"context"
	"encoding/json"
	"errors"
	"math"
	"time"

	"cairn/client/api"
	"cairn/event"
	"cairn/fsm"
	"cairn/fsm/group"
)

// Delayed returns up to limit events of a consumer group that await a retry, earliest first. now is the current log
// time.
func Delayed(ctx context.Context, m fsm.Reader, g *group.Group, now int64, limit int) (all []api.DelayedEvent, err error) {
	v := m.View(0)
	defer v.Close()
	all = []api.DelayedEvent{}
	def := withAllNames(m, g)
	err = group.EachDue(v.State(), g, group.Span{Since: now + 1, Until: math.MaxInt64}, func(d group.Due) (bool, error) {
		row, err := group.RowOf(v.State(), g, d.ID)
		if err != nil || row == nil || !row.Pauses(now) {
			return true, err
		}
		e, err := firstOpen(ctx, v, def, d.ID, row.Done)
		if err != nil || e.Position == 0 {
			return true, err // the retry was scheduled after the view was opened
		}
		delayed := api.DelayedEvent{
			Position: e.Position,
			Stream:   e.Stream,
			Type:     e.Type,
			Key:      d.ID.Key,
			Attempts: row.Attempts,
			Until:    utc(row.At),
		}
		delayed.Reason, err = reasonOf(ctx, v, g.Name, &e)
		all = append(all, delayed)
		return len(all) < limit, err
	})
	return all, err
}

// firstOpen returns the first event of an ordering key after position done, or the zero Event.
func firstOpen(ctx context.Context, v *fsm.View, def *group.Definition, id group.ID, done uint64) (first event.Event, err error) {
	if id.Alone != 0 {
		first, err = v.Event(id.Alone)
		if errors.Is(err, fsm.ErrDeleted) {
			err = nil
		}
		return first, err
	}
	err = v.Each(ctx, fsm.Selection{Filter: def.FilterOf(id.Key), After: done}, func(e *event.Event) (bool, error) {
		if !def.Delivers(e) || def.IDOf(e) != id {
			return true, nil
		}
		first = *e
		return false, nil
	})
	return first, err
}

// reasonOf returns the last reason that a worker of a group gave for an event.
func reasonOf(ctx context.Context, v *fsm.View, name string, about *event.Event) (string, error) {
	latest, err := failureOf(ctx, v, name, about, true /* latest */)
	return latest.reason, err
}

// failure is a worker's report of why it did not acknowledge an event.
type failure struct {
	reason string
	time   time.Time
}

// failureOf returns the first or the latest failure of an event in a group, or the zero value. It skips erased ones.
func failureOf(ctx context.Context, v *fsm.View, name string, about *event.Event, latest bool) (found failure, err error) {
	f := event.Filter{Stream: event.StreamGroupPrefix + name, CausationID: about.ID}
	err = v.Each(ctx, fsm.Selection{Filter: f, After: about.Position, Backward: latest}, func(e *event.Event) (bool, error) {
		if e.Type != event.TypeFailed || e.Erased {
			return true, nil
		}
		var body event.Failed
		if err := json.Unmarshal(e.Data, &body); err != nil {
			return false, err
		}
		if body.Position != about.Position { // the causation ID is not enough: IDs are unique only within a stream
			return true, nil
		}
		found = failure{reason: body.Reason, time: utc(e.Time)}
		return false, nil
	})
	return found, err
}

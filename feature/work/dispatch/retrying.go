package dispatch

import (
	"context"
	"slices"
	"time"

	"cairn/client/api"
	"cairn/event"
	"cairn/fsm"
	"cairn/fsm/group"
)

// failingFor is the time between an event's first and latest failure from which Retrying reports it. A brief outage and
// a single requested delay need no operator. With the default backoff, the seventh failure reaches it.
const failingFor = time.Minute

// Retrying describes the events of g that keep failing but are not parked. It includes those whose next attempt is due
// or running, so that the entry does not vanish during each attempt. It examines at most MaxCounted events that a
// worker has begun before.
func Retrying(ctx context.Context, m fsm.Reader, g *group.Group) (api.AttentionEntry, error) {
	v := m.View(0)
	defer v.Close()
	def := withAllNames(m, g)
	entry := api.AttentionEntry{Kind: api.AttentionRetrying, Group: g.Name}
	examined := 0
	err := group.EachRow(v.State(), g, func(id group.ID, row *group.Row) (bool, error) {
		done := row.Done
		if len(row.Open) > 0 {
			done = row.Open[0] - 1
		}
		if row.Parked || row.Begun <= done {
			return true, nil
		}
		examined++
		e, err := firstOpen(ctx, v, def, id, done)
		if err == nil && e.Position > 0 {
			err = addIfFailing(ctx, v, &entry, &e)
		}
		return examined < MaxCounted, err
	})
	return entry, err
}

// addIfFailing counts e in entry if its failures span failingFor.
func addIfFailing(ctx context.Context, v *fsm.View, entry *api.AttentionEntry, e *event.Event) error {
	first, err := failureOf(ctx, v, entry.Group, e, false /* latest */)
	if err != nil {
		return err
	}
	latest, err := failureOf(ctx, v, entry.Group, e, true /* latest */)
	if err != nil || latest.time.Sub(first.time) < failingFor {
		return err
	}

	if entry.Events == 0 || first.time.Before(entry.First) {
		entry.First = first.time
	}
	if latest.time.After(entry.Last) {
		entry.Last = latest.time
		entry.Reason = latest.reason
	}
	entry.Events++
	if len(entry.Streams) < causeStreams && !slices.Contains(entry.Streams, e.Stream) {
		entry.Streams = append(entry.Streams, e.Stream)
	}
	return nil
}
